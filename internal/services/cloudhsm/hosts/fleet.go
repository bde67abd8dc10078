package hosts

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

const (
	// runTime limits a request to run an HSM. The machine answers at once, and starts the process afterwards.
	runTime = 5 * time.Second
	// runRetryInterval is the time between two requests to run an HSM that does not become live. A machine that was cut off for long has stopped it.
	runRetryInterval = 5 * time.Second
	// fencingTime is how long an excluded HSM may still answer a node: until then, each node has read the changed record of the cluster, or
	// refuses calls because its caches are too old (package follow).
	fencingTime = 1500 * time.Millisecond
)

// Fleet implements cloudhsm.Fleet for one node. It knows the machines while Follow runs.
type Fleet struct {
	store     Store
	clusters  Clusters
	addresses *addressbook.Book
	log       *slog.Logger
	onStatus  func()

	view    atomic.Pointer[view]
	reading sync.Mutex    // held while the view is replaced
	placing sync.Mutex    // held while a machine is chosen for an HSM
	changed chan struct{} // capacity 1; see Changed
	noticed chan struct{} // capacity 1; the machines have changed
	seen    chan struct{} // capacity 1; for the Host of this node: the view was replaced
	orders  chan struct{} // capacity 1; for the Host of this node: there are requests
	replies replies

	mu      sync.Mutex // guards the fields below
	running map[string]started
	fenced  map[string]time.Time // by incarnation: when its fencing began
	made    map[string]time.Time // by HSM: when this node had it made
}

// started is a request to run an HSM that has succeeded. A keeper repeats it until the HSM is live.
type started struct {
	spec cloudhsm.HsmSpec
	node string // of the HSM's host
	at   time.Time
}

// Clusters reads the records of clusters.
type Clusters interface {
	AllClusters(ctx context.Context) ([]*cloudhsm.Cluster, error)
}

// New returns a Fleet. It calls onStatus after the readiness or the Fault of a machine has changed.
func New(store Store, clusters Clusters, addresses *addressbook.Book, log *slog.Logger, onStatus func()) *Fleet {
	f := &Fleet{
		store: store, clusters: clusters, addresses: addresses, log: log, onStatus: onStatus,
		changed: make(chan struct{}, 1), noticed: make(chan struct{}, 1), seen: make(chan struct{}, 1), orders: make(chan struct{}, 1),
		running: make(map[string]started), fenced: make(map[string]time.Time), made: make(map[string]time.Time),
	}
	f.view.Store(&view{since: time.Now()})
	return f
}

// Run implements cloudhsm.Fleet.
func (f *Fleet) Run(spec cloudhsm.HsmSpec) {
	v := f.view.Load()
	p, known := v.place(spec.HsmID)
	if !known || p.Gone || !v.ready(p.Host) {
		return // Health says why the HSM is not live
	}
	node := v.beats[p.Host].node
	f.mu.Lock()
	last := f.running[spec.HsmID]
	f.mu.Unlock()
	if last.spec == spec && last.node == node && time.Since(last.at) < runRetryInterval {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), runTime)
	defer cancel()
	if err := f.call(ctx, spec.HsmID, methodRun, spec, nil); err != nil {
		f.log.Warn("starting an HSM failed and will be retried", "hsm", spec.HsmID, "error", err)
		return
	}
	f.mu.Lock()
	f.running[spec.HsmID] = started{spec, node, time.Now()}
	f.mu.Unlock()
}

// Make implements cloudhsm.Fleet.
func (f *Fleet) Make(ctx context.Context, spec cloudhsm.HsmSpec, create hsmproto.Create, backup *cloudhsm.Backup) (hardware cloudhsm.Hardware, err error) {
	if _, err := f.settle(ctx, spec); err != nil {
		return hardware, err
	}
	err = f.call(ctx, spec.HsmID, methodMake, making{Spec: spec, Create: create, Backup: contentsOf(backup)}, &hardware)
	f.mu.Lock()
	delete(f.running, spec.HsmID)
	f.made[spec.HsmID] = time.Now()
	f.mu.Unlock()
	return hardware, err
}

