package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/nodes/follow"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

// NodeConfig configures Serve.
type NodeConfig struct {
	Common
	// Database is the URL of the PostgreSQL database that all nodes share.
	Database string
	// Trail is the folder for the audit trail's files. If it is empty, this node delivers none.
	Trail string
	// HSMs is the folder for HSMs on this machine. If it is empty, this node uses only those of others.
	HSMs string
	// HSMAddress is this machine's address for the other machines. If it is empty, it is that of the connection to the database.
	HSMAddress string
	// HSMZone is the last letter of the machine's Availability Zone. If it is empty, the first start chooses the one with the fewest machines.
	HSMZone string
	// Executable is the command, with its leading arguments, that runs one HSM.
	Executable []string
	// Drain is how long the node serves requests after ctx has ended. Load balancers need this time to notice that it is not ready.
	Drain time.Duration
}

// node is what `keyward serve` runs: one of many nodes with the same database. It needs no folder.
type node struct {
	*core
	config   NodeConfig
	database *postgres.Node
	follower *follow.Follower
	fleet    *hosts.Fleet // runs the HSMs of all nodes
	host     string       // ID of this machine, if it runs HSMs
	leased   lease.Work   // see core.alone
	// endWork ends the work of this node and gives its leases back.
	endWork func()
}

// ErrNoSeal is returned if nothing unlocks the root key.
var ErrNoSeal = errors.New("nothing unlocks the root key: --seal-key FILE, --seal-passphrase-file FILE or --seal aws-kms:ARN is missing")

// Serve runs a node until ctx ends, then finishes the requests in progress. It calls ready once the endpoint is open.
func Serve(ctx context.Context, c NodeConfig, ready func(Endpoint)) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	if err := hardening.Process(); err != nil {
		return fmt.Errorf("hardening the process: %w", err)
	}
	defer c.Progress("", 0)
	c.Progress("opening the database", 0)
	n, err := openNode(ctx, c)
	if err != nil {
		return err
	}
	defer func() {
		c.Progress("stopping", 0)
		err = errors.Join(err, n.close())
	}()
	if err := n.listen(ctx); err != nil {
		return err
	}
	if err := (knownSecrets{n.core}).warn(ctx); err != nil {
		return err
	}
	n.joining.Store(true)
	n.awaitHSMs(ctx)
	n.joining.Store(false)
	c.Progress("", 0)
	ready(n.endpoint)
	select {
	case <-ctx.Done():
		return n.drain()
	case err := <-n.failed:
		return err
	}
}

func (c *NodeConfig) validate() error {
	if err := c.Common.validate(); err != nil {
		return err
	}
	if err := postgres.CheckURL(c.Database); err != nil {
		return err
	}
	if c.TrailDays > 0 && c.Trail == "" {
		return errors.New("--trail-days needs --trail DIR: without it, this node delivers no files")
	}
	if c.TLSCert == "" && !loopback(c.Listen) {
		return fmt.Errorf("%s is not a loopback address, so requests need TLS: add --tls-cert and --tls-key", c.Listen)
	}
	if c.HSMs == "" && (c.HSMAddress != "" || c.HSMZone != "") {
		return errors.New("--hsm-address and --hsm-zone are for HSMs on this machine: add --hsms DIR")
	}
	if _, err := netip.ParseAddr(c.HSMAddress); c.HSMAddress != "" && err != nil {
		return fmt.Errorf("--hsm-address is %q: give the machine's IP address", c.HSMAddress)
	}
	if c.HSMZone != "" && (len(c.HSMZone) != 1 || !strings.Contains("abc", c.HSMZone)) {
		return fmt.Errorf("--hsm-zone is %q: each Region has the Availability Zones a, b and c", c.HSMZone)
	}
	return c.requireSeal()
}

// requireSeal returns ErrNoSeal if nothing unlocks the root key. There is no folder with a key file.
func (c *NodeConfig) requireSeal() error {
	if !c.namesSeal() {
		return ErrNoSeal
	}
	return nil
}

// NeedsNewSeal reports whether a database has no root key yet. Any other database can only be used with the seal that it has. The error is
// ErrUsedByUp if the root key is in a folder.
func NeedsNewSeal(ctx context.Context, database string) (bool, error) {
	err := readDatabase(ctx, database, func(db *sqlstore.DB) error {
		if err := requireUser(ctx, db, usedByServe); err != nil {
			return err
		}
		_, err := db.Setting(ctx, rootKeySetting)
		return err
	})
	if errors.Is(err, sqlstore.ErrEmpty) || errors.Is(err, fault.ErrNotFound) {
		return true, nil
	}
	return false, err
}

// ErrNeverServed is returned by RecoverNodes for a database that no node has used.
var ErrNeverServed = errors.New("no node has used the database yet")

// RecoverNodes returns a new access key of an account's root user in a database of `keyward serve`, whether or not nodes run. Only
// people who know the database's URL and the seal of the root key can use it.
func RecoverNodes(ctx context.Context, c NodeConfig, r RecoveryRequest) (_ Environment, err error) {
	if err := c.requireSeal(); err != nil {
		return Environment{}, err
	}
	n := &node{config: c}
	if n.core, err = newCore(&n.config.Common); err != nil {
		return Environment{}, err
	}
	defer func() { err = errors.Join(err, n.close()) }()
	if err := n.requireFirstStart(ctx); err != nil {
		return Environment{}, err
	}
	for _, part := range []func(context.Context) error{n.openDatabase, n.openRootKey, n.openAccounts, n.openHome} {
		if err := part(ctx); err != nil {
			return Environment{}, err
		}
	}
	k, err := n.recoverAccess(ctx, r)
	if err != nil {
		return Environment{}, err
	}
	k.log(c.Log)
	return Environment{AccessKeyID: k.AccessKeyID, SecretKey: k.Secret, Region: n.scope.Region}, nil
}

