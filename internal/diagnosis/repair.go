package diagnosis

import "slices"

// planner plans the steps that are left of a repair. It only knows what exists, so it needs no record of earlier steps: after each step, the
// next diagnosis returns the following ones. Steps that take minutes come before the store is disconnected, because a connected store may
// still serve some of its keys. Steps that bring no keys back come last.
//
// The rules for each part of the chain are in repairnetwork.go, repaircluster.go, repairhsms.go, repairuser.go, repairbackups.go and
// repairstore.go. quotas.go makes room for new clusters and HSMs. tidy.go and repairorphans.go have the steps
// that can be done at any time. procedure.go turns a step into a `keyward key-store` command.
type planner struct {
	*chain
	needs
	target  any            // the cluster to which the store will be connected: its ID, or newCluster
	moved   bool           // this is not the store's cluster yet
	partial bool           // that cluster may lack some of the store's keys
	freed   map[string]int // planned deletions of network interfaces, by subnet
	emptied []string       // related clusters whose HSMs are deleted for the quota
	planned []Step
	reached []Evidence
}

func (n needs) plan(c *chain) *planner {
	p := &planner{chain: c, needs: n, target: c.clusterID(), freed: map[string]int{}}
	defer p.nameAuthors()
	defer p.requireUnlockedAdmin()
	if c.external() {
		p.planExternal()
		return p
	}
	if !n.broken {
		p.undeleteBackup()
	}
	p.addOnce(n.machines...)
	p.openNetwork()
	urgent := n.broken && n.restore == nil // first only what keys need, and the rest after they are back
	p.freeAddresses(urgent)
	if n.restore != nil && !p.restoreCluster() {
		p.undeleteBackup()
		p.respectQuotas()
		return p
	}
	if n.restore == nil && n.hsm {
		p.deleteLostHSMs()
		p.createHsm(0)
	}
	if !n.broken {
		p.addHsms()
	}
	p.reconnectStore()
	if n.unlock && !p.password && !p.moved {
		p.replaceLockedHSMs()
	}
	if urgent {
		p.addHsms()
		p.freeAddresses(false)
	}
	p.undeleteBackup()
	p.addOnce(n.steps...)
	for _, text := range n.advice {
		p.add(Step{Purpose: text})
	}
	p.respectQuotas()
	if len(n.orphans) > 0 {
		p.deleteOrphans()
	}
	return p
}

func (p *planner) add(s Step) { p.planned = append(p.planned, s) }

// addOnce adds steps that several findings may have in common.
func (p *planner) addOnce(steps ...Step) {
	for _, s := range steps {
		if !slices.ContainsFunc(p.planned, func(o Step) bool { return o.Purpose == s.Purpose && o.Command == s.Command }) {
			p.add(s)
		}
	}
}
