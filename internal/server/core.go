package server

import (
	"context"
	"log/slog"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/api/traffic"
	"keyward/internal/api/wire"
	"keyward/internal/api/wire/httpserver"
	"keyward/internal/base/arn"
	"keyward/internal/base/clock"
	"keyward/internal/base/delay"
	"keyward/internal/base/loglimit"
	"keyward/internal/console"
	"keyward/internal/endpointcert"
	"keyward/internal/installation"
	"keyward/internal/installation/door"
	"keyward/internal/installation/horizon"
	"keyward/internal/installation/losses"
	"keyward/internal/installation/selfcheck"
	"keyward/internal/nodes/preload"
	"keyward/internal/operator"
	"keyward/internal/server/emulator"
	"keyward/internal/server/metrics"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/services/iamtoolbox"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oauth"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/sts"
	"keyward/internal/services/keystore"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/material"
	"keyward/internal/services/network"
	"keyward/internal/services/organizations"
	"keyward/internal/services/tagging"
	"keyward/internal/storage/events"
)

// core has the services behind an endpoint. `keyward up` and `keyward serve` give it their data and HSMs. Its parts are
// closed in the reverse order of their opening.
type core struct {
	common  *Common
	kind    kind
	quotas  quotas
	closers []func() error
	failed  chan error // see fail
	// tidying has the functions that delete old records. They run every minute.
	tidying []func(context.Context) error

	data         *installation.Installation
	hsms         hsms
	clock        *clock.Clock
	horizon      *horizon.Keeper
	disks        operator.Disks
	dirs         []installation.Dir // whose disks this process watches
	outageDir    string             // one of dirs, or empty
	rootKey      *installation.RootKeeper
	replacer     *replacer
	selfCheck    *selfcheck.Checker
	badRecords   *selfcheck.BadRecords
	trail        *cloudtrail.Service
	identity     *identity.Service
	tokens       *oidc.Verifier
	refusals     *iamtoolbox.Service
	network      *network.Service
	clusters     *cloudhsm.Service
	stores       *keystore.Manager
	sharedStores *keystore.Shared // nil if only this process manages key stores
	keys         *kms.Service
	defaultStore *material.DefaultStore
	enclaves     *installation.EnclaveRoots
	operators    *operator.Groups
	handler      *wire.Handler
	emulator     *emulator.Proxy // nil without Common.Forward
	traffic      traffic.Counter
	server       *httpserver.Server // nil before the endpoint is open
	metrics      *metrics.Metrics
	machines     operator.Machines // nil if the HSMs run on this machine
	graces       operator.Graces   // nil unless the installation has nodes
	host         string            // ID of this machine, if it is one of machines
	draining     atomic.Bool       // the process is about to end, and still serves requests
	joining      atomic.Bool       // the machine's HSMs are not in step with their clusters yet
	unseeded     atomic.Bool       // the start has not applied its seed file yet
	provisioning atomic.Bool       // startup may still be creating the example key store
	readyLog     *slog.Logger      // for failures of readiness checks
	writes       eventWrites
	changes      *console.Changes
	forTests     bool        // the installation has the mark of package testmark
	caches       wire.Caches // nil if only this process changes the database

	loader *preload.Loader // nil without a grace for outages of the database

	hostReadiness *hosts.Readiness // nil unless host is set

	stopping atomic.Bool // the endpoint is closed, and only requests in progress are served

	calls *door.Door // lets API calls in
	work  *door.Door // lets background work in that changes data

	files operator.Files

	exposure        *installation.ExposureTracker
	exposureScanner installation.ExposureScanner

	endpoint   Endpoint
	servedFile string             // the path of installation.ServedFile or NodeServedFile; may be empty
	acme       *endpointcert.ACME // replaces Common.tlsFiles; nil unless the operator uses ACME
	address    netip.AddrPort     // of the endpoint's listener
	dial       string             // the address at which this process reaches its endpoint
	secure     bool               // the endpoint needs TLS

	selfSigned atomic.Pointer[endpointcert.SelfSigned] // nil without --tls-self-signed
}

// kind is the difference between `keyward up` (standalone) and `keyward serve` (node), for the parts that they share.
type kind interface {
	// alone runs work that only one process may do, until the installation closes. Each kind of work has a name.
	alone(name string, run func(context.Context))
	orderAlone(ctx context.Context, order func(context.Context) error) error
	requireNoSilentNode(ctx context.Context, outcome string) error
	// awaitClosed waits until no process of the installation serves calls. closing is the value of installation.ClosedSetting.
	awaitClosed(ctx context.Context, closing string) error
	awaitJournal(context.Context) error
	abandonedJournals(context.Context) ([]string, error)
}

