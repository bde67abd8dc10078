package hsmnode

import (
	"bytes"
	"context"
	"crypto/ecdsa"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"

	"keyward/internal/base/durable"
	"keyward/internal/base/secret"
)

// Time without contact after which followers elect a new leader, and after which a leader steps down. Tests use longer
// times, because healthy HSMs may be unresponsive for this long on a busy machine.
var (
	heartbeat   = 300 * time.Millisecond
	leaderLease = 250 * time.Millisecond
)

const (
	transportLimit   = 2 * time.Second
	segmentSize      = 4 << 20 // bytes of a log file, which are allocated in advance
	snapshotEvery    = 2 * time.Minute
	snapshotAfter    = 4096 // entries
	trailingEntries  = 1024 // entries kept after a snapshot, for followers that lag a little
	keptSnapshots    = 2
	transportPool    = 3
	observerCapacity = 64
)

// group is this HSM's participation in a replication group.
type group struct {
	number       uint64
	node         *node
	raft         *raft.Raft
	state        *state
	keys         *keyring
	partitionKey *ecdsa.PrivateKey
	storage      *storage
	restart      uint64 // index of the log's last entry when the group started
	transport    *announcer
	stream       *stream
	arrived      atomic.Bool
	caughtUp     uint64 // used by maintain: the term in which this leader has applied all earlier entries

	purges     chan chan<- struct{}  // requests to keepPurging, which closes each channel
	purgeError atomic.Pointer[error] // of the last purge
	purgeEnd   uint64                // used by keepPurging: the entry after which an unfinished purge has ended a file of the log, or 0

	ctx  context.Context // ends with the group
	stop context.CancelFunc
	work sync.WaitGroup
}

// storage is the group's directory.
type storage struct {
	log       *boundLog
	meta      *metadb.BoltMetaDB // metadata of log; must be closed separately, and locks the directory while it is open
	snapshots snapshotStore
}

// logFolder returns the directory of the replication log, inside the directory of its group.
func logFolder(dir string) string { return filepath.Join(dir, "log") }

func openStorage(dir string, keys *keyring, logger hclog.Logger) (*storage, error) {
	logs := logFolder(dir)
	if err := durable.Mkdir(logs); err != nil {
		return nil, err
	}
	if err := durable.Rewrite(filepath.Join(logs, metadb.FileName)); err != nil { // the sync of a vote or of a new file's name may have failed
		return nil, err
	}
	meta, files := new(metadb.BoltMetaDB), &segments{Filer: segment.NewFiler(logs, fs.New()), dir: logs}
	log, err := wal.Open(logs, wal.WithSegmentSize(segmentSize), wal.WithLogger(logger), wal.WithMetaStore(meta), wal.WithSegmentFiler(files))
	if err != nil {
		return nil, errors.Join(fmt.Errorf("hsmnode: opening the log: %w", err), meta.Close())
	}
	snapshots, err := openSnapshots(dir, logger)
	if err != nil {
		return nil, errors.Join(err, log.Close(), meta.Close())
	}
	return &storage{&boundLog{WAL: log, binder: keys.binder, reads: new(atomic.Uint64), segments: files}, meta, snapshots}, nil
}

func (s *storage) close() error { return errors.Join(s.log.Close(), s.meta.Close()) }

func (s *storage) hasState() (bool, error) { return raft.HasExistingState(s.log, s.log, s.snapshots) }

// startGroup starts Raft as the device file describes. It returns nil without an error if the HSM has not joined a
// cluster yet.
func (n *node) startGroup() (*group, error) {
	if n.vault.get().Secrets == nil {
		return nil, nil
	}
	if err := n.checkVotes(); err != nil {
		return nil, err
	}
	d := n.vault.get()
	keys, err := newKeyring(secret.New(bytes.Clone(d.Secrets.MaskingKey)))
	if err != nil {
		return nil, err
	}
	partitionKey, err := parseKey(d.Secrets.PartitionKey)
	if err != nil {
		return nil, err
	}
	g := &group{number: d.Group, node: n, keys: keys, partitionKey: partitionKey, state: newState(keys), purges: make(chan chan<- struct{})}
	g.ctx, g.stop = context.WithCancel(n.ctx)
	logger := raftLogger(n.log)
	g.storage, err = openStorage(n.vault.raftDir(), keys, logger)
	if err != nil {
		return nil, err
	}
	if err := n.bindLog(g.storage.log); err != nil {
		return nil, errors.Join(err, g.storage.close())
	}
	g.stream = newStream(g.ctx, n, d.Group)
	g.transport = newAnnouncer(raft.NewNetworkTransportWithConfig(&raft.NetworkTransportConfig{
		Stream: g.stream, ServerAddressProvider: g.stream, MaxPool: transportPool, Timeout: transportLimit, Logger: logger,
	}))
	if err := g.start(d, logger); err != nil {
		return nil, errors.Join(err, g.close())
	}
	return g, nil
}

