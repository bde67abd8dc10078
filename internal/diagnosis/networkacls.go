package diagnosis

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/services/network"
)

// missingEntry is an entry of a network ACL that allows TCP traffic with the cluster's subnets.
type missingEntry struct {
	acl    string
	egress bool
	ports  network.Ports
	block  netip.Prefix
	number int // 0 if no number before the denying entry is free
	denied int // the number of the first entry that denies anything
	denier int // the number of the entry that denies this traffic; 0 if it only lacks one that allows it
}

// lastEntry is the number of the entry with which every network ACL denies all other traffic.
const lastEntry = 32767

// networkACL finds entries of network ACLs that keep KMS from all HSMs.
func networkACL(c *chain) []found {
	unreachable := c.unreachable()
	if len(unreachable) < len(c.targets()) {
		return nil
	}
	return c.foundCuts(c.aclCuts(unreachable))
}

func unreachableHsm(c *chain) []found {
	var all []found
	unreachable := c.unreachable()
	if len(unreachable) == len(c.targets()) {
		return nil
	}
	for _, h := range unreachable {
		for _, f := range c.foundCuts(c.aclCuts([]hsmtypes.Hsm{h})) {
			f.sentence = fmt.Sprintf("KMS cannot reach the HSM %s. %s", aws.ToString(h.HsmId), f.sentence)
			f.needs.reconnect = false
			all = append(all, f)
		}
	}
	return all
}

// aclCuts returns the entries that network ACLs lack for the way to HSMs. It adds one entry after the other to a copy of the
// network until the way is open, so that all are found.
func (c *chain) aclCuts(hsms []hsmtypes.Hsm) []cut {
	trial := c.Network.Value
	trial.ACLs = slices.Clone(trial.ACLs)
	trial.Groups = c.openGroups()
	var all []cut
	for _, h := range hsms {
		for b := c.blocked(trial, h); b != nil && b.ACL; b = c.blocked(trial, h) {
			missing := c.missingEntry(b)
			all = append(all, cut{entrySentence(b), fmt.Sprintf("%s rule %d in %s",
				direction(b.Egress), cmp.Or(missing.denier, lastEntry), missing.acl), nil, &missing})
			if missing.number == 0 {
				break
			}
			trial.allow(missing)
		}
	}
	return all
}

func entrySentence(b *network.Blocked) string {
	traffic := "connections from KMS to the HSMs"
	if b.Answers() {
		traffic = "return traffic from the HSMs to KMS"
	}
	return fmt.Sprintf("The network ACL %s denies %s (%s, TCP %s).", b.At.ACL.ID, traffic, direction(b.Egress), portRange(b.Ports))
}

func portRange(p network.Ports) string {
	if p.From == p.To {
		return strconv.Itoa(p.From)
	}
	return fmt.Sprintf("%d-%d", p.From, p.To)
}

// allow adds an entry to the network's copy of an ACL.
func (n Network) allow(m missingEntry) {
	at := slices.IndexFunc(n.ACLs, func(a *network.ACL) bool { return a.ID == m.acl })
	changed := *n.ACLs[at]
	changed.Entries = append(slices.Clone(changed.Entries), network.Entry{
		Egress: m.egress, Number: m.number, Protocol: "6", CIDR: m.block, FromPort: m.ports.From, ToPort: m.ports.To,
	})
	n.ACLs[at] = &changed
}

// missingEntry returns the entry that would allow the blocked traffic between all subnets of the cluster. Its number is the
// largest free one before the first entry that denies anything.
func (c *chain) missingEntry(b *network.Blocked) missingEntry {
	m := missingEntry{acl: b.At.ACL.ID, egress: b.Egress, ports: b.Ports, block: c.commonBlock(), denied: lastEntry}
	if !b.Answers() {
		m.ports = network.Ports{From: clientPort, To: clientPort + 2}
	}
	taken := make(map[int]bool)
	for _, e := range b.At.ACL.Entries {
		if e.Egress != b.Egress {
			continue
		}
		taken[e.Number] = true
		if e.Deny {
			m.denied = min(m.denied, e.Number)
		}
		covers := e.Protocol == "-1" || e.Protocol == string(tcp) && e.FromPort <= b.Ports.To && e.ToPort >= b.Ports.From
		if e.Deny && covers && e.CIDR.Contains(b.Peer.Address) && e.Number < cmp.Or(m.denier, lastEntry) {
			m.denier = e.Number
		}
	}
	for m.number = min(m.denied, 101) - 1; taken[m.number]; m.number-- {
	}
	return m
}

// commonBlock returns the smallest block of addresses that contains the cluster's subnets.
func (c *chain) commonBlock() netip.Prefix {
	subnets := c.subnets()
	block := subnets[0].CIDR.Masked()
	for _, s := range subnets {
		for !block.Contains(s.CIDR.Addr()) || block.Bits() > s.CIDR.Bits() {
			block = netip.PrefixFrom(block.Addr(), block.Bits()-1).Masked()
		}
	}
	return block
}