// hsms runs the HSMs of an installation.
type hsms interface {
	cloudhsm.Fleet
	operator.HSMs
}

func newCore(c *Common, k kind) (*core, error) {
	limited, err := c.quotas()
	if err != nil {
		return nil, err
	}
	i := &core{common: c, kind: k, quotas: limited, metrics: metrics.New(), secure: c.tls(), failed: make(chan error, 1)}
	i.calls, i.work = door.New(), door.New()
	i.readyLog = loglimit.New(c.Log)
	i.changes = console.NewChanges(func() time.Time { return i.clock.Now() }) // the clock opens later
	return i, nil
}

// openData opens the database and the root key. The caller sets the parts of c and o that only its command has.
func (i *core) openData(ctx context.Context, c installation.Config, o installation.Options) (err error) {
	c.SealConfig, c.Log, c.Progress = i.common.SealConfig, i.common.Log, i.common.Progress
	o.Mode, o.RequireProofs = installation.Start, i.common.RequireProofs
	o.FirstSeal = i.common.FirstSeal
	o.Mistake = i.common.Mistake
	o.Home = arn.Scope{Account: i.common.Account, Region: i.common.Region}
	o.Events = events.RecorderOptions{Relaxed: i.common.RelaxedAudit, Written: i.observeWrite}
	if i.data, err = installation.Open(ctx, c, o); err != nil {
		return err
	}
	i.onClose(i.data.Close)
	if err := i.settleKind(ctx); err != nil {
		return err
	}
	i.data.LogInUse(ctx)
	i.badRecords = selfcheck.WatchRecords(i.data, i.common.Log, i.calls.IsClosed)
	i.badRecords.ResetSettings(ctx)
	i.kind.alone("records", i.badRecords.Search)
	i.metrics.AddBadRecords(i.badRecords.Count)
	return nil
}

// background runs work until the installation closes.
func (i *core) background(run func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var done sync.WaitGroup
	done.Go(func() { run(ctx) })
	i.onClose(func() error {
		cancel()
		done.Wait()
		return nil
	})
}

// every calls run in the background, after each pause of the given length.
func (i *core) every(pause time.Duration, run func(context.Context)) {
	i.background(func(ctx context.Context) {
		for delay.Sleep(ctx, pause) {
			run(ctx)
		}
	})
}

// fail stops the installation with err. It does not block: only the first error is returned.
func (i *core) fail(err error) {
	select {
	case i.failed <- err:
	default:
	}
}

// openIdentity opens accounts and permissions.
func (i *core) openIdentity() {
	// Signatures are checked against the machine's clock: clients do not know how far the installation's clock was moved.
	i.identity = identity.New(identity.Config{
		Store: i.data.DB.Identity(), Sealer: i.data.Root, Now: time.Now, TakesGuessable: i.common.Dev, AbsentAccounts: i.common.Dev, Log: i.common.Log,
		FirstAccount:   func() string { return i.data.Home.Account },
		DevAccessKeyID: i.common.DevAccessKeyID,
		FromWebsite:    i.fromWebsite,

		GuardrailTest: policy.GuardrailTest{Enabled: i.common.Dev, SetupAgent: "app/" + access.SetupAppID},
	})
	i.background(i.work.WhileOpen(func(ctx context.Context) {
		i.identity.Run(ctx, func(err error) { i.common.Log.Error("storing the last uses of access keys failed", "error", err) })
	}))
	i.openIssuers()
	i.refusals = iamtoolbox.New(iamtoolbox.Config{Store: i.data.DB.Refusals(), Now: i.clock.Now})
	i.background(i.work.WhileOpen(func(ctx context.Context) {
		i.refusals.Run(ctx, func(err error) { i.common.Log.Error("storing explanations of refusals failed", "error", err) })
	}))
	i.tidying = append(i.tidying, i.identity.Purge, i.refusals.Purge)
}

// openFleet runs HSMs on this machine. The caller sets the parts of c that only its command has.
func (i *core) openFleet(c fleet.Config) (*fleet.Fleet, error) {
	c.Settings, c.Backups, c.PlatformSecret = i.data.DB, i.data.DB.CloudHSM(), i.data.PlatformSecret
	c.Closed, c.Now, c.Log = i.isClosed, i.clock.Now, i.common.Log
	c.Home = i.data.Home
	processes, err := fleet.New(c)
	if err == nil {
		i.onClose(processes.Close)
	}
	return processes, err
}

