package hosts

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"reflect"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Processes runs the HSMs of this machine. *fleet.Fleet implements it.
type Processes interface {
	cloudhsm.Fleet
	AuditLog(ctx context.Context, hsmID string, from uint64) (hsmproto.AuditLogReply, error)
	AcceptLoss(hsmID string) error
	Remains(ctx context.Context, hsmID string, purge bool) (hsmproto.Remains, error)
	Strays(ctx context.Context) ([]cloudhsm.Stray, error)
	Directories(ctx context.Context) ([]cloudhsm.HsmDirectory, error)
	// Folders returns the HSMs that have a directory.
	Folders() ([]string, error)
	// Stop stops an HSM until the next Run.
	Stop(hsmID string)
	// ReadProgress reads how far the HSMs of this machine have come, which another process may have changed.
	ReadProgress(ctx context.Context) error
}

const (
	// executeTime limits a request whose caller may have died.
	executeTime = time.Minute
	// reportEvery is the time between two reports of an HSM whose state has not changed, but its numbers.
	reportEvery = time.Second
	// requestPoll is the time after which requests are looked up without an announcement.
	requestPoll = time.Second
	// maxIsolation is how long a machine may be cut off from the database before it stops its HSMs. Until then, operators can use them.
	maxIsolation = 10 * time.Minute
)

// Host runs the HSMs of one machine.
type Host struct {
	fleet     *Fleet
	processes Processes
	book      *addressbook.Book
	machine   Machine
	spare     bool // the node was started without --hsm-zone
	bootID    string
	log       *slog.Logger

	// Only Run uses these fields.
	displaced bool   // another process has the machine's directory, or a copy of it
	zone      string // the current one, which may differ from that of machine

	mu      sync.Mutex // guards the fields below
	busy    map[string]bool
	work    sync.WaitGroup
	reports map[string]sent // by HSM
	failing bool            // the last report could not be stored
	// begun has, by sender, the highest number of a begun request for each remainder. Requests begin in nearly the order of their numbers.
	begun map[string]*[1024]int64
}

// sent is the last report of an HSM that was stored.
type sent struct {
	Report
	at time.Time
}

// NewHost returns the Host of a node that has a Fleet. m is the machine as Enter returned it. A spare may change its zone while it has no HSM.
func NewHost(f *Fleet, p Processes, m Machine, spare bool, log *slog.Logger) *Host {
	bootID, _ := os.ReadFile("/proc/sys/kernel/random/boot_id") // only Linux has it
	return &Host{
		fleet: f, processes: p, book: f.addresses, machine: m, spare: spare, bootID: strings.TrimSpace(string(bootID)), log: log, zone: m.Zone,
		busy: make(map[string]bool), reports: make(map[string]sent), begun: make(map[string]*[1024]int64),
	}
}

// Run executes the requests to this machine until ctx ends, and then waits for those in progress.
func (h *Host) Run(ctx context.Context) {
	defer h.work.Wait()
	poll, report := time.NewTicker(requestPoll), time.NewTicker(reportEvery)
	defer poll.Stop()
	defer report.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-h.fleet.orders:
			h.execute(ctx)
		case <-poll.C:
			h.execute(ctx)
			h.standIn(ctx)
		case <-h.fleet.seen:
			h.keepRecord(ctx)
			h.tidy(ctx)
		case <-h.processes.Changed():
			h.report(ctx)
		case <-report.C:
			h.report(ctx)
			if read := h.fleet.view.Load().read; !read.IsZero() && time.Since(read) > maxIsolation {
				h.stopAll() // keepers start them again
			}
		}
	}
}

// execute begins the oldest request for each HSM that is not busy.
func (h *Host) execute(ctx context.Context) {
	if h.displaced {
		return
	}
	all, err := h.fleet.store.Requests(ctx, h.machine.ID)
	if err != nil {
		return // the view says whether the database can be read
	}
	for _, r := range all {
		h.mu.Lock()
		free := !h.busy[r.HsmID]
		h.busy[r.HsmID] = true
		h.mu.Unlock()
		if !free {
			continue
		}
		h.work.Go(func() {
			err := h.answer(ctx, r)
			h.mu.Lock()
			delete(h.busy, r.HsmID)
			h.mu.Unlock()
			if err == nil {
				delay.Wake(h.fleet.orders) // others may wait
			} else if ctx.Err() == nil {
				h.log.Warn("answering a request to this machine's HSMs failed", "hsm", r.HsmID, "method", r.Method, "error", err)
			}
		})
	}
}

// answer executes a request unless its caller has given up meanwhile. This process may have been paused since it read the request.
func (h *Host) answer(ctx context.Context, r Request) error {
	if !h.has(r.HsmID) { // the request may be newer than the view
		if err := h.fleet.refresh(ctx); err != nil {
			return err
		}
	}
	done, err := h.fleet.store.Reply(ctx, r)
	if done != nil || errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, executeTime)
	defer cancel()
	out, err := h.do(ctx, r)
	var a reply
	if err == nil && out != nil {
		a.Body, err = json.Marshal(out)
	}
	if err != nil {
		a.Error = err.Error()
	}
	if bad, ok := errors.AsType[*cloudhsm.BadBackup](err); ok {
		a.Error, a.BadBackup = bad.Reason, true
	}
	h.report(ctx) // the caller sees the effect with the reply
	text, err := json.Marshal(a)
	if err != nil {
		return err
	}
	return h.fleet.store.Answer(ctx, r, text)
}

