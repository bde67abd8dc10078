package diagnosis

import (
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
)

// defaultQuotas are AWS's (AWS CloudHSM User Guide, "AWS CloudHSM quotas").
var defaultQuotas = Quotas{Clusters: 4, Hsms: 6}

// respectQuotas inserts steps that make room, right before the step that would exceed a quota. Earlier steps may bring keys back without them.
func (p *planner) respectQuotas() {
	steps, used, quotas := p.planned, p.Usage, defaultQuotas
	if p.Quotas.Known() {
		quotas = p.Quotas.Value
	}
	p.planned = nil
	for n, s := range steps {
		if used.Clusters += calls("CreateCluster", s); calls("CreateCluster", s) > 0 && used.Clusters > quotas.Clusters {
			p.raiseQuota("cluster", "clusters", quotas.Clusters, used.Clusters)
		}
		if (calls("CreateHsm", s) > 0 || s.replacesHSMs()) && used.Hsms >= quotas.Hsms {
			used = p.freeHsms(used, quotas.Hsms)
			if used.Hsms >= quotas.Hsms {
				needed := used.Hsms + max(calls("CreateHsm", steps[n:]...), 1)
				p.raiseQuota("HSM", "hsms", quotas.Hsms, needed)
				quotas.Hsms = needed
			}
		}
		used.Hsms += calls("CreateHsm", s)
		used.Deleting += calls("DeleteHsm", s)
		p.add(s)
	}
}

// calls counts the calls of an operation in steps.
func calls(operation string, steps ...Step) (n int) {
	for _, s := range steps {
		n += len(slices.DeleteFunc(slices.Clone(s.Calls), func(c Call) bool { return c.Operation != operation }))
	}
	return n
}

// freeHsms adds steps that make room for one HSM if they can, and returns the usage after them. Only a known quota justifies a deletion.
func (p *planner) freeHsms(used Usage, quota int) Usage {
	for _, c := range p.spareClusters() {
		if !p.Quotas.Known() || used.Hsms-used.Deleting < quota || !p.mayEmpty(c) {
			continue
		}
		id := aws.ToString(c.ClusterId)
		p.add(p.emptyCluster(c, fmt.Sprintf("The account has reached its quota of %s. The key store does not use %s. "+
			"If nothing else needs that cluster, delete its HSMs.",
			count(quota, "HSM"), id)))
		p.emptied, used.Deleting = append(p.emptied, id), used.Deleting+len(c.Hsms)
	}
	if used.Deleting > 0 {
		p.add(Step{Purpose: "Wait until the deleted HSMs are gone. Until then they count toward the account's quota.", Command: p.wait("hsms"), Waits: true})
		used.Hsms, used.Deleting = used.Hsms-used.Deleting, 0
	}
	return used
}

// raiseQuota adds a step that only a person can do. name is the quota's in the flag --quota.
func (p *planner) raiseQuota(noun, name string, quota, needed int) {
	text := fmt.Sprintf("The repair needs a quota of %s in this Region. ", count(needed, noun))
	if p.Quotas.Known() {
		text += fmt.Sprintf("The current quota is %d. "+
			"Restart keyward with --quota %s=%d, or delete %s that you no longer need.", quota, name, needed, count(needed-quota, noun))
	} else {
		text += fmt.Sprintf("The default is %d. If your account still has the default quota, request an increase (in "+
			"Service Quotas on AWS), or delete %s that you no longer need.", quota, count(needed-quota, noun))
	}
	p.add(Step{Purpose: text, Waits: p.Quotas.Known()})
}
