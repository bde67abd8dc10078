//go:build long

package faults

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
)

const (
	minHSMs, maxHSMs = 2, 4             // a key store needs minHSMs, each in another zone
	activeTime       = 10 * time.Second // how long a step waits for an HSM to become ACTIVE
	// doubt is how long after a fault the state of an HSM may be out of date: the cluster may have continued without it.
	doubt     = 6 * time.Second
	lookEvery = 100 * time.Millisecond // interval of searches for new HSM processes
)

// injured records the faults of HSMs.
type injured struct {
	hangs   sync.WaitGroup
	touched map[string]time.Time // end of the last kill or hang, by HSM ID
	lost    map[string]bool      // HSMs whose folder was deleted
	turned  string               // the HSM that became ACTIVE, if the step waited for one
	running []keywardtest.HSM    // the processes shortly before that
}

// inject carries out one step of the schedule.
func (r *run) inject(ctx context.Context, s step) {
	if leftOut(string(s.kind)) {
		return
	}
	r.injured.turned = ""
	if s.active {
		r.injured.turned = r.awaitActive(ctx)
	}
	if s.idle && r.restorer != nil {
		defer r.restorer.restoreWhileIdle(ctx)()
	}
	<-time.After(s.delay) // not a wait for anything: the schedule sets the time of the fault
	r.faults++
	r.history.add(faultSubject, "%v", s)
	switch s.kind {
	case killHSM:
		r.signal(s, func(p *os.Process) error { return p.Signal(syscall.SIGKILL) })
	case hang, pause:
		r.signal(s, func(p *os.Process) error { return r.hang(p, s.length) })
	case add:
		r.add(ctx)
	case remove:
		r.remove(ctx, s.hsm, "")
	case replace:
		created := r.add(ctx)
		<-time.After(s.length) // the new HSM may be in any state by then
		r.remove(ctx, s.hsm, created)
	case restoreKey:
		if r.restorer != nil {
			r.restorer.deleteAndRestore(ctx)
		}
	case toggleStore:
		r.toggleStore(ctx)
	case killAPI:
		r.installation.KillUp()
		r.up(s.cut)
	case killAll:
		r.installation.Kill()
		r.up(s.cut)
	case restart:
		r.installation.Stop()
		r.up(nil)
	case loseOthers:
		survivor := r.survivor(ctx, s.hsm)
		r.killTurned()
		r.installation.Kill()
		if survivor != "" {
			r.loseAllBut(survivor)
		}
		r.up(nil)
		r.repairCluster(ctx)
	case damage:
		r.damage(ctx, s.injury)
	}
}

// awaitActive returns the HSM that becomes ACTIVE next, or "" if none does within activeTime.
func (r *run) awaitActive(ctx context.Context) string {
	before := active(hsmtypes.Cluster{Hsms: r.lastKnown()})
	var looked time.Time
	for deadline := time.Now().Add(activeTime); time.Now().Before(deadline); {
		if time.Since(looked) > lookEvery {
			r.injured.running, looked = r.installation.HSMs(), time.Now()
		}
		c, err := r.describe(ctx)
		if err != nil {
			continue
		}
		now := active(c)
		for _, id := range now {
			if !slices.Contains(before, id) {
				return id
			}
		}
		before = now
		<-time.After(10 * time.Millisecond)
	}
	return ""
}

// killTurned kills the HSM that has just become ACTIVE, before it finishes joining. It uses the earlier process list, because a
// new search would take too long. It also stops the API process, which would restart the HSM.
func (r *run) killTurned() {
	for _, h := range r.injured.running {
		if h.ID == r.injured.turned {
			_ = syscall.Kill(h.PID, syscall.SIGKILL) // it may have ended
			_ = syscall.Kill(r.installation.PID(), syscall.SIGSTOP)
		}
	}
}

// signal calls do with the process of the step's HSM.
func (r *run) signal(s step, do func(*os.Process) error) {
	hsms := r.installation.HSMs()
	if len(hsms) == 0 {
		return
	}
	slices.SortFunc(hsms, func(a, b keywardtest.HSM) int { return cmp.Compare(a.ID, b.ID) })
	h := hsms[s.hsm%len(hsms)]
	process, err := os.FindProcess(h.PID)
	if err == nil {
		err = do(process)
	}
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		r.t.Fatal(err)
	}
	r.injured.touched[h.ID] = time.Now().Add(s.length)
	r.history.add(faultSubject, "it was %s", h.ID)
}

