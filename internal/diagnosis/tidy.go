package diagnosis

import (
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/terminal"
)

// tidyClusters advises to delete the HSMs of clusters that no longer have a purpose. It needs the plan for all findings: until the store
// works, another cluster may have the best copy of its keys.
func (p *planner) tidyClusters() {
	if p.KeepAll || p.broken || !p.connected() {
		return
	}
	for _, c := range p.spareClusters() {
		s := Step{Purpose: fmt.Sprintf("The key store does not use %s, which has a copy of its keys. "+
			"When all its KMS keys can be used, and nothing else needs this cluster, delete its HSMs.", aws.ToString(c.ClusterId))}
		if p.mayEmpty(c) {
			s = emptyCluster(c, s.Purpose)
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
func emptyCluster(c hsmtypes.Cluster, purpose string) Step {
	s := Step{Purpose: purpose + " The last one leaves a backup.", Deletes: true}
	for _, h := range c.Hsms {
		s = s.with(AWSCall("cloudhsmv2", "DeleteHsm", "ClusterId", aws.ToString(c.ClusterId), "HsmId", aws.ToString(h.HsmId)))
	}
	return s
}

// deleteOrphans deletes the material of deleted KMS keys. It is one step, so that the store is not left disconnected. When it begins, the
// steps before it have connected the store.
func (p *planner) deleteOrphans() {
	after := *p.chain.Store
	after.Entry.ConnectionState = kmstypes.ConnectionStateTypeConnected
	then := &planner{chain: &chain{&after, p.Facts}, target: p.target}
	outage := "for some seconds, on AWS for up to 20 minutes"
	if p.needsShell(userService) {
		outage = "until you leave the shell of CloudHSM CLI, and on AWS for up to 20 minutes more"
	}
	s := then.setPassword(Step{
		Purpose: "Delete the material of deleted KMS keys, as kmsuser, who owns it. This is done only if KMS still says that these keys do not exist.",
		Cost:    "The key store is disconnected " + outage + ". Data that was encrypted under the deleted keys is lost already. But keep the material if KMS's database was replaced by an older copy.",
		Deletes: true, Tidies: true,
	})
	for _, label := range p.orphans {
		s = s.with(p.deletion(label))
	}
	p.add(then.connect(s))
}

// deletion returns the call that deletes the material with a label. Its command first asks KMS.
func (p *planner) deletion(label string) Call {
	c := change{"key delete", []any{"Filter", "attr.label=" + label}}.call(string(asUser+p.tool()), "ClusterId", p.target)
	c.command = terminal.Commandf("if aws kms describe-key --key-id %s 2>&1 | grep 'NotFoundException.*does not exist'; then %s; fi", label, terminal.Shell(c.command))
	return c
}