// Halt implements cloudhsm.Fleet. If the HSM's machine does not confirm that the process has ended, the fencing takes effect nevertheless:
// no node uses the HSM any longer, and no write is acknowledged with it.
func (f *Fleet) Halt(ctx context.Context, hsmID, incarnation string) error {
	f.mu.Lock()
	began := f.fenced[incarnation]
	if began.IsZero() {
		began = time.Now()
		f.fenced[incarnation] = began
	}
	delete(f.running, hsmID)
	f.mu.Unlock()
	left := fencingTime - time.Since(began)
	if left <= 0 {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, left)
	defer cancel()
	if err := f.call(limited, hsmID, methodHalt, incarnation, nil); err == nil {
		return nil
	}
	<-limited.Done()
	return ctx.Err()
}

// Discard implements cloudhsm.Fleet. A machine that is away retires the directory when it returns.
func (f *Fleet) Discard(ctx context.Context, hsmID string) error {
	v := f.view.Load()
	p, known := v.place(hsmID)
	if !known && len(v.state.CorruptedPlaces) > 0 {
		return &fault.IntegrityError{Records: v.state.CorruptedPlaces}
	}
	if !known {
		return nil
	}
	f.mu.Lock()
	delete(f.running, hsmID)
	delete(f.made, hsmID)
	f.mu.Unlock()
	if p.Gone || !v.ready(p.Host) {
		return errors.Join(f.store.Put(ctx, Place{HsmID: hsmID, Host: p.Host, Gone: true}), f.refresh(ctx))
	}
	if err := f.call(ctx, hsmID, methodDiscard, nil, nil); err != nil {
		return err
	}
	return errors.Join(f.store.Remove(ctx, hsmID), f.refresh(ctx))
}

// HasFolder implements cloudhsm.Fleet. The HSM of a machine that is away may be made on another one.
func (f *Fleet) HasFolder(hsmID string) bool { return !f.Health(hsmID).FolderGone }

// Health implements cloudhsm.Fleet. An HSM that was just made is not blamed for the time for which its predecessor was down.
func (f *Fleet) Health(hsmID string) cloudhsm.Health {
	v := f.view.Load()
	h, known := v.hsms[hsmID]
	if !known && len(v.state.CorruptedPlaces) > 0 {
		return cloudhsm.Health{Problem: "the record of an HSM's host failed its integrity check", PlaceCorrupted: true}
	}
	if !known {
		return cloudhsm.Health{Problem: "no machine runs it", Forgotten: true}
	}
	if !h.Live {
		f.mu.Lock()
		h.Since = later(h.Since, f.made[hsmID])
		f.mu.Unlock()
	}
	return h
}

// Changed implements cloudhsm.Fleet.
func (f *Fleet) Changed() <-chan struct{} { return f.changed }

// Watching implements cloudhsm.Fleet.
func (f *Fleet) Watching() time.Time { return f.view.Load().since }

// Certificates implements cloudhsm.Fleet.
func (f *Fleet) Certificates(ctx context.Context, hsmID string) (reply hsmproto.CertificatesReply, err error) {
	err = f.call(ctx, hsmID, methodCertificates, nil, &reply)
	return reply, err
}

// Initialize implements cloudhsm.Fleet.
func (f *Fleet) Initialize(ctx context.Context, hsmID string, r hsmproto.InitializeRequest) error {
	return f.call(ctx, hsmID, methodInitialize, r, nil)
}

// SetMembers implements cloudhsm.Fleet.
func (f *Fleet) SetMembers(ctx context.Context, hsmID string, r hsmproto.SetMembersRequest) error {
	return f.call(ctx, hsmID, methodSetMembers, r, nil)
}

// TakeOver implements cloudhsm.Fleet.
func (f *Fleet) TakeOver(ctx context.Context, hsmID string, r hsmproto.TakeOverRequest) error {
	return f.call(ctx, hsmID, methodTakeOver, r, nil)
}