// openClusters opens the API of clusters, whose HSMs are in i.hsms.
func (i *core) openClusters(authority *cloudhsm.Authority) {
	i.clusters = cloudhsm.New(cloudhsm.Config{
		Store: i.data.DB.CloudHSM(), Network: i.network, Fleet: i.hsms, Authority: authority,
		Quotas: i.quotas.hsms, PrincipalID: i.identity.UniqueID, Now: i.clock.Now, Horizon: i.horizon.Time, WaitFrom: i.horizon.WaitFrom, Log: i.common.Log,
	})
	i.clock.OnMove(i.clusters.Wake)
	i.kind.alone("clusters", i.clusters.Run)
}

func (i *core) openKeyStores(ctx context.Context) error {
	i.stores = keystore.New(keystore.Config{
		Store: i.data.DB.KeyStores(), Sealer: i.data.Root,
		Clusters: keystore.ClustersOf(i.clusters), Network: keystore.NetworkOf(i.clusters, i.network),
		Supervisor: i.hsms.Addresses().SupervisorAt, ClientCertificate: i.hsms.Addresses().ClientCertificate,
		Dial: i.hsms.Addresses().DialIn,
		// The console shows these although no record has changed.
		Refused: func() { i.changes.Note(console.HSMs) }, KeysChanged: func() { i.changes.Note(console.Keys) },
		Now: i.clock.Now, Log: i.common.Log,
		OperationsPerSecond: i.quotas.storeRate, MaxStores: i.quotas.stores, Shared: i.sharedStores,
		Proxies: i.common.proxies, Observer: i.metrics.AddProxies(),
	})
	i.onClose(func() error { i.stores.Close(); return nil })
	return i.stores.Start(ctx)
}

// keysRestored makes the key store on a cluster notice restored keys: in this process before it returns, and in other nodes a moment later.
func (i *core) keysRestored(ctx context.Context, clusterID string) error {
	if err := i.stores.TakeInventoryOf(ctx, clusterID); err != nil {
		return err
	}
	i.changes.Note(console.Keys)
	return i.data.DB.PutSetting(ctx, installation.RestoredKeysSetting, []byte(clusterID))
}

func (i *core) openKeys(context.Context) error {
	i.quotas.requests.ExemptSetup(i.data.Home.Account)
	i.defaultStore = material.NewDefaultStore(i.data.Root)
	i.enclaves = i.data.EnclaveRoots(i.common.Dev)
	i.keys = kms.New(kms.Config{
		Store: i.data.DB.KMS(), Root: i.data.Root, Directory: i.identity, Default: i.defaultStore, Stores: i.stores, EnclaveRoots: i.enclaves.Trusted,
		Now: i.clock.Now, Horizon: i.horizon.Time, WaitFrom: i.horizon.WaitFrom, Log: i.common.Log, Settle: i.common.SettleTime,
		Limits: i.quotas.limits, Requests: i.quotas.requests, AbsentAccounts: i.common.Dev, LocalStackTags: i.common.Dev,
	})
	i.clock.OnMove(i.keys.Life.Wake)
	i.kind.alone("keys", i.work.WhileOpen(i.keys.Life.Run))
	i.kind.alone("tidy", i.tidy)
	i.kind.alone("purge", i.data.KeepPurging)
	return nil
}

// keepRootKey starts rotations of the root key. dir is for installation.KnownSealsFile.
func (i *core) keepRootKey(ctx context.Context, dir installation.Dir) (err error) {
	if i.rootKey, err = i.data.OpenRootKeeper(ctx, dir); err != nil {
		return err
	}
	i.kind.alone("root", i.work.WhileOpen(i.rootKey.Run))
	return nil
}

// tidyInterval is the time between two runs of all tidying.
const tidyInterval = time.Minute

func (i *core) tidy(ctx context.Context) {
	for {
		for _, run := range i.tidying {
			if err := run(ctx); err != nil && ctx.Err() == nil {
				i.common.Log.Error("deleting old records failed", "error", err)
			}
		}
		if !delay.Sleep(ctx, tidyInterval) {
			return
		}
	}
}

// services returns the APIs of the endpoint.
func (i *core) services() []operation.Service {
	people := sts.NewSignIn(i.identity, i.tokens, i.data.Home.Account)
	kmsAPI := i.keys.API()
	kmsAPI.Rows = append(kmsAPI.Rows, kms.OnNoKey(i.stores.Rows())...)
	all := []operation.Service{
		kmsAPI, i.clusters.API(), iam.API(i.identity), sts.API(i.identity, i.tokens), i.refusals.API(), i.network.API(), i.trail.API(),
		i.tagging().API(), i.organizations().API(), oauth.API(i.identity, people, i.data.Root), i.operator(people),
	}
	i.operators.Trail.Services = all
	return all
}

