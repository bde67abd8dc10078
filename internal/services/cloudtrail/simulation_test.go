package cloudtrail_test

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/google/go-cmp/cmp"
	"github.com/google/uuid"
	"golang.org/x/sync/errgroup"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/scale"
	trail "keyward/internal/services/cloudtrail"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
	"keyward/internal/storage/sqlstore"
)

var firstSeed = flag.Uint64("seed", 1, "the first seed of the simulations")

// simulatedKeys is enough for batches that need several transactions.
const simulatedKeys = 1500

func TestIndexMatchesModelOnSQLite(t *testing.T) {
	simulate(t, newSQLiteSimulation)
}

func newSQLiteSimulation(t *testing.T, seed uint64) *simulation {
	path := sqlitetest.Create(t, t.TempDir())
	raw := must.Get(sql.Open("sqlite", sqlite.URI(path, "_pragma=busy_timeout(10000)")))

	return newSimulation(t, seed, raw, 1, func() (*sqlstore.DB, func() error) {
		db := must.Get(sqlite.Open(t.Context(), path, sqlite.Options{}))
		return db.DB, db.Close
	})
}

// simulate runs steps in random order, and compares the trail with the model after each.
func simulate(t *testing.T, start func(*testing.T, uint64) *simulation) {
	for n := range uint64(scale.Rounds(2)) {
		t.Run(fmt.Sprint("seed=", *firstSeed+n), func(t *testing.T) {
			s := start(t, *firstSeed+n)
			steps := slices.Repeat([]func(){
				s.burst, s.trickle, s.trickle, s.index, s.crashWhileIndexing, s.crashWhileIndexing,
				s.crashWhilePacking, s.merge, s.age, s.sweep, s.crashWhileSweeping,
			}, 2)

			s.burst()
			for _, i := range s.random.Perm(len(steps)) {
				steps[i]()
				s.check()
			}

			s.index()
			s.check()
			s.equal("summaries", 0, s.count(`trail_segment WHERE length(ids) > 0 OR counted < count`))

			s.trickle()
			s.check()
			s.index()
			s.age()
			s.age()
			s.sweep()
			s.equal("rows after all events have expired", 0, s.count(`trail_term`)+s.count(`kms_key_use`))
		})
	}
}

// simulation has processes that share a database, and a model of what they have stored.
type simulation struct {
	*testing.T
	random *rand.Rand
	now    time.Time
	keys   []audit.Use
	events model

	raw       *sql.DB
	open      func() (db *sqlstore.DB, closeDB func() error)
	processes []*process
}

type process struct {
	*trail.Service
	db    *sqlstore.DB
	close func() error
}

func newSimulation(
	t *testing.T, seed uint64, raw *sql.DB, processes int, open func() (*sqlstore.DB, func() error),
) *simulation {
	s := &simulation{T: t, random: rand.New(rand.NewPCG(seed, 0)), raw: raw, open: open}
	s.now = time.Date(2026, 3, 4, 23, 59, 59, 0, time.UTC) // the first burst spans two days
	t.Cleanup(func() { must.Do(t, raw.Close()) })

	for range processes {
		p := s.start()
		s.processes = append(s.processes, &p)
		t.Cleanup(func() { must.Do(t, p.close()) })
	}

	// Each ID exists in two Regions, like that of a multi-Region key.
	other := arn.Scope{Account: home.Account, Region: "eu-west-1"}
	for range simulatedKeys / 2 {
		id := fmt.Sprintf("mrk-%016x%016x", s.random.Uint64(), s.random.Uint64())
		s.keys = append(s.keys, audit.Use{Scope: home, KeyID: id}, audit.Use{Scope: other, KeyID: id})
	}
	must.Do(t, s.process().db.KMS().Change(t.Context(), nil, s.insertKeys))
	return s
}

func (s *simulation) insertKeys(tx keys.Tx) error {
	for _, key := range s.keys {
		k := &keys.Key{
			Scope: key.Scope, ID: key.KeyID, PrimaryRegion: home.Region, Version: 1, Created: s.now,
			State: "Enabled", Material: keys.MaterialRecord{Wrapped: []byte{0}},
		}
		if err := tx.InsertKey(k); err != nil {
			return err
		}
	}
	return nil
}

func (s *simulation) start() (p process) {
	p.db, p.close = s.open()
	p.Service = trail.New(trail.Config{
		Store: p.db.Trail(), DeferIndexing: true, Log: slog.New(slog.DiscardHandler),
		Now: func() time.Time { return s.now },
	})
	return p
}

func pick[T any](s *simulation, all ...T) T { return all[s.random.IntN(len(all))] }

func (s *simulation) process() *process { return pick(s, s.processes...) }

func (s *simulation) count(rows string) (n int) {
	must.Do(s, s.raw.QueryRow(`SELECT count(*) FROM `+rows).Scan(&n))
	return n
}

func (s *simulation) equal(what string, want, got any) {
	s.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		s.Fatalf("%s (-want +got):\n%s", what, diff)
	}
}

func (s *simulation) burst()   { s.record(2500) }
func (s *simulation) trickle() { s.record(pick(s, 3, 8, 20)) }

// record stores events out of order, so that the times of their segments overlap.
func (s *simulation) record(count int) {
	p, events := s.process(), make(model, count)
	for i := range slices.Backward(events) {
		s.now = s.now.Add(time.Millisecond)
		events[i] = s.newEvent()
	}

	var calls errgroup.Group
	calls.SetLimit(100)
	for _, e := range events {
		calls.Go(func() error { return p.db.Record(s.Context(), e) })
	}
	must.Do(s, calls.Wait())
	s.events = append(events, s.events...)
}

