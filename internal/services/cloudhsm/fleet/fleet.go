// Package fleet runs the HSMs of an installation as local processes. It starts and restarts them, monitors each over a
// management connection, and forwards requests of the control plane. Package cloudhsm decides which HSMs exist and
// which cluster they belong to.
//
// An HSM's directory is DIR/hsms/<hsm id>. The HSM itself seals its contents. If the directory of an existing HSM is lost, it
// is never created again. When an HSM is replaced or deleted, its directory moves to DIR/hsms/retired until its keys and its
// audit log are safe (sweep.go).
//
// HSM processes exit at the end of their standard input, so they do not outlive this process for long.
package fleet

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Config configures a Fleet. Fields without a default must be set.
type Config struct {
	// Dir is the installation's data directory.
	Dir string
	// Executable is the command that runs one HSM: the program, its subcommand and its flags.
	Executable []string
	// Authority issues the certificates of HSMs and the control plane.
	Authority *cloudhsm.Authority
	// PlatformSecret returns 32 bytes that are part of a key. For an HSM's id, it is the key that seals the HSM's
	// directory; for "backups", the key that seals backups. The fleet wipes the result.
	PlatformSecret func(name string) ([]byte, error)
	// Settings stores the progress of the HSMs' data, and their share of the key for backups.
	Settings cloudhsm.Settings
	// Backups stores the backups of clusters.
	Backups cloudhsm.Store
	// Home is the account and Region that gets the audit logs of former HSMs whose cluster is unknown.
	Home arn.Scope
	// SingleAddress makes all HSMs share 127.0.0.1, with ports of their own.
	SingleAddress bool
	// Host is this machine's address, at which other machines reach the HSMs. It is empty if there are no other machines.
	Host string
	// Ledger is the name of the setting with the progress of the HSMs' data. The default is ProgressSetting.
	Ledger string
	// Closed reports whether the installation is closed. Without it, the installation is always open.
	Closed func(context.Context) (bool, error)
	// Now is the service's clock. The default is time.Now.
	Now func() time.Time
	Log *slog.Logger
}

// Fleet implements cloudhsm.Fleet.
type Fleet struct {
	config       Config
	provider     *x509.Certificate
	controlPlane tls.Certificate // its key and peerKey are never stored, see hsmproto.BootConfig
	peerKey      secret.Bytes
	changed      chan struct{} // capacity 1
	began        time.Time
	ledger       *ledger
	addresses    *addressbook.Book
	inspecting   sync.Mutex // held while an inspection runs
	retiring     sync.Mutex // held while entries of retiredDir are created or finished
	former       atomic.Pointer[map[string]cloudhsm.HsmDirectory]
	work         sync.WaitGroup
	ctx          context.Context
	cancel       context.CancelFunc

	readingClosed sync.Mutex  // held while closed is updated
	closed        atomic.Bool // the last result of Config.Closed

	mu     sync.Mutex // guards the fields below
	units  map[string]*unit
	locks  map[string]*sync.Mutex  // by HSM id; locked while the HSM is created, started or removed
	halted map[string]bool         // nodes that must never run again
	read   map[string]bool         // HSMs whose directories the sweeper has deposited since they last ran
	failed map[string]failedStarts // by HSM id
}

// Errors of register.
var (
	errClosed = errors.New("fleet: closed")
	errHalted = errors.New("fleet: this incarnation of the HSM was halted for good")
)

// New creates a fleet without HSMs.
func New(c Config) (*Fleet, error) {
	if len(c.Executable) == 0 {
		return nil, errors.New("fleet: Config.Executable is not set")
	}
	f := &Fleet{
		config: c, began: time.Now(), changed: make(chan struct{}, 1),
		units: make(map[string]*unit), locks: make(map[string]*sync.Mutex), halted: make(map[string]bool), read: make(map[string]bool),
		failed: make(map[string]failedStarts),
	}
	var err error
	f.provider, err = x509.ParseCertificate(c.Authority.ProviderRoot())
	if err != nil {
		return nil, fmt.Errorf("reading the provider root: %w", err)
	}
	f.controlPlane, err = c.Authority.ControlPlane()
	if err != nil {
		return nil, err
	}
	f.peerKey, err = newPeerKey()
	if err != nil {
		return nil, fmt.Errorf("creating the HSMs' peer key: %w", err)
	}
	f.ctx, f.cancel = context.WithCancel(context.Background())
	if err := errors.Join(durable.Mkdir(f.parentFolder()), f.importShare()); err != nil {
		return nil, err
	}
	if err := f.clearScratch(); err != nil { // it would keep keys after their deletion
		c.Log.Warn("removing the copy of an interrupted inspection failed", "error", err)
	}
	if err := f.writeRoots(); err != nil { // a full disk must not keep the API from starting
		c.Log.Warn("writing the roots of the HSMs' hardware certificates failed", "error", err)
	}
	f.ledger, err = openLedger(f.ctx, c.Settings, cmp.Or(c.Ledger, ProgressSetting))
	if err != nil {
		return nil, err
	}
	earlier, err := addressbook.Read(f.addressesPath())
	if err != nil {
		c.Log.Warn("HSMs may get other ports than before", "error", err)
	}
	if c.Host != "" {
		f.addresses = addressbook.NewShared(f.addressesPath(), c.Host, earlier, f.HasFolder)
	} else {
		f.addresses = addressbook.New(f.addressesPath(), c.SingleAddress, earlier)
	}
	if err := f.addresses.Save(); err != nil { // keepRecords retries it
		c.Log.Warn("storing the addresses of HSMs failed", "error", err)
	}
	s := newSweeper(f)
	s.listRetired() // before HSMs start, it gives a directory to those whose retirement was interrupted
	f.work.Go(f.keepRecords)
	f.work.Go(f.keepReadOnly)
	f.work.Go(s.run)
	return f, nil
}

