package cloudtrail_test

import (
	"cmp"
	"context"
	"crypto/x509"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/rsatest"
	trail "keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

var home = arn.Scope{Account: "111122223333", Region: "us-east-1"}

// regionSetting is not stored in a new world, so all its Regions are like the foreign ones of an installation.
const regionSetting = "region"

// alice is the default caller of events.
var alice = policy.Caller{
	Type: "IAMUser", PrincipalID: "AIDAEXAMPLE", ARN: arn.User(home.Account, "Alice"), Account: home.Account,
	AccessKeyID: "AKIAEXAMPLE", UserName: "Alice",
}

// world is a trail with a real database and a manual clock.
type world struct {
	testing.TB
	dir  string
	db   *sqlite.DB
	root rootkey.Key
	now  time.Time
	*trail.Service
	kept    []string  // IDs of events, oldest first
	days    int       // trail.Config.Days
	horizon time.Time // zero means now
	wrong   bool      // trail.Config.ClockWrong
}

// newWorld returns a world that already has its signing key, which is slow to generate.
func newWorld(t testing.TB) *world {
	t.Helper()
	w := newWorldWithoutKey(t)
	sealed := must.Get(w.root.Seal(sealedsetting.TrailKey, x509.MarshalPKCS1PrivateKey(rsatest.Key(2048))))
	must.Do(t, w.db.PutSetting(t.Context(), sealedsetting.TrailKey, sealed))
	return w
}

func newWorldWithoutKey(t testing.TB) *world {
	t.Helper()
	w := &world{TB: t, dir: t.TempDir(), now: time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)}
	var err error
	if w.root, err = rootkey.Create(filepath.Join(w.dir, "root.key"), rootkey.KeyFile(filepath.Join(w.dir, "seal.key"))); err != nil {
		t.Fatal(err)
	}
	sqlitetest.Create(t, w.dir)
	w.open()
	return w
}

// open opens the database and creates a service, like a new process.
func (w *world) open() {
	w.Helper()
	db, err := sqlite.Open(context.Background(), filepath.Join(w.dir, "keyward.db"), sqlite.Options{})
	if err != nil {
		w.Fatal(err)
	}
	w.db = db
	w.Cleanup(func() {
		if err := db.Close(); err != nil {
			w.Error(err)
		}
	})
	w.Service = w.service(db.Trail())
}

func (w *world) service(store trail.Store) *trail.Service {
	return trail.New(trail.Config{
		Store: store, Sealer: w.root, Dir: w.trailDir(), Bucket: "trail", Days: w.days, Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
		RegionSetting: regionSetting, Horizon: func(context.Context) time.Time { return cmp.Or(w.horizon, w.now) },
		RestoreSetting: "restore", ClockWrong: func() bool { return w.wrong },
	})
}

// node returns the service of a node that delivers files to a directory of its own.
func (w *world) node(dir string) *trail.Service {
	return trail.New(trail.Config{
		Store: w.db.Trail(), Sealer: w.root, Dir: dir, Bucket: "trail", Shared: true, Days: w.days, Now: func() time.Time { return w.now }, Log: slog.New(slog.DiscardHandler),
		RegionSetting: regionSetting,
	})
}

func (w *world) trailDir() string { return filepath.Join(w.dir, "trail") }

// event returns a new event. change may modify it.
func (w *world) event(name string, change func(*audit.Event)) *audit.Event {
	e := &audit.Event{
		RequestID: uuid.NewString(), Time: w.now, Region: home.Region, Caller: alice,
		SourceIP: "192.0.2.10", UserAgent: "example", Source: "kms.amazonaws.com", Name: name, ReadOnly: true,
	}
	if change != nil {
		change(e)
	}
	if e.ID == "" {
		e.ID = audit.NewID(e.Time, uuid.NewString())
	}
	return e
}

// keep stores an event as a call would. change may modify it first.
func (w *world) keep(name string, change func(*audit.Event)) *audit.Event {
	w.Helper()
	e := w.event(name, change)
	if err := w.db.Record(context.Background(), e); err != nil {
		w.Fatal(err)
	}
	w.kept = append(w.kept, e.ID)
	return e
}

