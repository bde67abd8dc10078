package cloudhsm

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/scale"
)

var (
	schedules = flag.Uint64("schedules", uint64(scale.Rounds(200)), "number of random schedules of faults and replacements")
	firstSeed = flag.Uint64("seed", 0, "seed of the first schedule")
)

// TestSchedules plays random schedules of replacements and faults. Afterwards the cluster must recover by itself: every
// HSM becomes ACTIVE, writes are acknowledged again, and no acknowledged write is lost.
func TestSchedules(t *testing.T) {
	for seed := *firstSeed; seed < *firstSeed+*schedules; seed++ {
		synctest.Test(t, func(t *testing.T) { playSchedule(t, seed) })
	}
}

func playSchedule(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	p := &play{
		t: t, random: random, store: new(memoryStore),
		fleet: &simulation{random: rand.New(rand.NewPCG(seed, 1)), begun: time.Now(), changed: make(chan struct{}, 1), hsms: make(map[string]*simulatedHSM)},
	}
	ctx, cancel := context.WithCancel(t.Context())
	var work sync.WaitGroup
	defer work.Wait()
	defer cancel()
	p.begin(2 + random.IntN(5))
	p.service = New(Config{
		Store: p.store, Network: noNetwork{}, Fleet: p.fleet, Now: time.Now, Log: slog.New(slog.NewTextHandler(&p.log, nil)),
		Timing: Timing{Grace: time.Millisecond},
	})
	work.Go(func() { p.fleet.run(ctx) })
	work.Go(func() { p.service.Run(ctx) })
	for range 12 {
		p.pause(2 * time.Second)
		p.step()
	}
	p.heal()
	if problem := p.recover(); problem != "" {
		t.Fatalf("seed %d: %s\n%s", seed, problem, p.log.String())
	}
}

type play struct {
	t       *testing.T
	random  *rand.Rand
	store   *memoryStore
	fleet   *simulation
	service *Service
	log     lockedText
}

// begin creates a healthy cluster.
func (p *play) begin(size int) {
	c := &Cluster{ID: "cluster-a", State: types.ClusterStateActive, Epoch: 1, LastBackup: time.Now()}
	var incarnations []string
	for i := range size {
		id := fmt.Sprintf("hsm-%d", i)
		incarnations = append(incarnations, id+".first")
		c.Hsms = append(c.Hsms, Hsm{ID: id, State: types.HsmStateActive, Incarnation: Incarnation{IncarnationID: incarnations[i]}, Member: true, InStep: true})
	}
	for i, h := range c.Hsms {
		p.fleet.hsms[h.ID] = &simulatedHSM{
			id: h.ID, incarnation: incarnations[i], epoch: 1, members: incarnations, joined: true, group: 1,
			log: []logEntry{{voters: incarnations}, {epoch: 1}}, committed: 2, health: Health{Since: time.Now()},
		}
	}
	p.store.cluster = c
}

func (p *play) pause(longest time.Duration) {
	time.Sleep(time.Duration(p.random.Int64N(int64(longest))))
}

func (p *play) note(format string, args ...any) {
	fmt.Fprintf(&p.log, "%s %s\n", time.Now().Format("15:04:05.000"), fmt.Sprintf(format, args...))
}

// step replaces an HSM or causes a fault.
func (p *play) step() {
	if p.random.IntN(2) == 0 {
		p.replace()
		return
	}
	p.fleet.mu.Lock()
	defer p.fleet.mu.Unlock()
	all := p.fleet.inOrder()
	if len(all) == 0 {
		return
	}
	h := all[p.random.IntN(len(all))]
	switch p.random.IntN(4) {
	case 0:
		p.note("kill %s", h.id)
		h.restart = time.Now().Add(time.Duration(p.random.IntN(5000)) * time.Millisecond)
	case 1:
		h.frozen = !h.frozen
		p.note("%s is frozen: %t", h.id, h.frozen)
	case 2:
		h.isolated = !h.isolated
		p.note("%s is isolated: %t", h.id, h.isolated)
	default:
		for _, h := range all {
			h.frozen, h.isolated = false, false
		}
		p.note("faults end")
	}
}

