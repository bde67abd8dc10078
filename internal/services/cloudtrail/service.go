package cloudtrail

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/api/fair"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
	"keyward/internal/base/rootkey"
)

// Retention is how long events can be looked up at most, measured with the installation's clock.
const Retention = 90 * 24 * time.Hour

// Limits of one round of background work.
const (
	fileEvents   = 10_000 // per log file; more only if a single segment has more
	packInterval = 2 * time.Second
	// restFactor is the ratio of rest to work in the background, because API calls have priority. Packing rests for at most
	// packInterval, in which a heavy load fills a transaction. A lookup packs all events itself.
	restFactor = 9
	// maxBacklog is a size of waiting events in bytes. Beyond it, the background rests only as long as it works, so
	// that it keeps up with continuous load. The journal can then reuse its files.
	maxBacklog = 32 << 20
	// urgentBacklog is the size beyond which the background does not rest, because half of the time was not enough. A lookup
	// waits until the backlog is packed.
	urgentBacklog = 2 * maxBacklog
)

// Intervals of deliveries, measured with the installation's clock.
const (
	logEvery    = 5 * time.Minute
	digestEvery = time.Hour
)

// Config configures a Service. Store, Sealer, Regions, Now and Log are required.
type Config struct {
	Store  Store
	Sealer rootkey.Key
	Dir    string // directory for delivered files, created with the first one; if empty, none are delivered
	Bucket string // see ChooseBucket
	// RegionSetting names the setting with the installation's own Region, which has a digest every hour even without events. It is not
	// the Region itself, because the first start stores that after the trail has started.
	RegionSetting string
	// RestoreSetting names the setting that each restore of a backup changes.
	RestoreSetting string
	// Regions returns the Regions whose trails ListTrails returns to a caller.
	Regions func(ctx context.Context, caller arn.Scope) ([]string, error)
	// Shared is set if other processes have the same Store. Then Dir also gets the files that they deliver.
	Shared bool
	// DeferIndexing requires that some process calls RunIndexing.
	DeferIndexing bool
	// Days is how many days with files stay in Dir, besides the present one. Older files are removed; see removal.go. 0 keeps all.
	Days int
	Now  func() time.Time
	// Horizon returns the time from which the age of events and files is counted when they are removed. Nil means Now.
	Horizon func(context.Context) time.Time
	// ClockWrong reports whether Now is known to be wrong. Then no files are delivered, because their dates would stay in the chain of digests.
	ClockWrong func() bool
	// OlderNodes reports whether a node of release 0.11.0 may use the Store. Nil means never. Then
	// this process only copies files. Such a node cannot copy a file whose bytes it would not have
	// written, so its uploads would leave gaps in the bucket. It also overwrites File.FileHash if it
	// writes the same file at the same time, even after a digest has signed the first value.
	OlderNodes func(context.Context) (bool, error)
	Log        *slog.Logger
}

// Service manages the trail. It may be used concurrently.
type Service struct {
	config  Config
	lookups *quota.Buckets[arn.Scope]
	wake    chan struct{} // for Run; capacity 1
	moved   chan struct{} // for RunRemoval; capacity 1
	totals  keptTotals
	summing fair.Queue // keeps the long queries of DayTotals from taking all database connections
	bound   backlogBound

	useReaders fair.Queue // for KeyUses

	witness  limitsWitness
	verified atomic.Pointer[verifiedLimits]

	boundaryUpgraded atomic.Bool

	maxSearched int // events for a page of Find

	packing    sync.Mutex              // held while events are packed
	packSize   int                     // for the next packer; guarded by packing
	overtaken  atomic.Bool             // another node has packed the same events
	deferring  atomic.Bool             // the last transaction has deferred segments
	attempts   atomic.Int64            // to pack events; counted when they begin
	unpacked   atomic.Pointer[failure] // the newest one
	complete   atomic.Int64            // when the directory last had all events that were due, in milliseconds since 1970
	delivering sync.Mutex              // held while files are planned and written; guards the following fields
	delivered  time.Time               // last delivery of log files
	compared   time.Time               // when copyFiles compared the directory with the database
	copied     int64                   // number of the newest file up to which the directory is complete for good
	swept      Early                   // of the last removeFiles
}

// failure is a failed attempt to pack events.
type failure struct {
	attempt int64
	cause   error
}

// New returns a Service.
func New(c Config) *Service {
	if c.Horizon == nil {
		c.Horizon = func(context.Context) time.Time { return c.Now() }
	}
	if c.ClockWrong == nil {
		c.ClockWrong = func() bool { return false }
	}
	if c.OlderNodes == nil {
		c.OlderNodes = func(context.Context) (bool, error) { return false, nil }
	}
	s := &Service{config: c, lookups: quota.NewBuckets[arn.Scope](maxLookups), wake: make(chan struct{}, 1), moved: make(chan struct{}, 1)}
	s.maxSearched, s.packSize = maxSearched, packBytes
	s.useReaders.Slots = maxUseReaders
	s.witness.dir = c.Dir
	s.complete.Store(c.Now().UnixMilli())
	return s
}

// DeliveryAge returns the time since the last complete delivery of files, or since the start. It grows while files cannot be written. It is
// usually less than five minutes.
func (s *Service) DeliveryAge() time.Duration {
	return s.config.Now().Sub(time.UnixMilli(s.complete.Load()))
}

