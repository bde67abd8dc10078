package fleet

import (
	"errors"
	"fmt"
)

// errDataLost is returned if an HSM does not start because it has lost data that it had acknowledged. If another HSM of
// the cluster has all data, this one is fenced and created again, like an HSM that does not answer.
var errDataLost = errors.New("it has lost data")

// errReplaced is returned if an HSM does not start because its directory has another incarnation, or none.
var errReplaced = errors.New("its directory does not match the database")

func dataLostError(hsmID, reason string) error {
	return fmt.Errorf("%w: %s. It will be rebuilt from the other HSMs in its cluster; if all have lost data, "+
		"restore their directories from a copy, or choose one to continue with: keyward admin accept-loss --hsm %s", errDataLost, reason, hsmID)
}

// AcceptLoss lets an HSM start once although it has lost data. It returns an error if another HSM of the cluster is
// live, because that one will replace it.
func (f *Fleet) AcceptLoss(hsmID string) error {
	u := f.unit(hsmID)
	if u == nil || !u.lastHealth().DataLost {
		return fmt.Errorf("HSM %q has not reported data loss", hsmID)
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	for id, other := range f.units {
		if other.spec.ClusterID == u.spec.ClusterID && other.lastHealth().Live {
			return fmt.Errorf("HSM %s of the same cluster is running, and replaces %s", id, hsmID)
		}
	}
	u.acceptLoss.Store(true)
	return nil
}