// requireFirstStart returns ErrNeverServed if the first start has not chosen the account and the Region yet. It chooses the Region last.
func (n *node) requireFirstStart(ctx context.Context) error {
	err := readDatabase(ctx, n.config.Database, func(db *sqlstore.DB) error {
		_, err := db.Setting(ctx, regionSetting)
		return err
	})
	if errors.Is(err, sqlstore.ErrEmpty) || errors.Is(err, fault.ErrNotFound) {
		return ErrNeverServed
	}
	return err
}

// openNode starts all services, but not the listener.
func openNode(ctx context.Context, c NodeConfig) (_ *node, err error) {
	n := &node{config: c}
	if n.core, err = newCore(&n.config.Common); err != nil {
		return nil, err
	}
	n.config.assumeHome("")
	n.leased = make(lease.Work)
	n.alone = func(name string, run func(context.Context)) { n.leased[name] = run }
	n.awaitClosed = n.awaitNodes
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	for _, part := range []func(context.Context) error{
		n.openDatabase, n.openRootKey, n.requireOpen, n.openClock, n.openFiles, n.openAccounts, n.openHome, n.openHardware, n.openKeyStores,
		n.openKeys, n.openFollower, n.openHandler, n.checkSettings,
	} {
		if err := part(ctx); err != nil {
			return nil, err
		}
	}
	n.metrics.addFreshness(n.follower)
	n.metrics.registry.MustRegister(machineMetrics{n.fleet})
	if c.Trail != "" {
		n.metrics.addTrail(n.trail)
	}
	n.startWork()
	return n, nil
}

// startWork does the work of core.alone whenever this node has its lease.
func (n *node) startWork() {
	ctx, cancel := context.WithCancel(context.Background())
	for name, run := range n.leased {
		n.leased[name] = n.metrics.observeWork(name, run)
	}
	var running sync.WaitGroup
	running.Go(func() { lease.Run(ctx, n.database.Leases(), n.config.Log, n.leased) })
	n.endWork = func() {
		cancel()
		running.Wait()
	}
	n.onClose(func() error { n.endWork(); return nil })
}

func (n *node) openDatabase(ctx context.Context) error {
	err := readDatabase(ctx, n.config.Database, func(db *sqlstore.DB) error { return requireUser(ctx, db, usedByServe) })
	if err != nil && !errors.Is(err, sqlstore.ErrEmpty) {
		return err
	}
	db, err := postgres.Join(ctx, n.config.Database, postgres.NodeOptions{
		Events: n.recording(), Log: n.config.Log,
	})
	if err != nil {
		return err
	}
	n.database, n.db, n.advice = db, db.DB, db.Advice
	n.tidying = append(n.tidying, db.Tidy)
	n.onClose(db.Close)
	return nil
}

// rootKeySetting has the root key, sealed.
const rootKeySetting = "root key"

// openRootKey opens the root key in the database. The first node creates it, and claims the database only if its seal can be used.
func (n *node) openRootKey(ctx context.Context) error {
	sealer, err := n.config.sealer(ctx)
	if err != nil {
		return err
	}
	sealed, err := n.db.Setting(ctx, rootKeySetting)
	isNew := errors.Is(err, fault.ErrNotFound)
	if isNew {
		sealed, err = rootkey.Generate(sealer)
	}
	if err == nil {
		err = claimDatabase(ctx, n.db, usedByServe)
	}
	if isNew && err == nil {
		sealed, err = n.db.InitSetting(ctx, rootKeySetting, sealed)
	}
	if err == nil {
		n.root, err = n.common.unseal(sealed, sealer)
	}
	return err
}

// readNodesRoot opens the root key without creating one.
func readNodesRoot(ctx context.Context, db *sqlstore.DB, c NodeConfig) (rootkey.Key, error) {
	sealer, err := c.sealer(ctx)
	if err != nil {
		return nil, err
	}
	sealed, err := db.Setting(ctx, rootKeySetting)
	if err != nil {
		return nil, fmt.Errorf("reading the root key: %w", err)
	}
	return rootkey.Unseal(sealed, sealer)
}

func (n *node) openFiles(ctx context.Context) error {
	return n.openTrail(ctx, n.config.Trail, true)
}

// openAccounts opens accounts and permissions. The first start creates an administrator without an access key, which a
// node would have to log: RecoverNodes returns the first one.
func (n *node) openAccounts(ctx context.Context) error {
	n.openIdentity()
	account, err := n.db.InitSetting(ctx, firstAccountSetting, []byte(n.config.Account))
	if err != nil {
		return err
	}
	n.firstAccount = string(account)
	return n.identity.CreateFirstAccount(ctx, n.firstAccount)
}

// listen opens the endpoint.
func (n *node) listen(ctx context.Context) error {
	l, err := n.openPort(ctx)
	if err != nil {
		return err
	}
	n.serveOn(l)
	return nil
}