// start completes unfinished steps from the device file, then runs Raft.
func (g *group) start(d *device, logger hclog.Logger) error {
	d, err := g.checkLoss(d)
	if err != nil {
		return err
	}
	config := raftConfig(d.IncarnationID, logger)
	if err := g.prepare(d, config); err != nil {
		return err
	}
	g.restart, err = g.storage.log.LastIndex()
	if err != nil {
		return fmt.Errorf("hsmnode: reading the log: %w", err)
	}
	g.state.opened = g.node.sessions.opened
	g.state.auditor = &auditor{log: g.node.audit, incarnation: d.IncarnationID, dir: d.RaftDir}
	if d.Start == startBootstrap {
		config.HeartbeatTimeout++ // see campaignNow
		config.ElectionTimeout++
	}
	g.raft, err = raft.NewRaft(config, g.state, g.storage.log, g.storage.log, g.storage.snapshots, g.transport)
	if err != nil {
		return errors.Join(fmt.Errorf("hsmnode: starting replication: %w", err), g.state.restoreError())
	}
	if d.Start == startBootstrap {
		if err := g.campaignNow(); err != nil {
			return fmt.Errorf("hsmnode: starting replication: %w", err)
		}
	}
	if d.Start == startBootstrap || d.Start == startRecover {
		if err := g.node.vault.update(func(d *device) error { d.Start = startNormal; return nil }); err != nil {
			return err
		}
	}
	g.observe()
	g.work.Go(g.serveInbox)
	g.work.Go(g.maintain)
	g.work.Go(g.compact)
	g.work.Go(g.keepPurging)
	return nil
}

// campaignNow spares a new cluster's only voter the wait for a leader that cannot exist. Raft has no call
// for that, but it checks for a leader immediately when its heartbeat timeout is shortened.
func (g *group) campaignNow() error {
	config := g.raft.ReloadableConfig()
	config.HeartbeatTimeout = heartbeat
	config.ElectionTimeout = heartbeat
	return g.raft.ReloadConfig(config)
}

// prepare prepares the storage. A crash may have interrupted it before, so every step can be repeated.
func (g *group) prepare(d *device, config *raft.Config) error {
	used, err := g.storage.hasState()
	if err != nil {
		return fmt.Errorf("hsmnode: reading the log: %w", err)
	}
	if used {
		if err := g.storage.checkReadable(g.keys); err != nil {
			return err
		}
		if err := g.storage.dropOvertakenLog(); err != nil {
			return fmt.Errorf("hsmnode: emptying the log: %w", err)
		}
	}
	alone := raft.Configuration{Servers: []raft.Server{{
		ID: raft.ServerID(d.IncarnationID), Address: raft.ServerAddress(peerAddress(g.node.config.Address)),
	}}}
	switch {
	case d.Start == startBootstrap && !used:
		err = raft.BootstrapCluster(config, g.storage.log, g.storage.log, g.storage.snapshots, g.transport, alone)
	case d.Start == startRecover && used:
		survivor := &survivor{newState(g.keys), d.IncarnationID}
		survivor.auditor = &auditor{log: g.node.audit, incarnation: d.IncarnationID, dir: d.RaftDir, joined: true}
		err = raft.RecoverCluster(config, survivor, g.storage.log, g.storage.log, g.storage.snapshots, g.transport, alone)
		if err == nil {
			err = g.storage.keepTerm()
		}
	case d.Start != startFresh && !used:
		err = errors.New("the log is gone")
	}
	if err != nil {
		return fmt.Errorf("hsmnode: preparing replication: %w", err)
	}
	return nil
}

// checkReadable checks that all entries can be decoded before any is replayed. Entries of another format would lead to
// another state, and entries of another cluster cannot be opened.
func (s *storage) checkReadable(keys *keyring) error {
	next, err := s.log.FirstIndex()
	if err != nil {
		return err
	}
	last, err := s.log.LastIndex()
	if err != nil {
		return err
	}
	snapshots, err := s.snapshots.List()
	if err != nil {
		return err
	}
	if len(snapshots) > 0 { // newest first
		next = max(next, snapshots[0].Index+1)
	}
	var entry raft.Log
	for ; next <= last && last > 0; next++ {
		if err := s.log.GetLog(next, &entry); err != nil {
			return err
		}
		if entry.Type != raft.LogCommand {
			continue
		}
		if _, err := openCommand(keys, &entry); err != nil {
			return err
		}
	}
	return nil
}

// survivor is the state during a takeover. Its snapshot has this HSM as the only voter.
type survivor struct {
	*state
	incarnation string
}

