package diagnosis

import (
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
)

// tidyClusters advises to delete the HSMs of clusters that no longer have a purpose. It needs the plan for all findings: until the store
// works, another cluster may have the best copy of its keys.
func (p *planner) tidyClusters() {
	if p.KeepAll || p.broken || !p.connected() {
		return
	}
	for _, c := range p.spareClusters() {
		s := Step{Purpose: fmt.Sprintf("%s contains a copy of the key store's keys, but the key store does not use it. "+
			"Once all the KMS keys work and nothing else needs this cluster, delete its HSMs.", aws.ToString(c.ClusterId))}
		if p.mayEmpty(c) {
			s = p.emptyCluster(c, s.Purpose)
		}
		s.Tidies = true
		p.add(s)
	}
}

// spareClusters returns the related clusters that the repair neither uses nor empties, with the HSMs that can be deleted.
func (p *planner) spareClusters() (all []hsmtypes.Cluster) {
	for _, c := range p.Relatives {
		// The last working HSM must be deleted last, because it makes the backup.
		c.Hsms = slices.Concat(hsmsOf(&c, hsmtypes.HsmStateDegraded), hsmsOf(&c, hsmtypes.HsmStateActive))
		if id := aws.ToString(c.ClusterId); len(c.Hsms) > 0 && id != p.target && !slices.Contains(p.emptied, id) {
			all = append(all, c)
		}
	}
	return all
}

// mayEmpty reports whether a step may have commands that delete the HSMs of a spare cluster. The audit trail must show that the store has
// used it, because other clones are there for other programs. It needs an active HSM for its last backup, and may be needed for lost keys.
func (c *chain) mayEmpty(spare hsmtypes.Cluster) bool {
	used := slices.ContainsFunc(c.Events.Value, func(e Event) bool { return e.ErrorCode == "" && e.Cluster == aws.ToString(spare.ClusterId) })
	return used && len(hsmsOf(&spare, hsmtypes.HsmStateActive)) > 0 && len(materialDeleted(c)) == 0
}

// emptyCluster returns a step that deletes the HSMs of a cluster.
func (p *planner) emptyCluster(c hsmtypes.Cluster, purpose string) Step {
	s := Step{Purpose: purpose + " Deleting the last HSM creates a backup.", Deletes: true}
	for _, h := range c.Hsms {
		s = s.with(p.hsmDeletion(aws.ToString(c.ClusterId), aws.ToString(h.HsmId)))
	}
	return s
}