// hang stops a process and continues it after length.
func (r *run) hang(p *os.Process, length time.Duration) error {
	if err := p.Signal(syscall.SIGSTOP); err != nil {
		return err
	}
	r.injured.hangs.Go(func() {
		<-time.After(length)
		_ = p.Signal(syscall.SIGCONT) // it may have been killed meanwhile
	})
	return nil
}

// add creates an HSM in the zone with the fewest, unless there are maxHSMs. It returns the HSM's ID, or "".
func (r *run) add(ctx context.Context) string {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	c, err := r.describe(ctx)
	if err != nil || len(c.Hsms) >= maxHSMs {
		return ""
	}
	in := zones(staying(c))
	zone := slices.MinFunc(slices.Sorted(maps.Keys(c.SubnetMapping)), func(a, b string) int { return cmp.Compare(in[a], in[b]) })
	made, err := r.api.Load().hsm.CreateHsm(ctx, &cloudhsmv2.CreateHsmInput{ClusterId: c.ClusterId, AvailabilityZone: &zone})
	if r.judge(faultSubject, "CreateHsm in "+zone, err) != done {
		return ""
	}
	id := aws.ToString(made.Hsm.HsmId)
	r.history.add(faultSubject, "it is %s", id)
	return id
}

// remove deletes an HSM other than keep, unless the key store needs all of them. It reports whether it called DeleteHsm.
func (r *run) remove(ctx context.Context, number int, keep string) bool {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	c, err := r.describe(ctx)
	if err != nil {
		return false
	}
	all := staying(c)
	var choice []string
	for i, h := range all {
		if id := aws.ToString(h.HsmId); id != keep && enough(slices.Delete(slices.Clone(all), i, i+1)) {
			choice = append(choice, id)
		}
	}
	if len(choice) == 0 {
		return false
	}
	r.deleteHSM(ctx, c, choice[number%len(choice)])
	return true
}

// enough reports whether a key store can create keys on these HSMs.
func enough(hsms []hsmtypes.Hsm) bool { return len(zones(hsms)) >= minHSMs }

// zones counts HSMs by Availability Zone.
func zones(hsms []hsmtypes.Hsm) map[string]int {
	count := make(map[string]int)
	for _, h := range hsms {
		count[aws.ToString(h.AvailabilityZone)]++
	}
	return count
}

// staying returns the HSMs that are not being deleted, sorted by ID.
func staying(c hsmtypes.Cluster) []hsmtypes.Hsm {
	return slices.DeleteFunc(sorted(c), func(h hsmtypes.Hsm) bool { return h.State == hsmtypes.HsmStateDeleteInProgress })
}

func (r *run) deleteHSM(ctx context.Context, c hsmtypes.Cluster, id string) {
	_, err := r.api.Load().hsm.DeleteHsm(ctx, &cloudhsmv2.DeleteHsmInput{ClusterId: c.ClusterId, HsmId: &id})
	r.judge(faultSubject, "DeleteHsm "+id, err)
}

// toggleStore connects the key store if it is disconnected, and disconnects it otherwise.
func (r *run) toggleStore(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	store, err := r.keyStore(ctx)
	if err != nil {
		return
	}
	client := r.api.Load().kms
	if store.ConnectionState == types.ConnectionStateTypeDisconnected {
		_, err = client.ConnectCustomKeyStore(ctx, &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: &r.store})
		r.judge(faultSubject, "connect the key store", err)
	} else {
		_, err = client.DisconnectCustomKeyStore(ctx, &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &r.store})
		r.judge(faultSubject, "disconnect the key store", err)
	}
}

// survivor returns an HSM that must have all data, because it is ACTIVE and had no fault recently, or "".
func (r *run) survivor(ctx context.Context, number int) string {
	if r.injured.turned != "" {
		return r.injured.turned
	}
	c, err := r.describe(ctx)
	if err != nil {
		return ""
	}
	whole := slices.DeleteFunc(active(c), func(id string) bool { return time.Since(r.injured.touched[id]) < doubt })
	if len(whole) == 0 {
		return ""
	}
	slices.Sort(whole)
	return whole[number%len(whole)]
}

// loseAllBut deletes the folders of all other HSMs.
func (r *run) loseAllBut(survivor string) {
	folders, err := filepath.Glob(filepath.Join(r.installation.Data, "hsms", "hsm-*"))
	if err != nil {
		r.t.Fatal(err)
	}
	for _, folder := range folders {
		id := filepath.Base(folder)
		if id == survivor {
			continue
		}
		if err := os.RemoveAll(folder); err != nil {
			r.t.Fatal(err)
		}
		r.injured.lost[id] = true
	}
	r.history.add(faultSubject, "only the folder of %s is left", survivor)
}
