package hosts

import (
	"context"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
)

// cloneTimeout is how long a node with a copy of this machine's directory must be silent before this one runs the HSMs again. By then they
// are fenced if their clusters have others, so an older directory does not rejoin as it is.
const cloneTimeout = 10 * time.Second

// keepRecord enters the machine again if it was forgotten while it was cut off. If another process has entered it, this one stops its HSMs
// until that process has ended.
func (h *Host) keepRecord(ctx context.Context) {
	v := h.fleet.view.Load()
	m := v.machine(h.machine.ID)
	if m != nil && m.Node == h.machine.Node {
		if h.displaced {
			h.log.Info("the node with a copy of this machine's folder for HSMs is gone, so this one runs them again")
		}
		h.displaced, h.zone = false, m.Zone
		return
	}
	if m != nil {
		if !h.displaced {
			h.log.Error("another node has a copy of this machine's folder for HSMs, so this one runs none: stop one of them, or give it an empty folder",
				"other", m.Name, "address", m.Address)
		}
		h.displaced = true
		h.stopAll()
		if v.silence(m.ID) < cloneTimeout {
			return
		}
	}
	if err := h.enterAgain(ctx); err != nil && ctx.Err() == nil {
		h.log.Warn("entering this machine again failed and will be retried", "error", err)
	}
}

func (h *Host) enterAgain(ctx context.Context) error {
	if h.displaced { // the copy may have acknowledged changes that this directory lacks
		if err := h.processes.ReadProgress(ctx); err != nil {
			return err
		}
	}
	h.mu.Lock()
	clear(h.reports) // they were removed with the machine, or replaced by the other node
	h.mu.Unlock()
	m := h.machine
	m.Zone = h.zone
	if _, err := h.fleet.store.Enter(ctx, m); err != nil {
		return err
	}
	return h.fleet.refresh(ctx)
}

// silence returns for how long this node has seen a machine's beat stand still.
func (v *view) silence(id string) time.Duration {
	return v.read.Sub(later(v.beats[id].changed, v.since))
}

// standIn moves a spare to a zone in which an HSM waits for a machine.
func (h *Host) standIn(ctx context.Context) {
	v := h.fleet.view.Load()
	own := v.machine(h.machine.ID)
	busy := slices.ContainsFunc(v.state.Places, func(p Place) bool { return p.Host == h.machine.ID && !p.Gone })
	busy = busy || len(v.state.CorruptedPlaces) > 0
	if !h.spare || busy || own == nil || own.Node != h.machine.Node || v.faults[own.ID].cutsOff() {
		return
	}
	clusters, err := fault.SkipCorrupted(h.fleet.clusters.AllClusters(ctx))
	if err != nil {
		return // the view says whether the database can be read
	}
	m := *own
	vacant := v.vacancies(clusters, m.ID)
	if len(vacant) == 0 || slices.Contains(vacant, m.Zone) {
		return
	}
	m.Zone = vacant[0]
	moved, err := h.fleet.store.Move(ctx, m)
	if err != nil && ctx.Err() == nil {
		h.log.Warn("moving this machine to another zone failed and will be retried", "error", err)
	} else if err == nil && moved {
		h.log.Info("this machine had no HSM, and takes over a zone without a machine", "zone", m.Zone)
	}
}

// vacancies returns the zones in which an HSM must be made, and no machine runs except the given one.
func (v *view) vacancies(clusters []*cloudhsm.Cluster, except string) (zones []string) {
	for _, c := range clusters {
		for _, h := range c.Hsms {
			runs := func(m Machine) bool {
				return m.ID != except && m.Zone == letter(h.Zone) && m.Beat >= 0 && v.silence(m.ID) < beatTimeout
			}
			if !h.Member && h.State != types.HsmStateDeleteInProgress && !slices.ContainsFunc(v.state.Machines, runs) {
				zones = append(zones, letter(h.Zone))
			}
		}
	}
	return zones
}