// Snapshot implements raft.FSM.
func (s *survivor) Snapshot() (raft.FSMSnapshot, error) {
	s.mu.Lock()
	s.voters = []string{s.incarnation}
	s.mu.Unlock()
	return s.state.Snapshot()
}

func raftConfig(incarnation string, logger hclog.Logger) *raft.Config {
	c := raft.DefaultConfig()
	c.LocalID = raft.ServerID(incarnation)
	c.HeartbeatTimeout = heartbeat
	c.ElectionTimeout = heartbeat
	c.LeaderLeaseTimeout = leaderLease
	c.SnapshotInterval = snapshotEvery
	c.SnapshotThreshold = snapshotAfter
	c.TrailingLogs = trailingEntries
	c.NoLegacyTelemetry = true
	c.Logger = logger
	return c
}

// observe signals leadership when the leader changes.
func (g *group) observe() {
	seen := make(chan raft.Observation, observerCapacity)
	observer := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState:
			return true
		default:
			return false
		}
	})
	g.raft.RegisterObserver(observer)
	g.work.Go(func() {
		for {
			select {
			case <-seen:
				g.node.leadership.fire()
			case <-g.ctx.Done():
				return
			}
		}
	})
}

// joined reports whether this HSM is a voter and its state has every acknowledged change. A new HSM has them when it
// becomes a voter. A restarted one has them when it has replayed its log, because no change is acknowledged without it.
//
// The replay needs a leader, which knows the committed part of the log. Without one, a restarted HSM serves no clients,
// and loses nothing by that: its sessions ended with its last run, and a login needs a leader too. If the other HSMs do
// not return, this one takes over: startGroup then finds the whole log in a snapshot.
func (g *group) joined() bool {
	_, voters := g.state.progress()
	return slices.Contains(voters, g.node.config.IncarnationID) && g.replayed()
}

// replayed reports whether the state has every change that the log had when the group started. The log may have lost
// changes since then, which must not be waited for: a new leader replaces entries that were never committed, and a
// snapshot from the leader replaces the whole log. All other types of entries never reach the state.
func (g *group) replayed() bool {
	applied, _ := g.state.progress()
	first, err := g.storage.log.FirstIndex()
	if err != nil {
		return false
	}
	last, err := g.storage.log.LastIndex()
	if err != nil {
		return false
	}
	var entry raft.Log
	for i := min(last, g.restart); i > applied && i >= first; i-- {
		err := g.storage.log.GetLog(i, &entry)
		if err != nil || entry.Type == raft.LogCommand || entry.Type == raft.LogConfiguration {
			return false
		}
	}
	return true
}

// joinRecorded reports whether the device file says that this HSM has joined g. From then on its disk holds every
// acknowledged write, even if it has no leader and has not replayed its log.
func (g *group) joinRecorded(d *device) bool {
	return d.Group == g.number && d.Start == startNormal && slices.Contains(g.voters(), d.IncarnationID)
}

// voters returns the incarnations that vote in an election now. Raft uses its newest configuration, even if that is not
// committed.
func (g *group) voters() []string { return votersOf(g.raft.GetConfiguration().Configuration()) }

// ready caches a true result of joined, because it is called for every request. A member that leaves is fenced by the
// others.
func (g *group) ready() bool {
	if g.arrived.Load() {
		return true
	}
	if g.joined() {
		g.arrived.Store(true)
		return true
	}
	return false
}

func (g *group) leads() bool { return g.raft.State() == raft.Leader && !g.leftBehind() }

// leftBehind reports whether another HSM has taken over the cluster with a newer group. Members of this group join the
// newer one as soon as they can. Until then they may elect a leader, which must not acknowledge anything.
func (g *group) leftBehind() bool { return g.number < g.node.vault.get().MinGroup }

// errGroupEnded is returned for requests to Raft that were incomplete when the group ended. They may still take effect.
var errGroupEnded = errors.New("hsmnode: the replication group has ended")

// complete waits until Raft has completed a request, or until the group ends. When Raft shuts down, it never completes
// the requests for entries that it has committed but not applied.
func (g *group) complete(request raft.Future) error {
	done := make(chan error, 1)
	go func() { done <- request.Error() }()
	select {
	case err := <-done:
		return err
	case <-g.ctx.Done():
		return errGroupEnded
	}
}

// close leaves the group. The state stays readable. Raft's shutdown waits for its own goroutines only. They end soon,
// because their connections end with g.ctx.
func (g *group) close() error {
	g.stop()
	var err error
	if g.raft != nil {
		err = g.raft.Shutdown().Error()
	}
	g.work.Wait()
	g.transport.CloseStreams()
	return errors.Join(err, g.transport.Close(), g.storage.close())
}