// has reports whether an HSM belongs on this machine.
func (h *Host) has(hsmID string) bool {
	p, known := h.fleet.view.Load().place(hsmID)
	return known && p.Host == h.machine.ID && !p.Gone && h.isRecorded()
}

// isRecorded reports whether the machine's record names this process.
func (h *Host) isRecorded() bool {
	m := h.fleet.view.Load().machine(h.machine.ID)
	return m != nil && m.Node == h.machine.Node
}

// begin reports whether a request is new. A request returns if a failover has lost its reply, or if an intruder stores it again.
func (h *Host) begin(r Request) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.begun[r.Sender] == nil {
		h.begun[r.Sender] = new([1024]int64)
	}
	numbers := h.begun[r.Sender]
	last := &numbers[uint64(r.Number)%uint64(len(numbers))]
	isNew := r.Number > *last || r.Sender == ""
	*last = max(*last, r.Number)
	return isNew
}

func (h *Host) do(ctx context.Context, r Request) (any, error) {
	if !h.begin(r) {
		return nil, errors.New("the HSM's machine has executed the request, but its reply was lost")
	}
	if r.HsmID != "" && !h.has(r.HsmID) {
		return nil, fmt.Errorf("%s does not belong on %s", r.HsmID, h.machine.Name)
	}
	p := h.processes
	switch r.Method {
	case methodRun:
		return with(r, func(spec cloudhsm.HsmSpec) (any, error) { p.Run(spec); return nil, nil })
	case methodMake:
		return with(r, func(in making) (any, error) { return p.Make(ctx, in.Spec, in.Create, in.Backup.record()) })
	case methodHalt:
		return with(r, func(incarnation string) (any, error) { return nil, p.Halt(ctx, r.HsmID, incarnation) })
	case methodDiscard:
		return nil, p.Discard(ctx, r.HsmID)
	case methodCertificates:
		return p.Certificates(ctx, r.HsmID)
	case methodInitialize:
		return with(r, func(in hsmproto.InitializeRequest) (any, error) { return nil, p.Initialize(ctx, r.HsmID, in) })
	case methodSetMembers:
		return with(r, func(in hsmproto.SetMembersRequest) (any, error) { return nil, p.SetMembers(ctx, r.HsmID, in) })
	case methodTakeOver:
		return with(r, func(in hsmproto.TakeOverRequest) (any, error) { return nil, p.TakeOver(ctx, r.HsmID, in) })
	case methodBackup:
		return with(r, func(in contents) (any, error) { return p.Backup(ctx, r.HsmID, in.record()) })
	case methodDigest:
		return p.Digest(ctx, r.HsmID)
	case methodRemains:
		return with(r, func(purge bool) (any, error) { return p.Remains(ctx, r.HsmID, purge) })
	case methodInspect:
		return with(r, func(in contents) (any, error) { return nil, p.Inspect(ctx, in.record()) })
	case methodStrays:
		return p.Strays(ctx)
	case methodDirectories:
		return p.Directories(ctx)
	case methodManifest:
		return p.Manifest(ctx, r.HsmID)
	case methodExportKeys:
		return with(r, func(in exporting) (any, error) { return p.ExportKeys(ctx, r.HsmID, in.Backup.record(), in.Keys) })
	case methodAuditLog:
		return with(r, func(from uint64) (any, error) { return p.AuditLog(ctx, r.HsmID, from) })
	case methodFollowClosing:
		return nil, p.FollowClosing(ctx, r.HsmID)
	case methodAcceptLoss:
		return nil, p.AcceptLoss(r.HsmID)
	default:
		return nil, errors.New("this machine has an earlier release, which cannot do " + r.Method)
	}
}

// with decodes the body of a request for fn.
func with[T any](r Request, fn func(T) (any, error)) (any, error) {
	var in T
	if err := json.Unmarshal(r.Body, &in); err != nil {
		return nil, err
	}
	return fn(in)
}

// report stores the health and addresses of this machine's HSMs if they have changed.
func (h *Host) report(ctx context.Context) {
	entries := h.book.Own()
	for _, p := range h.fleet.view.Load().state.Places {
		if !h.has(p.HsmID) {
			continue
		}
		r := Report{HsmID: p.HsmID, Host: h.machine.ID, Node: h.machine.Node, Health: h.processes.Health(p.HsmID), BootID: h.bootID}
		r.Health.Since, r.Health.LeaderSeen = time.Time{}, time.Time{}
		if e, err := addressbook.Find(entries, p.HsmID); err == nil && e.Supervisor != "" {
			r.Entry = e
		}
		h.send(ctx, r)
	}
}

// send stores a report. Changes that concern no keeper wait until reportEvery has passed.
func (h *Host) send(ctx context.Context, r Report) {
	h.mu.Lock()
	defer h.mu.Unlock()
	last := h.reports[r.HsmID]
	urgent := relevant(last.Health, r.Health) || last.Entry.Supervisor != r.Entry.Supervisor
	canWait := !urgent && time.Since(last.at) < reportEvery
	if canWait || reflect.DeepEqual(last.Report, r) {
		return
	}
	err := h.fleet.store.Report(ctx, r)
	if err == nil {
		h.reports[r.HsmID] = sent{r, time.Now()}
	} else if ctx.Err() == nil && !h.failing {
		h.log.Warn("reporting on an HSM failed and will be retried", "hsm", r.HsmID, "error", err)
	}
	h.failing = err != nil
}
