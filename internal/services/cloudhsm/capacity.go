package cloudhsm

import "keyward/internal/base/fault"

const (
	// defaultHsmRegions and restoreRegions allow an account 42 HSMs with AWS's quota for each Region.
	// A host has ports for 50.
	defaultHsmRegions = 5
	// restoreRegions is how far clusters from backups may exceed Quotas.HsmRegions. Without a limit,
	// copies of one backup could fill a host.
	restoreRegions = 2
)

// checkCapacity returns an error if a new HSM would take more of the hosts than they can spare.
func (s *Service) checkCapacity(tx Tx, c *Cluster, zone string) error {
	all, err := fault.SkipCorrupted(tx.AllClusters())
	if err != nil {
		return err
	}

	if !mayUseRegion(c, all, s.quotas.HsmRegions) {
		return overQuota("The account has reached its limit of %d Regions with HSMs.", s.quotas.HsmRegions)
	}
	if !s.fleet.HasRoom(zone, all) {
		return overQuota("No HSM host in %s has room for another HSM.", zone)
	}
	return nil
}

// mayUseRegion reports whether a cluster may get an HSM. The quota counts Regions and not HSMs, so
// that it never stands in the way of a repair in a Region that the account already uses.
func mayUseRegion(c *Cluster, all []*Cluster, quota int) bool {
	used := make(map[string]bool)
	for _, other := range all {
		hadHsms := other.Serving() && other.Epoch > 0
		if other.Scope.Account == c.Scope.Account && (len(other.Hsms) > 0 || hadHsms) {
			used[other.Scope.Region] = true
		}
	}

	if c.SourceBackupID != "" {
		quota += restoreRegions
	}
	return used[c.Scope.Region] || len(used) < quota
}
