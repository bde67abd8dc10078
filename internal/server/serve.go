package server

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/hardening"
	"keyward/internal/installation"
	"keyward/internal/nodes/follow"
	"keyward/internal/nodes/lease"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/postgres"
)

// NodeConfig configures Serve.
type NodeConfig struct {
	Common
	// Database is the URL of the PostgreSQL database that all nodes share.
	Database string
	// NoInit makes the node wait while the database is empty.
	NoInit bool
	// HasServed makes Serve return installation.ErrNeverServed for an empty database, unless NoInit is set.
	HasServed bool
	// Trail is the directory for the audit trail's files. If it is empty, this node delivers none.
	Trail string
	// EndpointDir receives the node's local address and its certificates. It may be empty.
	EndpointDir string
	// HSMs is the directory for HSMs on this machine. If it is empty, this node uses only the HSMs of other machines.
	HSMs string
	// HSMAddress is this machine's address for the other machines. If it is empty, it is that of the connection to the database.
	HSMAddress string
	// HSMZone is the last letter of the machine's Availability Zone. If it is empty, the first start chooses the one with the fewest machines.
	// While such a machine has no HSM, it moves to a zone that needs it.
	HSMZone string
	// Executable is the command, with its leading arguments, that runs one HSM.
	Executable []string
	// Drain is how long the node serves requests after ctx has ended. Load balancers need this time to notice that it is not ready.
	Drain time.Duration
	// OutageGrace is how long after the beginning of its last committed poll the node still serves cryptographic calls. It may be zero.
	OutageGrace time.Duration
	// OutageDir is the directory that keeps events while the database does not take them. OutageGrace requires it.
	OutageDir string
}

// node is the server of `keyward serve`: one of many nodes with the same database. It needs no directory.
type node struct {
	*core
	config    NodeConfig
	follower  *follow.Follower
	following chan struct{} // closed when follower is set
	fleet     *hosts.Fleet  // runs the HSMs of all nodes
	leased    lease.Work    // see kind.alone
	// endWork ends the work of this node and gives its leases back.
	endWork func()
}

// Serve runs a node until ctx ends, then finishes the requests in progress. It calls ready once the endpoint is open.
func Serve(ctx context.Context, c NodeConfig, ready func(Endpoint)) (err error) {
	if err := c.validate(); err != nil {
		return err
	}
	if err := hardening.Process(); err != nil {
		return fmt.Errorf("hardening the process: %w", err)
	}
	defer c.Progress("", 0)
	n, err := startNode(ctx, c)
	if err != nil {
		return err
	}
	defer func() {
		c.Progress("stopping", 0)
		err = errors.Join(err, n.close())
	}()
	n.awaitHSMs(ctx)
	n.joining.Store(false)
	if n.hostReadiness != nil {
		n.background(n.hostReadiness.Run)
	}
	if err := n.awaitLoad(ctx); err != nil {
		return err
	}
	n.startACME(ctx)
	c.Progress("", 0)
	ready(n.started(ctx))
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
	if c.Database == "" { // the driver would choose a default server
		return errors.New("the database setting is empty: set KEYWARD_DATABASE or --database to the database's URL")
	}
	if err := postgres.CheckURL(c.Database); err != nil {
		return err
	}
	if c.TrailDays > 0 && c.Trail == "" {
		return errors.New("--trail-days needs --trail DIR: without it, this node does not write audit log files")
	}
	if c.TLSSelfSigned {
		if err := c.validateNames(); err != nil {
			return err
		}
	}
	if !c.tls() && !loopback(c.Listen) {
		return fmt.Errorf("%s is not a loopback address, so requests need TLS: add --tls-cert and --tls-key, --acme-directory, or --tls-self-signed", c.Listen)
	}
	if c.HSMs == "" && (c.HSMAddress != "" || c.HSMZone != "") {
		return errors.New("--hsm-address and --hsm-zone are for HSMs on this host: add --hsms DIR")
	}
	if _, err := netip.ParseAddr(c.HSMAddress); c.HSMAddress != "" && err != nil {
		return fmt.Errorf("--hsm-address is %q: specify the host's IP address", c.HSMAddress)
	}
	if c.HSMZone != "" && (len(c.HSMZone) != 1 || !strings.Contains("abc", c.HSMZone)) {
		return fmt.Errorf("--hsm-zone is %q: each Region has the Availability Zones a, b and c", c.HSMZone)
	}
	if err := c.validateGrace(); err != nil {
		return err
	}
	if !c.NamesSeal() {
		return installation.ErrNoSeal
	}
	return nil
}