func (i *core) organizations() *organizations.Service {
	return organizations.New(i.identity, i.data.Home.Account, i.clock.Now)
}

func (i *core) tagging() *tagging.Service {
	return tagging.New(tagging.Resources{Keys: i.keys, Clusters: i.clusters})
}

func (i *core) operator(people *sts.SignIn) operation.Service {
	secrets, backups := knownSecrets{i}, i.data.Backups()
	i.operators = &operator.Groups{
		Common: operator.Common{
			FirstAccount: i.data.Home.Account, Keys: i.keys, Graces: i.graces, Log: i.common.Log, Version: i.common.Version,
			Clock:     &horizon.RehearsalClock{Clock: i.clock, Horizon: i.horizon, Allowed: i.common.Dev},
			Temporary: i.common.isDevCommand(),
		},
		Keys: operator.KeyService{
			Identity: i.identity, Clusters: i.clusters, Stores: i.stores, HSMs: i.hsms, Trail: i.trail, Horizon: i.horizon,
			Secrets: secrets, Enclaves: i.enclaves, Backups: backups, Database: installation.DatabaseFiles{DB: i.data.DB},
			OpenReturn: i.data.OpenReturn, OpenReset: i.data.OpenReset,
		},
		HSMs: operator.HSMService{Records: i.data.DB, Clusters: i.clusters, Stores: i.stores, HSMs: i.hsms, Machines: i.machines, Restored: i.keysRestored},
		People: operator.PeopleService{
			FirstRegion: i.data.Home.Region, Identity: i.identity, SignIn: people, Refusals: i.refusals, Secrets: secrets,
			OpenSealProof: i.data.OpenSealProof, ReopenAccount: i.organizations().Reopen,
		},
		Trail: operator.TrailService{
			Trail: i.trail, SelfChecks: i.selfCheck, LastRestore: i.data.DescribeRestore, Identity: i.identity,
			Serving: func() bool { return !i.stopping.Load() && !i.calls.IsClosed() },
		},
		Installation: operator.InstallationService{
			Identity: i.identity, Clusters: i.clusters, Trail: i.trail, Horizon: i.horizon,
			Backups: backups, Closing: closing{i}, RootKey: i.rootKey, Replacer: i.replacer,
			Settings: i.common.Settings, Exposure: i.exposure,
		},
		Doctor: operator.DoctorService{
			Exposure: i.exposure, Scopes: i.data.DB,
			Secrets: secrets, Disks: i.disks, SelfChecks: i.selfCheck, LostChanges: losses.Reports{Data: i.data}, Files: i.files,
			HardwareRisk: i.data.HardwareRisk, ProxyWarnings: i.proxyWarnings, OwnEndings: i.ownEndings,
			Within: func(c *operation.Call) aws.HTTPClient { return i.handler.Within(c) }, // the handler is made from this service
		},
	}
	return operator.API(i.operators)
}

func (i *core) openHandler(context.Context) (err error) {
	i.metrics.AddServices(metrics.Services{
		DB: i.data.DB, Stores: i.stores, Clusters: i.clusters, Keys: i.keys, Backups: i.data.Backups(), Secrets: knownSecrets{i}, Lost: losses.Reports{Data: i.data},
		Clock: i.clock, Outvoted: i.horizon.Outvoted, Closed: i.calls.IsClosed, Log: loglimit.New(i.common.Log),
	})
	i.metrics.AddAccounts(&i.traffic)
	i.handler, err = wire.New(wire.Config{
		Services:      i.services(),
		Authenticator: i.identity,
		Dev:           i.common.Dev,
		Finished:      i.openEmulator(),
		Recorder:      i.data.DB,
		Now:           i.clock.Now,
		Log:           i.common.Log,
		Region:        i.data.Home.Region,
		Observe:       i.metrics.ObserveCall,
		Caches:        i.caches,
		Reasons:       i.refusals,
		Door:          i.calls,
		Behind:        i.trail.Behind,
		Overloaded:    i.metrics.ObserveOverload,
		Traffic:       &i.traffic,
		Explain:       setFailureCause,
		Failed:        i.metrics.AddUnusableKeys(i.identity.Accounts),
	})
	if err == nil {
		i.metrics.AddEndings(i.operators.Doctor.AllEndings, loglimit.New(i.common.Log))
		i.background(i.work.WhileOpen(i.handler.SummarizeFloods))
	}
	return err
}
