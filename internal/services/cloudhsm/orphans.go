package cloudhsm

import (
	"context"
	"fmt"
	"time"
)

// orphanAge is how long an interface must have had no HSM. Another process may be recording the HSM, which takes much less time.
const orphanAge = time.Minute

// orphans has the network interfaces without an HSM, by ID, and when they were first seen. A crash of CreateHsm leaves one.
type orphans map[string]time.Time

// release releases the interfaces that have had no HSM for long.
func (o orphans) release(ctx context.Context, a *archivist) error {
	made, err := a.network.ManagedInterfaces(ctx, requester)
	if err != nil {
		return fmt.Errorf("listing network interfaces: %w", err)
	}
	all, err := a.store.AllClusters(ctx)
	if err != nil {
		return fmt.Errorf("reading the clusters: %w", err)
	}
	for _, c := range all {
		for _, h := range c.Hsms {
			delete(made, h.EniID)
		}
	}
	for eni := range o {
		if _, still := made[eni]; !still {
			delete(o, eni)
		}
	}
	for eni, scope := range made {
		if o[eni].IsZero() {
			o[eni] = time.Now()
		}
		if time.Since(o[eni]) < orphanAge {
			continue
		}
		a.log.Info("releasing a network interface without an HSM", "eni", eni)
		if err := a.network.ReleaseInterface(ctx, scope, eni); err != nil {
			return fmt.Errorf("releasing network interface %s: %w", eni, err)
		}
	}
	return nil
}