func newPeerKey() (secret.Bytes, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return secret.Bytes{}, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return secret.New(der), err
}

func (f *Fleet) addressesPath() string { return addressbook.PathIn(f.config.Dir) }

// Addresses returns the addresses on which the HSMs listen.
func (f *Fleet) Addresses() *addressbook.Book { return f.addresses }

// Close shuts down all HSMs in order, and kills an HSM that does not exit in time.
func (f *Fleet) Close() error {
	f.cancel()
	var ended sync.WaitGroup
	for _, u := range f.allUnits() {
		ended.Go(func() {
			if u.lastHealth().Live {
				u.checkHealth(context.Background()) // for its final progress
			}
			u.end(true)
		})
	}
	ended.Wait()
	f.work.Wait()
	return f.ledger.write(context.Background())
}

// lockHsm waits for other operations on an HSM and locks it. The caller must call the returned function.
func (f *Fleet) lockHsm(hsmID string) (done func()) {
	f.mu.Lock()
	turn := f.locks[hsmID]
	if turn == nil {
		turn = new(sync.Mutex)
		f.locks[hsmID] = turn
	}
	f.mu.Unlock()
	turn.Lock()
	return turn.Unlock
}

func (f *Fleet) unit(hsmID string) *unit {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.units[hsmID]
}

func (f *Fleet) allUnits() []*unit {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Values(f.units))
}

// register makes u the HSM's unit, unless it must not run. The caller then supervises it.
func (f *Fleet) register(u *unit) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.ctx.Err() != nil {
		return errClosed
	}
	if f.halted[u.spec.IncarnationID] {
		return errHalted
	}
	f.units[u.spec.HsmID] = u
	delete(f.read, u.spec.HsmID)
	return nil
}

// stopUnit ends an HSM's process and supervision. The unit stays registered until the process is dead, so that
// concurrent callers wait for that too.
func (f *Fleet) stopUnit(u *unit, gracefully bool) {
	if u == nil {
		return
	}
	u.end(gracefully)
	f.mu.Lock()
	defer f.mu.Unlock()
	if id := u.spec.HsmID; f.units[id] == u {
		delete(f.units, id)
	}
}

// Changed implements cloudhsm.Fleet.
func (f *Fleet) Changed() <-chan struct{} { return f.changed }

func (f *Fleet) signal() { delay.Wake(f.changed) }

// Admit implements cloudhsm.Fleet. Quotas limit the number of HSMs on this machine.
func (f *Fleet) Admit(string) error { return nil }

// HasRoom implements cloudhsm.Fleet. Without other machines, HSMs are not limited to a range of ports.
func (f *Fleet) HasRoom(string, []*cloudhsm.Cluster) bool { return true }

// Watching implements cloudhsm.Fleet.
func (f *Fleet) Watching() time.Time { return f.began }

// Make implements cloudhsm.Fleet.
func (f *Fleet) Make(ctx context.Context, spec cloudhsm.HsmSpec, create hsmproto.Create, backup *cloudhsm.Backup) (_ cloudhsm.Hardware, err error) {
	defer f.lockHsm(spec.HsmID)()
	defer func() { f.noteStart(ctx, spec.HsmID, err) }()
	f.stopUnit(f.unit(spec.HsmID), false)
	if err := f.retire(spec.HsmID); err != nil {
		return cloudhsm.Hardware{}, fmt.Errorf("retiring the directory of %s: %w", spec.HsmID, err)
	}
	if err := f.readClosed(ctx); err != nil {
		return cloudhsm.Hardware{}, err
	}
	from := origin{create: create}
	if create == hsmproto.CreateRestore {
		from.backup = filepath.Join(f.folder(spec.HsmID), "backup")
		defer os.Remove(from.backup) // if this process dies, the next attempt retires the directory
		if err := writeTo(from.backup, func(w io.Writer) error { return cloudhsm.ReadContents(ctx, f.config.Backups, backup, w) }); err != nil {
			return cloudhsm.Hardware{}, fmt.Errorf("reading the backup: %w", err)
		}
	}
	u := newUnit(f, spec)
	p, hardware, err := u.start(ctx, from)
	if err != nil {
		return cloudhsm.Hardware{}, err
	}
	u.health.Since = time.Now() // a slow start must not count as silence, or the HSM is fenced and made again for ever
	if err := f.register(u); err != nil {
		p.kill()
		return cloudhsm.Hardware{}, err
	}
	u.supervise(p)
	return hardware, nil
}

