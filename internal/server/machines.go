package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/cloudhsm/hosts"
	"keyward/internal/services/keystore"
	"keyward/internal/storage/sqlstore"
)

// openHardware opens networks and clusters. The HSMs run on the machines of those nodes that have a folder for them.
func (n *node) openHardware(ctx context.Context) error {
	n.openNetwork(nil) // no process listens on its addresses
	authority, err := cloudhsm.OpenAuthority(ctx, n.db, n.root, time.Now)
	if err != nil {
		return err
	}
	if n.config.HSMs == "" {
		n.fleet = hosts.New(n.database.Hosts(), addressbook.NewShared("", "", nil), n.config.Log)
	} else if err := n.openMachine(ctx, authority); err != nil {
		return fmt.Errorf("running HSMs in %s: %w", n.config.HSMs, err)
	}
	n.hsms, n.machines = n.fleet, n.fleet
	n.background(n.fleet.Follow)
	n.openClusters(authority)
	n.leased["clusters"] = n.withdrawFirst(n.leased["clusters"])
	n.sharedStores = &keystore.Shared{Fresh: func(ctx context.Context) error { return n.follower.Fresh(ctx) }} // the follower opens later
	n.alone("stores", func(ctx context.Context) { n.stores.Lead(ctx) })
	return nil
}

// openMachine lets this machine run HSMs.
func (n *node) openMachine(ctx context.Context, authority *cloudhsm.Authority) error {
	if err := durable.Mkdir(n.config.HSMs); err != nil {
		return err
	}
	lock, err := lockFolder(n.config.HSMs)
	if err != nil {
		return err
	}
	n.onClose(lock.Close)
	m := hosts.Machine{Node: n.database.ID, Address: n.config.HSMAddress, Zone: n.config.HSMZone}
	if m.ID, err = machineID(n.config.HSMs); err != nil {
		return err
	}
	if m.Name, err = os.Hostname(); err != nil {
		return err
	}
	if m.Address == "" {
		if m.Address, err = n.database.LocalAddress(ctx); err != nil {
			return err
		}
	}
	if at, err := netip.ParseAddr(m.Address); err == nil && at.IsLoopback() {
		n.config.Log.Warn("other machines cannot reach this one's HSMs: give its address with --hsm-address", "address", m.Address)
	}
	processes, err := fleet.New(fleet.Config{
		Dir: n.config.HSMs, Executable: n.config.Executable, Authority: authority, Settings: n.db, Backups: n.db.CloudHSM(),
		PlatformSecret: platformSecrets(n.root), Host: m.Address, Ledger: fleet.ProgressSetting + "/" + m.ID, Log: n.config.Log,
	})
	if err != nil {
		return err
	}
	n.onClose(processes.Close)
	n.fleet = hosts.New(n.database.Hosts(), processes.Addresses(), n.config.Log)
	if m, err = n.database.Hosts().Enter(ctx, m); err != nil {
		return err
	}
	n.host = m.ID
	n.background(hosts.NewHost(n.fleet, processes, m, n.config.Log).Run)
	return nil
}

// inStepTime limits how long a starting node waits for its HSMs.
const inStepTime = time.Minute

// awaitHSMs waits until the HSMs of this machine are in step with their clusters again, so that an upgrade of one machine after the other never
// stops two HSMs of a cluster. Calls are served meanwhile.
func (n *node) awaitHSMs(ctx context.Context) {
	if n.host == "" {
		return
	}
	n.config.Progress("waiting for this machine's HSMs", inStepTime)
	ctx, cancel := context.WithTimeout(ctx, inStepTime)
	defer cancel()
	tick := time.NewTicker(250 * time.Millisecond)
	defer tick.Stop()
	for {
		mine, known := n.fleet.Find(n.host)
		if known && mine.Ready {
			if waiting, err := n.clusters.NotInStep(ctx, mine.Hsms); err == nil && len(waiting) == 0 {
				return
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			n.config.Log.Warn("this machine's HSMs are not in step with the others of their clusters yet")
			return
		}
	}
}

// machineID returns the ID of the machine with a folder for HSMs, which it creates.
func machineID(dir string) (string, error) {
	path := filepath.Join(dir, "host")
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		text = []byte(strings.ToLower(rand.Text()) + "\n")
		err = durable.WriteFile(path, text)
	}
	return strings.TrimSpace(string(text)), err
}

// withdrawFirst returns work that first withdraws the requests of the node that did it before.
func (n *node) withdrawFirst(run func(context.Context)) func(context.Context) {
	return func(ctx context.Context) {
		if err := n.database.Hosts().WithdrawAll(ctx); err != nil && ctx.Err() == nil {
			n.config.Log.Warn("withdrawing earlier requests to the machines of HSMs failed", "error", err)
		}
		run(ctx)
	}
}

// clustersChanged is called after any node has changed a cluster.
func (n *node) clustersChanged() {
	n.clusters.Wake()
	n.stores.CheckClusters()
}

// watchers is the follow.Cache of records that services do not cache, but act on.
type watchers map[string]func() // by reference of sqlstore.Uncached

// Forget implements follow.Cache.
func (w watchers) Forget(kind, ref string) bool {
	if kind != sqlstore.Uncached {
		return false
	}
	if act, known := w[ref]; known {
		act()
		return true
	}
	w.ForgetAll() // an earlier release does not say what has changed
	return true
}

// ForgetAll implements follow.Cache.
func (w watchers) ForgetAll() {
	for _, act := range w {
		act()
	}
}