// Backup implements cloudhsm.Fleet.
func (f *Fleet) Backup(ctx context.Context, hsmID string, b *cloudhsm.Backup) (content cloudhsm.Content, err error) {
	err = f.call(ctx, hsmID, methodBackup, contentsOf(b), &content)
	return content, err
}

// Manifest implements cloudhsm.Fleet.
func (f *Fleet) Manifest(ctx context.Context, hsmID string) (m *hsmproto.Manifest, err error) {
	err = f.call(ctx, hsmID, methodManifest, nil, &m)
	return m, err
}

// ExportKeys implements cloudhsm.Fleet.
func (f *Fleet) ExportKeys(ctx context.Context, hsmID string, b *cloudhsm.Backup, keys hsmproto.Export) (records [][]byte, err error) {
	err = f.call(ctx, hsmID, methodExportKeys, exporting{*contentsOf(b), keys}, &records)
	return records, err
}

// FollowClosing implements cloudhsm.Fleet.
func (f *Fleet) FollowClosing(ctx context.Context, hsmID string) error {
	return f.call(ctx, hsmID, methodFollowClosing, nil, nil)
}

// Digest implements cloudhsm.Fleet.
func (f *Fleet) Digest(ctx context.Context, hsmID string) (digest string, err error) {
	err = f.call(ctx, hsmID, methodDigest, nil, &digest)
	return digest, err
}

// Remains is fleet.Fleet.Remains on the HSM's machine.
func (f *Fleet) Remains(ctx context.Context, hsmID string, purge bool) (r hsmproto.Remains, err error) {
	err = f.call(ctx, hsmID, methodRemains, purge, &r)
	return r, err
}

// Inspect implements cloudhsm.Fleet. It tries all machines, because some may have a full disk.
func (f *Fleet) Inspect(ctx context.Context, b *cloudhsm.Backup) error {
	err := errors.New("no machine runs HSMs")
	for _, host := range ids(f.view.Load()) {
		if err = f.callMachine(ctx, host, "", methodInspect, contentsOf(b), nil); err == nil || errors.As(err, new(*cloudhsm.BadBackup)) {
			break
		}
	}
	return err
}

// Addresses implements operator.HSMs.
func (f *Fleet) Addresses() *addressbook.Book { return f.addresses }

// Strays implements operator.HSMs. It omits machines that do not answer.
func (f *Fleet) Strays(ctx context.Context) (all []cloudhsm.Stray, err error) {
	for _, m := range f.Machines() {
		var strays []cloudhsm.Stray
		limited, cancel := context.WithTimeout(ctx, runTime)
		if m.Ready && f.callMachine(limited, m.ID, "", methodStrays, nil, &strays) == nil {
			for _, s := range strays {
				s.Machine = m.Name
				all = append(all, s)
			}
		}
		cancel()
	}
	return all, ctx.Err()
}

// Directories implements operator.HSMs. A machine that does not answer has one entry with the reason.
func (f *Fleet) Directories(ctx context.Context) (all []cloudhsm.HsmDirectory, err error) {
	for _, m := range f.Machines() {
		var listed []cloudhsm.HsmDirectory
		failed := errAway
		if m.Ready {
			limited, cancel := context.WithTimeout(ctx, runTime)
			failed = f.callMachine(limited, m.ID, "", methodDirectories, nil, &listed)
			cancel()
		}
		if failed != nil {
			listed = []cloudhsm.HsmDirectory{{Problem: failed.Error()}}
		}
		for _, d := range listed {
			d.Machine = m.Label
			all = append(all, d)
		}
	}
	return all, ctx.Err()
}

// AuditLog implements operator.HSMs.
func (f *Fleet) AuditLog(ctx context.Context, hsmID string, from uint64) (page hsmproto.AuditLogReply, err error) {
	err = f.call(ctx, hsmID, methodAuditLog, from, &page)
	return page, err
}

// AcceptLoss implements operator.HSMs.
func (f *Fleet) AcceptLoss(hsmID string) error {
	ctx, cancel := context.WithTimeout(context.Background(), runTime)
	defer cancel()
	return f.call(ctx, hsmID, methodAcceptLoss, nil, nil)
}