func (s *simulation) newEvent() *audit.Event {
	key := pick(s, s.keys...)
	if s.random.IntN(50) == 0 {
		key = s.keys[0] // a busy key, whose lookups have several pages
	}

	caller := alice
	caller.UserName = fmt.Sprint("user", s.random.IntN(100))
	caller.ARN = arn.User(home.Account, caller.UserName)

	return &audit.Event{
		ID: audit.NewID(s.now, uuid.NewString()), RequestID: uuid.NewString(), Time: s.now,
		Source: "kms.amazonaws.com", Name: pick(s, "Encrypt", "Decrypt"), ReadOnly: true,
		Region: key.Scope.Region, Caller: caller, ErrorCode: pick(s, "", "", "", "DisabledException"),
		Used:      []audit.Use{key},
		Resources: []audit.Resource{{Type: "AWS::KMS::Key", ARN: key.Scope.Key(key.KeyID)}},
	}
}

// index lets all processes index at the same time, and checks the trail meanwhile.
func (s *simulation) index() {
	var all errgroup.Group
	for _, p := range s.processes {
		all.Go(func() error { return p.FlushIndex(s.Context()) })
	}
	defer func() { must.Do(s, all.Wait()) }()
	s.check()
}

func (s *simulation) merge() {
	s.now = s.now.Add(trail.MaxSpan)
	for more := true; more; {
		more = must.Get(trail.MergeSome(s.process().Service, s.Context()))
	}
}

func (s *simulation) age() {
	s.now = s.now.Add(trail.Retention * 2 / 3)
	s.prune()
}

func (s *simulation) prune() {
	for more := true; more; {
		more = must.Get(trail.Prune(s.process().Service, s.Context()))
	}
}

// sweep lets all processes sweep at the same time, as if a lease had just moved.
func (s *simulation) sweep() {
	var all errgroup.Group
	for _, p := range s.processes {
		all.Go(func() error { return trail.Sweep(p.Service, s.Context()) })
	}
	must.Do(s, all.Wait())
}

func (s *simulation) crashWhileSweeping() { s.crash(s.random.IntN(300), trail.Sweep) }

func (s *simulation) crashWhilePacking() {
	s.burst()
	s.crash(s.random.IntN(100), (*trail.Service).CatchUp)
}

func (s *simulation) crashWhileIndexing() {
	s.crash(s.random.IntN(300), (*trail.Service).FlushIndex)
}

// crash interrupts work, and replaces its process.
func (s *simulation) crash(after int, work func(*trail.Service, context.Context) error) {
	ctx, cancel := context.WithCancel(s.Context())
	defer cancel()

	p := s.process()
	err := work(p.Service, &fuse{Context: ctx, cancel: cancel, length: int64(after)})
	if ctx.Err() == nil {
		must.Do(s, err)
	}

	must.Do(s, p.close())
	*p = s.start()
}

// fuse is a context that ends after it was consulted some number of times. Unlike a timeout, that
// interrupts work at about the same statement on every host.
type fuse struct {
	context.Context
	cancel func()
	length int64
	burnt  atomic.Int64
}

func (f *fuse) Done() <-chan struct{} {
	if f.burnt.Add(1) > f.length {
		f.cancel()
	}
	return f.Context.Done()
}

// check compares the answers about some events' keys, callers and days with the model.
func (s *simulation) check() {
	s.checkKey(s.keys[0])

	for _, e := range []*audit.Event{s.events[0], pick(s, s.events...)} {
		scope := e.Used[0].Scope
		s.checkKey(e.Used[0])

		sameUser := func(other *audit.Event) bool { return other.Caller.ARN == e.Caller.ARN }
		s.checkLookup(scope, "Username", e.Caller.UserName, s.events.in(scope).where(sameUser))
		s.checkLookup(scope, "EventId", e.ID, model{e})

		if day := trail.DayOf(e.Time); day >= s.firstWholeDay() {
			total := must.Get(s.process().db.Trail().DayTotal(s.Context(), scope, day))
			s.equal("total", s.events.in(scope).dayTotal(day), total)
		}
	}
}

func (s *simulation) firstWholeDay() int64 { return trail.DayOf(s.now.Add(-trail.Retention)) + 1 }

func (s *simulation) checkKey(key audit.Use) {
	p, events := s.process(), s.events.ofKey(key)

	last, _, err := p.db.KMS().LastUse(s.Context(), key.Scope, key.KeyID)
	must.Do(s, err)
	s.equal("last use", events.lastUse(), last)

	start, _ := trail.DayRange(s.firstWholeDay())
	uses, since, err := p.KeyUses(s.Context(), key.Scope, key.KeyID, s.firstWholeDay(), trail.DayOf(s.now))
	must.Do(s, err)
	s.equal("uses", events.since(time.UnixMilli(start)).keyUses(), uses)
	s.equal("counted since", s.now.Add(-trail.Retention), since)

	s.checkLookup(key.Scope, "ResourceName", pick(s, key.KeyID, key.Scope.Key(key.KeyID)), events)
}

func (s *simulation) checkLookup(scope arn.Scope, by types.LookupAttributeKey, value string, want model) {
	filter := trail.Filter{Scope: scope, Limit: 50, Inner: true}
	filter.Attributes = []types.LookupAttribute{{AttributeKey: by, AttributeValue: &value}}

	var got []string
	for more := true; more; more = filter.Token != "" {
		page := must.Get(s.process().Find(s.Context(), filter))
		for _, e := range page.Events {
			got = append(got, *e.EventId)
		}
		filter.Token = page.Token
	}
	s.equal("events of "+value, want.since(s.now.Add(-trail.Retention)).ids(), got)
}
