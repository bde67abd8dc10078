// Package installation opens the data of an installation: its database and its root key. They are either in the data directory of
// `keyward up` (directory.go) or in the database that the nodes of `keyward serve` share (shared.go). Open decides which.
//
// The package also has the operations that need only this data, and therefore work without a running server: Recover, Reopen,
// RepairKeys, ChangeRecords, ChangeSeals and VerifyTrail.
package installation

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/operator"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/events"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// Defaults of the command line.
const (
	DefaultData    = "./keyward-data"
	DefaultListen  = "127.0.0.1:4766"
	DefaultRegion  = "us-east-1"
	DefaultAccount = "111122223333"
)

// Config names an installation and one of its seals.
type Config struct {
	Data     string // the data directory of `keyward up`; not used with Database
	Database string // the URL of the database of `keyward serve`
	SealConfig
	Log  *slog.Logger
	User HostUser // optional
	// Progress is called before each slow step with a short description and the time that the step usually takes.
	Progress func(step string, usual time.Duration)

	earlier  *rootkey.Ring // of a backup; with it, the mode SealsOnly needs no seal
	pins     *device.PINs  // of a server; otherwise nil
	patience time.Duration // kmsseal.Config.Patience
}

// Mode selects how much of an installation Open opens.
type Mode int

const (
	// Start opens the database and the root key for a server. It creates them on the first start.
	Start Mode = iota
	// Change opens the database and the root key of an existing installation. It returns ErrInUse while `keyward up` runs.
	Change
	// Read opens only the database, read-only. The installation may be running.
	Read
	// SealsOnly opens only the root key and its seals. The installation may be running.
	SealsOnly
)

// Options are the options of Open. Only servers set more than Mode.
type Options struct {
	Mode Mode
	// Home is the account and the Region for a first start. Empty parts get defaults.
	Home arn.Scope
	// FirstSeal, if set, seals a new root key in place of Config.SealConfig, which must include it.
	FirstSeal SealConfig
	// Mistake, if set, is an error in the settings that prevents the creation of an installation.
	Mistake error
	// Events configures the writing of events.
	Events events.RecorderOptions
	// RequireProofs refuses a root key that demands no proofs of records.
	RequireProofs bool

	// Listen is the address of a node's endpoint, which must not be the KMS of its own seal.
	Listen string
	// OutageDir is where a node keeps events while the database does not take them. It may be empty.
	OutageDir string
	// NoInit makes a node return ErrNeverServed for an empty database, which it leaves unchanged.
	NoInit bool

	// OwnDatabase is the URL of a PostgreSQL database that belongs to the data directory. The first start stores it there.
	OwnDatabase string
	// Temporary accepts any seal, and omits the reserve for a full disk, which a killed process would leave behind.
	Temporary bool
	// AcceptLoss names lost changes of an SQLite database, in the form of sqlite.Loss.String. Open continues without them.
	AcceptLoss string
	// Changed is sqlstore.Config.Changed for the database of a data directory.
	Changed func(kind, ref string)
	// Lost is postgres.Options.Lost for the database of a data directory.
	Lost func(error)

	useReserve bool // the mode Change may use the space of reserveFile
}

// Installation is the open data of an installation.
type Installation struct {
	DB    *sqlstore.DB   // nil with SealsOnly
	Root  *rootkey.Ring  // nil with Read
	Seals *rootkey.Seals // only with SealsOnly
	// Home is the first account, whose principals run the installation, and the Region of the first start. After Start it has assumed
	// values, until the server has stored or read the real ones.
	Home arn.Scope

	Dir  Dir            // empty for a shared database
	Node *postgres.Node // nil for a data directory
	// Advice checks the settings of the database's server. It is nil for SQLite.
	Advice func(context.Context) ([]postgres.Advice, error)
	// TryLogin tries a new connection to the database's server. It is nil for SQLite.
	TryLogin  func(context.Context) error
	LastLogin atomic.Pointer[postgres.Login] // of the last TryLogin that succeeded

	config  Config
	options Options
	trying  chan struct{} // has an element while TryStart uses the seal
	place   place
	sealed  []byte // Seals as they are stored
	closers []func() error
}

