package hosts

import (
	"context"
	"slices"
)

// tidy discards the HSMs that were deleted or made on another machine while this one was away. An HSM without a record is stopped, but its
// directory stays.
func (h *Host) tidy(ctx context.Context) {
	if h.displaced {
		return
	}
	there := h.folders()
	v := h.fleet.view.Load() // at least as new as the view in which a directory was made
	for _, id := range there {
		if _, known := v.place(id); !known && len(v.state.CorruptedPlaces) == 0 {
			h.processes.Stop(id)
		}
	}
	for _, p := range v.state.Places {
		deleted, moved := p.Host == h.machine.ID && p.Gone, p.Host != h.machine.ID && slices.Contains(there, p.HsmID)
		if !deleted && !moved {
			continue
		}
		err := h.processes.Discard(ctx, p.HsmID)
		if err == nil && deleted {
			err = h.fleet.store.Remove(ctx, p.HsmID)
		}
		if err != nil && ctx.Err() == nil {
			h.log.Warn("removing an HSM that is no longer on this machine failed and will be retried", "hsm", p.HsmID, "error", err)
		}
	}
}

func (h *Host) stopAll() {
	for _, id := range h.folders() {
		h.processes.Stop(id)
	}
}

// folders returns the HSMs that have a directory on this machine.
func (h *Host) folders() []string {
	there, err := h.processes.Folders()
	if err != nil {
		h.log.Warn("reading the folders of HSMs failed", "error", err)
	}
	return there
}