// API lists the supported operations of CloudTrail (API version 2013-11-01).
func (s *Service) API() operation.Service {
	return operation.Service{
		SigningName: "cloudtrail",
		Target:      "CloudTrail_20131101",
		EventSource: "cloudtrail.amazonaws.com",
		Rows: append(s.trailRows(),
			operation.Read("LookupEvents", s.lookupEvents,
				"LookupAttributes", "StartTime", "EndTime", "EventCategory", "MaxResults", "NextToken"),
			operation.Read("ListPublicKeys", s.listPublicKeys, "StartTime", "EndTime", "NextToken"),
		),
	}
}

// Wake makes Run and RunRemoval check for due work now, for example because the clock was changed.
func (s *Service) Wake() {
	delay.Wake(s.wake)
	delay.Wake(s.moved)
}

// Run packs, delivers and prunes until ctx ends. It logs errors and tries again.
func (s *Service) Run(ctx context.Context) {
	rest := time.NewTimer(0)
	defer rest.Stop()
	var idleSince time.Time // zero while there is more to do
	for {
		select {
		case <-ctx.Done():
			return
		case <-rest.C:
			if s.gathering(idleSince) {
				rest.Reset(packInterval)
				continue
			}
		case <-s.wake:
		}
		more, took, err := s.round(ctx)
		if err != nil && ctx.Err() == nil {
			s.config.Log.Error("keeping the audit trail; nothing is lost, and it is tried again", "error", err)
			more = false
		}
		if idleSince = time.Now(); more {
			idleSince = time.Time{}
		}
		rest.Reset(s.pauseAfter(more, took))
	}
}

func (s *Service) pauseAfter(more bool, took time.Duration) time.Duration {
	if s.overtaken.Swap(false) { // the other node goes on; with its rhythm, this one would repeat its work again
		return packInterval/2 + rand.N(packInterval)
	}
	return restAfter(more, took, s.config.Store.Backlog())
}

func restAfter(more bool, took time.Duration, backlog int64) time.Duration {
	switch {
	case !more:
		return packInterval
	case backlog > urgentBacklog:
		return 0
	case backlog > maxBacklog:
		return min(took, packInterval)
	default:
		return min(restFactor*took, packInterval)
	}
}

// round packs some events, prunes some old ones, and reports whether there is more to do. It also delivers, either when nothing is left to pack
// or when log files are due. Segments of earlier releases are indexed when there is nothing else.
func (s *Service) round(ctx context.Context) (more bool, took time.Duration, err error) {
	began := time.Now()
	more, err = s.packSome(ctx)
	took = time.Since(began)
	if err != nil {
		return false, took, err
	}
	s.packDuring(ctx, func() {
		if !more || s.logsDue() {
			err = s.deliverDue(ctx)
		}
	})
	began = time.Now()
	old, notPruned := s.prune(ctx)
	took += time.Since(began)
	more, err = more || old, errors.Join(err, notPruned)
	if err == nil && !more {
		began = time.Now()
		more, err = s.indexEarlier(ctx)
		took += time.Since(began)
	}
	return more, took, err
}

// CatchUp packs the events of all calls answered before. It stops after the present end of the log, because under load events never run out.
func (s *Service) CatchUp(ctx context.Context) error {
	done, err := s.packNext(ctx)
	for end := done.End; err == nil && done.more && done.Start <= end; {
		done, err = s.packNext(ctx)
	}
	return err
}

// packSome calls packNext, and reports whether there may be more events.
func (s *Service) packSome(ctx context.Context) (more bool, err error) {
	done, err := s.packNext(ctx)
	return done.more, err
}

// progress describes the events of one transaction, which this or another node has packed.
type progress struct {
	Mark
	more   bool      // there may be further events
	oldest time.Time // zero without events
}

// packNext packs the oldest events in one transaction. If that fails for one caller, all that were waiting when it began fail too: while
// the database hangs, each of them would wait for its time limit.
func (s *Service) packNext(ctx context.Context) (progress, error) {
	before := s.attempts.Load()
	s.packing.Lock()
	defer s.packing.Unlock()
	if failed := s.unpacked.Load(); failed != nil && failed.attempt > before {
		return progress{}, failed.cause
	}
	attempt := s.attempts.Add(1)
	done, err := s.packOldest(ctx)
	if ctx.Err() == nil {
		s.bound.note(done, s.config.Store.Backlog(), s.config.Now(), err)
	}
	if err == nil {
		s.packSize = min(s.packSize+retryBytes, packBytes)
	} else if ctx.Err() == nil {
		s.packSize = retryBytes
		s.unpacked.Store(&failure{attempt, err})
	}
	return done, err
}

func (s *Service) packOldest(ctx context.Context) (progress, error) {
	s.deferring.Store(false)
	var unread error
	p := newPacker(s.packSize, runtime.GOMAXPROCS(0)/4)
	p.mayDefer = sync.OnceValue(func() bool { return s.mayDefer(ctx) })
	upTo, more, err := s.config.Store.Waiting(ctx, func(lines []byte) bool {
		unread = p.add(lines)
		return unread == nil && !p.full()
	})
	if err = errors.Join(err, unread); err != nil || p.size == 0 {
		return progress{}, err
	}
	segments, err := p.finish()
	if err != nil {
		return progress{}, err
	}
	oldest := slices.MinFunc(segments, func(a, b *Segment) int { return a.First.Compare(b.First) }).First
	err = s.config.Store.Pack(ctx, segments, upTo)
	if errors.Is(err, fault.ErrConflict) { // another node has packed them, perhaps not all
		s.overtaken.Store(true)
		return progress{upTo, true, oldest}, nil
	}
	if err != nil {
		return progress{}, fmt.Errorf("cloudtrail: packing %d bytes of events: %w", p.size, err)
	}
	s.deferring.Store(segments[0].Summary != nil)
	return progress{upTo, more, oldest}, nil
}
