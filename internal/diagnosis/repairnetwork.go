package diagnosis

import (
	"fmt"
	"slices"

	"keyward/internal/base/terminal"
	"keyward/internal/services/network"
)

func (p *planner) openNetwork() {
	for _, r := range p.rules {
		operation := "AuthorizeSecurityGroupIngress"
		if r.egress {
			operation = "AuthorizeSecurityGroupEgress"
		}
		p.add(Step{Purpose: fmt.Sprintf("Add the missing %s rule to the cluster's security group.", direction(r.egress))}.with(OpenGroup(operation, r.group)))
	}
	for _, e := range p.entries {
		if slices.ContainsFunc(p.entries, e.coveredBy) {
			continue
		}
		if e.number == 0 {
			p.add(Step{Waits: true, Purpose: fmt.Sprintf("Add an %s rule to %s that allows TCP %d-%d for %s, "+
				"ahead of rule %d.", direction(e.egress), e.acl, e.ports.From, e.ports.To, e.block, e.denied)})
			continue
		}
		p.add(Step{Purpose: fmt.Sprintf("Allow %s TCP %s between the cluster's subnets in %s, "+
			"ahead of the rule that denies it.", direction(e.egress), portRange(e.ports), e.acl)}.with(
			AWSCall("ec2", "CreateNetworkAclEntry", "NetworkAclId", e.acl, "RuleNumber", e.number, "Egress", e.egress, "Protocol", tcp, "PortRange", e.ports,
				"CidrBlock", e.block.String(), "RuleAction", "allow"),
		))
	}
}

// coveredBy reports whether another entry allows more.
func (m missingEntry) coveredBy(o missingEntry) bool {
	return o != m && o.number > 0 && o.acl == m.acl && o.egress == m.egress && o.ports.From <= m.ports.From && o.ports.To >= m.ports.To
}

// deleteInterface returns a call whose command also succeeds if the interface is already gone.
func deleteInterface(id string) Call {
	absent := terminal.Commandf("aws ec2 describe-network-interfaces --filters Name=network-interface-id,Values=%s "+
		"--query 'length(NetworkInterfaces)' --output text | grep -qx 0", id)
	return AWSCall("ec2", "DeleteNetworkInterface", "NetworkInterfaceId", id).orElse(absent)
}

// freeAddresses deletes network interfaces that are attached to nothing, until the full subnets have enough free addresses: for the store's
// connection, for new HSMs and, unless the repair is urgent, for the reserve that AWS recommends.
func (p *planner) freeAddresses(urgent bool) {
	for _, subnet := range p.full {
		needed := -p.freed[subnet]
		if s := p.subnet(subnet); s != nil {
			needed -= s.Free
		}
		if !urgent {
			needed += enoughAddresses
		}
		if !p.connected() {
			needed++
		}
		if p.hsm || p.secondHsm || len(p.replace) > 0 {
			needed++ // the new HSM may be in this subnet
		}
		unused := slices.DeleteFunc(slices.Clone(p.Network.Value.Unused), func(i *network.Interface) bool { return i.SubnetID != subnet || i.Requester != "" })
		unused = unused[min(p.freed[subnet], len(unused)):]
		for _, i := range unused[:max(0, min(needed, len(unused)))] {
			p.freed[subnet]++
			p.add(Step{Purpose: fmt.Sprintf("Free an IP address in %s by deleting the unattached network interface %s.",
				subnet, i.ID), Deletes: true}.with(
				deleteInterface(i.ID),
			))
		}
		if needed > 0 && p.freed[subnet] == 0 {
			p.add(Step{
				Purpose: fmt.Sprintf("Free some IP addresses in %s. "+
					"This command lists the network interfaces that use them.", subnet),
				Command: terminal.Commandf("aws ec2 describe-network-interfaces --filters Name=subnet-id,Values=%s --output text --query 'NetworkInterfaces[].[NetworkInterfaceId,Status,Description]'", subnet),
			})
			p.full = slices.DeleteFunc(slices.Clone(p.full), func(id string) bool { return id == subnet })
		}
	}
}