// place is where the data of an installation is.
type place interface {
	// start, change and read implement the modes of Open.
	start(context.Context, *Installation) error
	change(context.Context, *Installation) error
	read(context.Context) (*sqlstore.DB, error)

	// sealer returns the configured seal.
	sealer(context.Context) (rootkey.Sealer, error)
	// unseal opens the root key of a database that read has returned.
	unseal(context.Context, *sqlstore.DB) (*rootkey.Ring, error)
	// readSeals returns the sealed root key.
	readSeals(context.Context) ([]byte, error)
	// replaceSeals stores the sealed root key. It returns fault.ErrConflict if the stored one is no longer old.
	replaceSeals(ctx context.Context, old, changed []byte) error
}

func (c Config) place(o Options) place {
	if c.Database != "" {
		return shared{c, o}
	}
	return directory{c, o, Dir(c.Data)}
}

// Open opens an installation. The caller must close it.
func Open(ctx context.Context, c Config, o Options) (_ *Installation, err error) {
	if o.Mode == Start {
		c.pins = new(device.PINs)
	}
	i := &Installation{config: c, options: o, trying: make(chan struct{}, 1), place: c.place(o)}
	switch o.Mode {
	case Start:
		err = i.place.start(ctx, i)
	case Change:
		err = i.place.change(ctx, i)
	case Read:
		i.DB, err = i.place.read(ctx)
		if err == nil {
			i.onClose(i.DB.Close)
		}
	case SealsOnly:
		err = i.openSeals(ctx)
	}
	if err == nil && (o.Mode == Start || o.Mode == Change) {
		err = i.useRootKey(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

// OpenCopy opens the SQLite database that was extracted from a backup into dir, and updates its schema. The directory needs no root key.
func OpenCopy(ctx context.Context, dir Dir, root *rootkey.Ring) (*Installation, error) {
	db, err := sqlite.Open(ctx, dir.Path(SQLiteFile), sqlite.Options{})
	if err != nil {
		return nil, err
	}
	i := &Installation{DB: db.DB, Root: root, Dir: dir}
	i.onClose(db.Close)
	i.Home, err = i.storedHome(ctx)
	if !plausibleHome(i.Home) { // corrupted settings must not prevent a restore
		i.Home = Options{}.assumeHome("")
	}
	if err == nil || errors.Is(err, fault.ErrNotFound) {
		err = i.useRootKey(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, i.Close())
	}
	return i, nil
}

func (i *Installation) onClose(f func() error) { i.closers = append(i.closers, f) }

// Close closes the database, and then unlocks the data directory.
func (i *Installation) Close() (err error) {
	for _, f := range slices.Backward(i.closers) {
		err = errors.Join(err, f())
	}
	i.closers = nil
	return err
}

// assumeHome fills in the parts of Options.Home that are empty. lastRegion is the Region of the last start, if it is known.
func (o Options) assumeHome(lastRegion string) arn.Scope {
	return arn.Scope{Account: cmp.Or(o.Home.Account, DefaultAccount), Region: cmp.Or(o.Home.Region, lastRegion, DefaultRegion)}
}

// Event returns the event of something that happened outside of any API call.
func (i *Installation) Event(name string) *audit.Event {
	now := time.Now()
	return &audit.Event{
		ID:        audit.NewID(now, uuid.NewString()),
		Time:      now,
		Region:    i.Home.Region,
		Caller:    policy.Caller{Type: audit.ServiceCaller, Account: i.Home.Account},
		SourceIP:  "AWS Internal",
		UserAgent: "AWS Internal",
		Source:    operator.EventSource,
		Name:      name,

		Additional: i.config.User.members(),
	}
}

// PlatformSecret implements fleet.Config.PlatformSecret. A rotation of the root key does not change it.
func (i *Installation) PlatformSecret(name string) ([]byte, error) {
	return i.Root.Derive("hsm platform " + name).Expose(), nil
}