// replace creates an HSM and deletes another, like CreateHsm and DeleteHsm.
func (p *play) replace() {
	created := fmt.Sprintf("hsm-%d", 10+p.random.IntN(1_000_000))
	p.change(func(c *Cluster) { c.Hsms = append(c.Hsms, Hsm{ID: created, State: types.HsmStateCreateInProgress}) })
	p.note("create %s", created)
	p.pause(3 * time.Second)
	p.change(func(c *Cluster) {
		h := &c.Hsms[p.random.IntN(len(c.Hsms)-1)]
		_ = h.enter(types.HsmStateDeleteInProgress, "") // always a valid transition
		p.note("delete %s", h.ID)
	})
}

func (p *play) change(change func(*Cluster)) {
	_ = p.store.Change(p.t.Context(), nil, func(tx Tx) error {
		c, _ := tx.Cluster(arn.Scope{}, "")
		change(c)
		if err := c.settleState(); err != nil {
			return err
		}
		return tx.Update(c)
	})
	p.service.Wake()
}

// heal ends the faults from which the cluster cannot recover by itself.
func (p *play) heal() {
	p.fleet.mu.Lock()
	defer p.fleet.mu.Unlock()
	for _, h := range p.fleet.hsms {
		h.isolated = false
	}
	p.note("the network is healthy")
}

// recover waits until all HSMs are healthy. It returns a description of the problem if they do not recover.
func (p *play) recover() string {
	healed := -1
	for range 1200 {
		time.Sleep(100 * time.Millisecond)
		c, _ := p.store.Cluster(p.t.Context(), arn.Scope{}, "")
		p.fleet.mu.Lock()
		if healed < 0 {
			healed = p.fleet.writes
		}
		lost, writes := p.lost(), slices.ContainsFunc(p.fleet.acknowledged, func(w int) bool { return w > healed })
		p.fleet.mu.Unlock()
		if lost != "" {
			return lost
		}
		if writes && len(c.Hsms) > 0 && len(c.ActiveHsms()) == len(c.Hsms) {
			return ""
		}
	}
	c, _ := p.store.Cluster(p.t.Context(), arn.Scope{}, "")
	text := "the cluster does not recover: " + planText([]step{{action: actRecord, cluster: c}})
	for _, h := range p.fleet.inOrder() {
		text += fmt.Sprintf("\n%s: %+v", h.incarnation, h.health)
	}
	return text
}

// lost returns a description of an acknowledged write that the leader of the newest group lacks. Leaders of older
// groups may not know yet that they were left behind.
func (p *play) lost() string {
	newest := slices.MaxFunc(p.fleet.inOrder(), func(a, b *simulatedHSM) int {
		return cmp.Or(cmp.Compare(a.group, b.group), cmp.Compare(a.term, b.term))
	})
	if !newest.leads() {
		return ""
	}
	for _, write := range p.fleet.acknowledged {
		if !slices.ContainsFunc(newest.log, func(e logEntry) bool { return e.write == write }) {
			return fmt.Sprintf("write %d was acknowledged, and %s lacks it", write, newest.incarnation)
		}
	}
	return ""
}

type memoryStore struct {
	Store
	mu      sync.Mutex
	cluster *Cluster
}

func (m *memoryStore) Cluster(context.Context, arn.Scope, string) (*Cluster, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.cluster.clone(), nil
}

func (m *memoryStore) AllClusters(ctx context.Context) ([]*Cluster, error) {
	c, err := m.Cluster(ctx, arn.Scope{}, "")
	return []*Cluster{c}, err
}

func (m *memoryStore) AllBackups(context.Context) ([]*Backup, error) { return nil, nil }

func (m *memoryStore) Change(_ context.Context, _ *audit.Event, fn func(Tx) error) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return fn(memoryTx{m: m})
}

type memoryTx struct {
	Tx
	m *memoryStore
}

func (t memoryTx) Cluster(arn.Scope, string) (*Cluster, error) { return t.m.cluster.clone(), nil }

func (t memoryTx) Update(c *Cluster) error {
	if c.Version != t.m.cluster.Version {
		return fault.ErrConflict
	}
	c.Version++
	t.m.cluster = c.clone()
	return nil
}

type noNetwork struct{ Network }

func (noNetwork) ReleaseInterface(context.Context, arn.Scope, string) error { return nil }
func (noNetwork) ManagedInterfaces(context.Context, string) (map[string]arn.Scope, error) {
	return nil, nil
}

// lockedText collects the log of one schedule.
type lockedText struct {
	mu   sync.Mutex
	text []byte
}

func (l *lockedText) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = append(l.text, p...)
	return len(p), nil
}

func (l *lockedText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return string(l.text)
}
