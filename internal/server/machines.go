package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/console"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/installation"
	"keyward/internal/nodes/follow"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/keystore"
	"keyward/internal/services/network"
	"keyward/internal/storage/sqlstore"
)

// openHardware opens networks and clusters. The HSMs run on the machines of those nodes that have a directory for them.
func (n *node) openHardware(ctx context.Context) error {
	n.openNetwork(network.Config{KeepUnchecked: n.config.OutageGrace > 0}) // with AWS's addresses, on which no process listens
	authority, err := cloudhsm.OpenAuthority(ctx, n.data.DB, n.data.Root, time.Now)
	if err != nil {
		return err
	}
	if n.config.HSMs == "" {
		n.fleet = hosts.New(n.data.Node.Hosts(), n.data.DB.CloudHSM(), addressbook.NewShared("", "", nil, nil), n.config.Log, n.showMachines)
	} else if err := n.openMachine(ctx, authority); err != nil {
		return fmt.Errorf("running HSMs in %s: %w", n.config.HSMs, err)
	}
	if err := n.data.Node.NoteClientKey(ctx, n.fleet.Addresses().ClientKey()); err != nil {
		return fmt.Errorf("publishing this node's key for HSMs: %w", err)
	}
	n.hsms, n.machines = n.fleet, n.fleet
	n.background(n.fleet.Follow)
	n.openClusters(authority)
	n.leased["clusters"] = n.withdrawFirst(n.leased["clusters"])
	n.sharedStores = &keystore.Shared{Fresh: n.awaitFresh}
	if n.config.OutageGrace > 0 {
		n.sharedStores.Grace = storesGrace{n}
	}
	n.alone(storesLease, func(ctx context.Context) { n.stores.Lead(ctx) })
	return nil
}

// storesLease is the lease for connecting and disconnecting key stores.
const storesLease = "stores"

// unfit reports whether this node should leave a lease to others. Key stores are connected over the network, whereas the lease "clusters"
// needs only the database.
func (n *node) unfit(lease string) bool { return lease == storesLease && n.fleet.Stranded(n.host) }

// openMachine lets this machine run HSMs.
func (n *node) openMachine(ctx context.Context, authority *cloudhsm.Authority) error {
	if err := durable.Mkdir(n.config.HSMs); err != nil {
		return err
	}
	lock, err := installation.Dir(n.config.HSMs).Lock()
	if err != nil {
		return err
	}
	n.onClose(lock.Close)
	n.hideFromGit(n.config.HSMs, installation.HSMNames)
	m := hosts.Machine{Node: n.data.Node.ID, Address: n.config.HSMAddress, Zone: n.config.HSMZone}
	if m.ID, err = machineID(n.config.HSMs); err != nil {
		return err
	}
	if m.Name, err = os.Hostname(); err != nil {
		return err
	}
	if m.Address == "" {
		if m.Address, err = n.data.Node.LocalAddress(ctx); err != nil {
			return err
		}
	}
	if at, err := netip.ParseAddr(m.Address); err == nil && at.IsLoopback() {
		n.config.Log.Warn("other machines cannot reach this one's HSMs: give its address with --hsm-address", "address", m.Address)
	}
	processes, err := n.openFleet(fleet.Config{
		Dir: n.config.HSMs, Executable: n.config.Executable, Authority: authority, Host: m.Address, Ledger: fleet.ProgressSetting + "/" + m.ID,
	})
	if err != nil {
		return err
	}
	n.fleet = hosts.New(n.data.Node.Hosts(), n.data.DB.CloudHSM(), processes.Addresses(), n.config.Log, n.showMachines)
	if m, err = n.data.Node.Hosts().Enter(ctx, m); err != nil {
		return err
	}
	n.host = m.ID
	host := hosts.NewHost(n.fleet, processes, m, n.config.HSMZone == "", n.config.Log)
	n.background(host.Run)
	n.hostReadiness = hosts.NewReadiness(host, n.whyHSMsNotReady)
	n.background(func(ctx context.Context) { n.fleet.Check(ctx, m) })
	return nil
}