// writeTo creates a file with what write writes.
func writeTo(path string, write func(io.Writer) error) error {
	out, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	return errors.Join(write(out), out.Close())
}

// Run implements cloudhsm.Fleet.
func (f *Fleet) Run(spec cloudhsm.HsmSpec) {
	defer f.lockHsm(spec.HsmID)()
	if u := f.unit(spec.HsmID); u != nil {
		if u.spec == spec {
			return
		}
		f.stopUnit(u, false)
	}
	if u := newUnit(f, spec); f.register(u) == nil {
		u.supervise(nil)
	}
}

// Stop shuts an HSM down in order. The next Run starts it again.
func (f *Fleet) Stop(hsmID string) {
	defer f.lockHsm(hsmID)()
	f.stopUnit(f.unit(hsmID), true)
}

// Halt implements cloudhsm.Fleet. It does not use lockHsm, because other HSMs of the cluster wait for it. A later Run
// of this incarnation is refused.
func (f *Fleet) Halt(_ context.Context, hsmID, incarnation string) error {
	f.mu.Lock()
	f.halted[incarnation] = true
	u := f.units[hsmID]
	f.mu.Unlock()
	if u != nil && u.spec.IncarnationID == incarnation {
		f.flushAuditLog(u)
		f.stopUnit(u, false)
	}
	return nil
}

// Health implements cloudhsm.Fleet.
func (f *Fleet) Health(hsmID string) cloudhsm.Health {
	h := cloudhsm.Health{Problem: "it is not running"}
	if u := f.unit(hsmID); u != nil {
		if h = u.lastHealth(); h.Replaced || h.FolderGone {
			h.Reached = f.ledger.get(u.spec)
		}
	}
	if !h.Live {
		h.StartError = f.startError(hsmID)
	}
	read, _ := f.isRead(hsmID)
	h.Unread = !read && f.HasFolder(hsmID)
	return h
}

// errNotRunning is returned for requests to an HSM without a management connection.
var errNotRunning = errors.New("fleet: the HSM is not running")

// call sends a management request to an HSM.
func (f *Fleet) call(ctx context.Context, hsmID string, op hsmproto.Op, in, out any) error {
	u := f.unit(hsmID)
	if u == nil {
		return errNotRunning
	}
	return u.call(ctx, op, in, out)
}

// Certificates implements cloudhsm.Fleet.
func (f *Fleet) Certificates(ctx context.Context, hsmID string) (reply hsmproto.CertificatesReply, err error) {
	err = f.call(ctx, hsmID, hsmproto.OpCertificates, hsmproto.Empty{}, &reply)
	return reply, err
}

// Initialize implements cloudhsm.Fleet.
func (f *Fleet) Initialize(ctx context.Context, hsmID string, r hsmproto.InitializeRequest) error {
	return f.call(ctx, hsmID, hsmproto.OpInitialize, r, nil)
}

// SetMembers implements cloudhsm.Fleet.
func (f *Fleet) SetMembers(ctx context.Context, hsmID string, r hsmproto.SetMembersRequest) error {
	return f.callAndCheck(ctx, hsmID, hsmproto.OpSetMembers, r)
}

// TakeOver implements cloudhsm.Fleet.
func (f *Fleet) TakeOver(ctx context.Context, hsmID string, r hsmproto.TakeOverRequest) error {
	return f.callAndCheck(ctx, hsmID, hsmproto.OpTakeOver, r)
}

// callAndCheck sends a request and then updates the HSM's health, so that the new membership shows at once.
func (f *Fleet) callAndCheck(ctx context.Context, hsmID string, op hsmproto.Op, r hsmproto.SetMembersRequest) error {
	u := f.unit(hsmID)
	if u == nil {
		return errNotRunning
	}
	if err := u.setReadOnly(ctx); err != nil { // the installation may have closed while a new HSM started
		return err
	}
	if err := u.call(ctx, op, r, nil); err != nil {
		return err
	}
	u.checkHealth(ctx)
	return nil
}