func (c *NodeConfig) validateGrace() error {
	switch {
	case c.OutageGrace == 0:
		return nil
	case c.OutageGrace < time.Second || c.OutageGrace > follow.MaxGrace:
		return fmt.Errorf("--outage-grace is %v: specify a duration from 1s to 10m, such as 2m, or 0 to disable the grace period", c.OutageGrace)
	case c.OutageDir == "":
		return errors.New("--outage-grace needs a directory to store audit events during an outage: add --outage-dir DIR")
	}
	return nil
}

// openNode starts all services, but not the listener.
func openNode(ctx context.Context, c NodeConfig) (_ *node, err error) {
	n := &node{config: c, leased: make(lease.Work), following: make(chan struct{})}
	if n.core, err = newCore(&n.config.Common, n); err != nil {
		return nil, err
	}
	defer func() {
		if err != nil {
			err = errors.Join(err, n.close())
		}
	}()
	for _, part := range []func(context.Context) error{
		n.openData, n.requireOpen, n.openClock, n.watchClock, n.openFiles, n.openAccounts, n.openHome, n.openHardware, n.openKeyStores,
		n.openJournal, n.openKeys, n.openACME, n.openSelfCheck, n.openRootKey, n.openReplacer, n.openWitness,
		n.openLoader, n.openFollower, n.openDisks, n.openExposure, n.openHandler, n.checkSettings,
	} {
		if err := part(ctx); err != nil {
			return nil, err
		}
	}
	n.metrics.AddNode(n.follower, n.fleet)
	if c.Trail != "" {
		n.metrics.AddTrail(n.trail)
	}
	n.startWork()
	return n, nil
}

func (n *node) alone(name string, run func(context.Context)) { n.leased[name] = run }

// startWork does the work of kind.alone whenever this node has its lease.
func (n *node) startWork() {
	ctx, cancel := context.WithCancel(context.Background())
	for name, run := range n.leased {
		n.leased[name] = n.metrics.AddLease(name, run)
	}
	var running sync.WaitGroup
	running.Go(func() {
		lease.RunUnless(ctx, n.horizon.Leases(), n.config.Log, n.leased, n.unfit)
	})
	n.endWork = func() {
		cancel()
		running.Wait()
	}
	n.onClose(func() error { n.endWork(); return nil })
}

func (n *node) openData(ctx context.Context) error {
	if err := n.config.checkTestFeatures(ctx); err != nil {
		return err
	}
	noInit := n.config.NoInit || n.config.HasServed
	options := installation.Options{Listen: n.config.Listen, OutageDir: n.config.OutageDir, NoInit: noInit}
	if err := n.core.openData(ctx, installation.Config{Database: n.config.Database}, options); err != nil {
		return err
	}
	n.graces = n.data.Node
	n.tidying = append(n.tidying, n.data.Node.Tidy, n.finishUpgrade)
	return n.finishUpgrade(ctx)
}

func (n *node) openFiles(ctx context.Context) error {
	if n.config.Trail != "" {
		// Marks the directory as in use before the first file is due. A delivery reports any failure.
		_ = durable.Mkdir(filepath.Join(n.config.Trail, cloudtrail.LogsDir))
	}
	return n.openTrail(ctx, n.config.Trail, true, false)
}

func (n *node) openRootKey(ctx context.Context) error {
	if err := n.keepRootKey(ctx, installation.Dir(n.config.HSMs)); err != nil {
		return err
	}
	return n.data.Node.NoteSeal(ctx, n.data.Root.Opener())
}

// openAccounts opens accounts and permissions. The first start creates an administrator without an access key, which a
// node would have to log: installation.RecoverNodes returns the first one.
func (n *node) openAccounts(ctx context.Context) error {
	n.openIdentity()
	if err := n.data.ClaimFirstAccount(ctx); err != nil {
		return err
	}
	return n.identity.CreateFirstAccount(ctx, n.data.Home.Account)
}

// listen opens the endpoint, which replaces the room.
func (n *node) listen(ctx context.Context, room *waitingRoom) error {
	if err := (knownSecrets{n.core}).warn(ctx); err != nil {
		return err
	}
	l, err := room.listen(ctx)
	if err != nil {
		return err
	}
	if l, err = n.openEndpoint(ctx, l); err != nil {
		return err
	}
	if err := n.startSelfCheck(ctx); err != nil {
		return err
	}
	room.handOver()
	n.joining.Store(true) // until Serve has waited for the HSMs
	n.serveOn(l)
	if err := n.openSocket(n.data.ListenAsNode); err != nil { // a sandbox may forbid it, and calls do not need it
		n.config.Log.Warn("if this node's seal dies, keyward admin seal add cannot reach the node", "error", err)
	}
	return nil
}