// showMachines lets open consoles read machines and clusters again. No record changes when a machine goes away or gets a fault.
func (n *node) showMachines() { n.changes.Note(console.Clusters) }

const (
	inStepTimeout      = time.Minute // limits how long a starting node waits for its HSMs
	inStepPollInterval = 250 * time.Millisecond
)

// awaitHSMs waits until the HSMs of this machine are in step with their clusters again, so that an upgrade of one machine after the other never
// stops two HSMs of a cluster. Calls are served meanwhile.
func (n *node) awaitHSMs(ctx context.Context) {
	if n.host == "" {
		return
	}
	n.config.Progress("waiting for this host's HSMs", inStepTimeout)
	ctx, cancel := context.WithTimeout(ctx, inStepTimeout)
	defer cancel()
	for {
		if _, waiting, err := n.ownHSMs(ctx); err == nil && len(waiting) == 0 {
			return
		}
		if !delay.Sleep(ctx, inStepPollInterval) {
			n.config.Log.Warn("this machine's HSMs are not in step with the others of their clusters yet")
			return
		}
	}
}

// ownHSMs returns the status of this machine, and its HSMs that are not in step with their clusters.
func (i *core) ownHSMs(ctx context.Context) (mine hosts.Status, waiting []string, err error) {
	if i.machines == nil { // all HSMs run here
		waiting, err = i.clusters.NotInStep(ctx)
		return mine, waiting, err
	}
	if i.host == "" {
		return mine, nil, nil
	}
	if mine, _ = i.machines.Find(i.host); !mine.Ready {
		return mine, nil, errors.New("the host is not recorded as running yet")
	}
	waiting, err = i.clusters.NotInStep(ctx)
	return mine, slices.DeleteFunc(waiting, func(id string) bool { return !slices.Contains(mine.Hsms, id) }), err
}

// machineID returns the ID of the machine with a directory for HSMs, which it creates.
func machineID(dir string) (string, error) {
	path := filepath.Join(dir, installation.NodeHostFile)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		text = []byte(strings.ToLower(rand.Text()) + "\n")
		err = durable.WriteFile(path, text)
	}
	return strings.TrimSpace(string(text)), errors.Join(err, durable.Adopt(path))
}

// withdrawFirst returns work that first withdraws the requests of the node that did it before.
func (n *node) withdrawFirst(run func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		if err := n.data.Node.Hosts().WithdrawAll(ctx); err != nil && ctx.Err() == nil {
			n.config.Log.Warn("withdrawing earlier requests to the machines of HSMs failed", "error", err)
		}
		run(ctx)
	}
}

// watchers is the follow.Cache of records that services do not cache, but act on.
type watchers struct{ n *node }

var _ follow.Reloader = watchers{}

// Forget implements follow.Cache.
func (w watchers) Forget(kind, ref string) bool {
	if kind != sqlstore.Uncached {
		return false
	}
	switch ref {
	case sqlstore.ClusterStore:
		w.clustersChanged()
	case sqlstore.KeyStoreStore:
		w.n.stores.Notice()
	case sqlstore.NetworkStore:
		w.n.network.CheckConnections()
	default: // a store of a newer release
		w.ForgetAll()
	}
	return true
}

// ForgetAll implements follow.Cache.
func (w watchers) ForgetAll() {
	w.clustersChanged()
	w.n.stores.Notice()
	w.n.network.CheckConnections()
}

// Reload implements follow.Reloader. Unlike ForgetAll, it makes no call wait for the database.
func (w watchers) Reload() {
	w.n.clusters.Wake()
	w.n.stores.Reload()
	w.n.network.CheckConnections()
}

func (w watchers) clustersChanged() {
	w.n.clusters.Wake()
	w.n.stores.CheckClusters()
}