// pack stores events as if each group was packed on its own. It needs one transaction for all.
func (w *world) pack(groups ...[]*audit.Event) {
	w.Helper()
	var all []*trail.Segment
	for _, group := range groups {
		var lines [][]byte
		for _, e := range group {
			line, err := e.AppendLines(nil)
			if err != nil {
				w.Fatal(err)
			}
			lines, w.kept = append(lines, line[:len(line)-1]), append(w.kept, e.ID)
		}
		segments, err := trail.Pack(lines)
		if err != nil {
			w.Fatal(err)
		}
		all = append(all, segments...)
	}
	if err := w.db.Trail().Pack(context.Background(), all, trail.Mark{}); err != nil {
		w.Fatal(err)
	}
}

// call calls an operation of the service.
func (w *world) call(name string, in any) (any, error) {
	w.Helper()
	return w.callIn(home, name, in)
}

func (w *world) callIn(scope arn.Scope, name string, in any) (any, error) {
	w.Helper()
	return w.invoke(&operation.Call{Scope: scope, Caller: alice, Time: w.now, Event: &audit.Event{}}, name, in)
}

func (w *world) invoke(c *operation.Call, name string, in any) (any, error) {
	w.Helper()
	for _, row := range w.API().Rows {
		if row.Name == name {
			return row.Invoke(context.Background(), c, in)
		}
	}
	w.Fatalf("no operation %s", name)
	return nil, nil
}

func (w *world) lookup(in *cloudtrail.LookupEventsInput) *cloudtrail.LookupEventsOutput {
	w.Helper()
	w.now = w.now.Add(time.Second) // stays below the rate limit
	out, err := w.call("LookupEvents", in)
	if err != nil {
		w.Fatal(err)
	}
	return out.(*cloudtrail.LookupEventsOutput)
}

// all reads all pages of a lookup and returns the IDs of its events.
func (w *world) all(in cloudtrail.LookupEventsInput) (ids []string) {
	w.Helper()
	for {
		out := w.lookup(&in)
		for _, e := range out.Events {
			ids = append(ids, *e.EventId)
		}
		if in.NextToken = out.NextToken; in.NextToken == nil {
			return ids
		}
	}
}

func (w *world) deliver() {
	w.Helper()
	if err := w.Deliver(context.Background()); err != nil {
		w.Fatal(err)
	}
}

func (w *world) verify(withDatabase bool) trail.Report {
	w.Helper()
	return w.verifyFolder(w.trailDir(), withDatabase)
}

func (w *world) verifyFolder(dir string, withDatabase bool) trail.Report {
	w.Helper()
	s := trail.Source{Dir: dir, Now: w.now}
	text, err := w.db.Setting(context.Background(), trail.PublicKeysSetting)
	if err != nil {
		w.Fatal(err)
	}
	if s.Keys, err = trail.ReadPublicKeys(text); err != nil {
		w.Fatal(err)
	}
	if withDatabase {
		s.Store = w.db.Trail()
	}
	report, err := trail.Verify(context.Background(), s)
	if err != nil {
		w.Fatal(err)
	}
	return report
}

// files lists the delivered files, relative to the trail's directory.
func (w *world) files() (all []string) {
	w.Helper()
	err := filepath.WalkDir(w.trailDir(), func(path string, d os.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		relative, err := filepath.Rel(w.trailDir(), path)
		all = append(all, relative)
		return err
	})
	if err != nil {
		w.Fatal(err)
	}
	return all
}

// deliveries creates a trail of n digests with two log files each.
func (w *world) deliveries(n int) {
	w.Helper()
	for i := range n {
		for range 2 {
			for j := range 5 {
				w.keep("Encrypt", func(e *audit.Event) { e.Request.Add("keyId", fmt.Sprint("alias/", i, j)) })
			}
			w.now = w.now.Add(20 * time.Minute)
			w.runOnce()
		}
		w.now = w.now.Add(25 * time.Minute)
		w.runOnce()
	}
}

// runOnce does the background work that is due.
func (w *world) runOnce() {
	w.Helper()
	if err := w.CatchUp(context.Background()); err != nil {
		w.Fatal(err)
	}
	if err := trail.DeliverDue(w.Service, context.Background()); err != nil {
		w.Fatal(err)
	}
}

func (w *world) prune() {
	w.Helper()
	if _, err := trail.Prune(w.Service, context.Background()); err != nil {
		w.Fatal(err)
	}
}

// count runs a query directly in the database.
func (w *world) count(query string) (n int) {
	w.Helper()
	db, err := sql.Open("sqlite", "file:"+filepath.Join(w.dir, "keyward.db"))
	if err != nil {
		w.Fatal(err)
	}
	if err := errors.Join(db.QueryRow(query).Scan(&n), db.Close()); err != nil {
		w.Fatal(err)
	}
	return n
}
