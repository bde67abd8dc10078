package diagnosis

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/network"
)

// cut is a rule that is missing between KMS and the HSMs.
type cut struct {
	sentence string
	proof    string
	rule     *missingGroupRule
	entry    *missingEntry
}

// missingGroupRule is a rule of the cluster's security group that allows TCP 2223–2225 from or to the group itself.
type missingGroupRule struct {
	group  string
	egress bool
}

func direction(egress bool) string {
	if egress {
		return "outbound"
	}
	return "inbound"
}

func (c *chain) groupID() string {
	if c.cluster() == nil {
		return ""
	}
	return aws.ToString(c.cluster().SecurityGroup)
}

// knowsGroups reports whether the security groups were read. That is possible even if other parts of the network are unknown.
func (c *chain) knowsGroups() bool { return c.Network.Known() || len(c.Network.Value.Groups) > 0 }

// openGroups returns a replacement for the security groups that allows all traffic within the cluster's group.
func (c *chain) openGroups() []*network.Group {
	return []*network.Group{{ID: c.groupID(), Rules: []network.Rule{{Protocol: "-1", Group: c.groupID()}, {Protocol: "-1", Group: c.groupID(), Egress: true}}}}
}

// groupCuts returns the rules that the cluster's security group lacks.
func (c *chain) groupCuts() []cut {
	if !c.knowsGroups() || c.cluster() == nil {
		return nil
	}
	group := c.Network.Value.group(c.groupID())
	var all []cut
	for _, egress := range []bool{false, true} {
		if group != nil && group.OpensCluster(egress) {
			continue
		}
		preposition := "from"
		if egress {
			preposition = "to"
		}
		all = append(all, cut{
			sentence: fmt.Sprintf("The security group %s has no %s rule that allows TCP 2223-2225 %s itself.", c.groupID(), direction(egress), preposition),
			proof:    fmt.Sprintf("no matching %s rule in %s", direction(egress), c.groupID()),
			rule:     &missingGroupRule{c.groupID(), egress},
		})
	}
	return all
}

func (n Network) group(id string) *network.Group {
	at := slices.IndexFunc(n.Groups, func(g *network.Group) bool { return g.ID == id })
	if at < 0 {
		return nil
	}
	return n.Groups[at]
}

// storeInterfaces returns the network interfaces that KMS has for the connected store.
func (c *chain) storeInterfaces() []*network.Interface {
	return slices.DeleteFunc(slices.Clone(c.Network.Value.Interfaces), func(i *network.Interface) bool {
		return i.Description != "KMS managed ENI for cluster "+c.clusterID()
	})
}

// sources returns the interfaces from which KMS connects, or possible ones if the store is not connected.
func (c *chain) sources() []*network.Interface {
	if all := c.storeInterfaces(); len(all) > 0 {
		return all
	}
	return c.possibleInterfaces()
}

// possibleInterfaces returns an interface for each subnet of the cluster.
func (c *chain) possibleInterfaces() (all []*network.Interface) {
	for _, s := range c.subnets() {
		address := s.CIDR.Addr()
		for range 4 { // the first four addresses are reserved
			address = address.Next()
		}
		all = append(all, &network.Interface{ID: "KMS", VpcID: s.VpcID, SubnetID: s.ID, Address: address, Groups: []string{c.groupID()}})
	}
	return all
}

// open is the ACL of subnets whose own is unknown.
var open = &network.ACL{Entries: []network.Entry{
	{Number: 1, Protocol: "-1", CIDR: netip.MustParsePrefix("0.0.0.0/0")}, {Number: 1, Egress: true, Protocol: "-1", CIDR: netip.MustParsePrefix("0.0.0.0/0")},
}}

func (n Network) end(i *network.Interface) network.End {
	end := network.End{Interface: i, ACL: open}
	for _, id := range i.Groups {
		if g := n.group(id); g != nil {
			end.Groups = append(end.Groups, g)
		}
	}
	for _, s := range n.Subnets {
		for _, a := range n.ACLs {
			if s.ID == i.SubnetID && s.ACL == a.ID {
				end.ACL = a
			}
		}
	}
	return end
}

// clientPort is the port of the HSMs to which KMS connects.
const clientPort = 2223

// blocked returns what blocks KMS's connections to an HSM in a network, or nil if one of its interfaces can connect. KMS
// connects from all zones, and network ACLs do not apply within a subnet, so interfaces in the HSM's own subnet do not count
// if there are others.
func (c *chain) blocked(n Network, h hsmtypes.Hsm) *network.Blocked {
	address, err := netip.ParseAddr(aws.ToString(h.EniIp))
	if err != nil {
		return nil
	}
	subnet := aws.ToString(h.SubnetId)
	target := &network.Interface{ID: aws.ToString(h.EniId), VpcID: aws.ToString(c.cluster().VpcId), SubnetID: subnet, Address: address, Groups: []string{c.groupID()}}
	sources := c.sources()
	if outside := slices.DeleteFunc(slices.Clone(sources), func(i *network.Interface) bool { return i.SubnetID == subnet }); len(outside) > 0 {
		sources = outside
	}
	var first *network.Blocked
	for _, from := range sources {
		err := network.Path{From: n.end(from), To: n.end(target)}.Check(clientPort)
		if err == nil {
			return nil
		}
		if b, ok := errors.AsType[*network.Blocked](err); ok && first == nil {
			first = b
		}
	}
	return first
}

// targets returns the HSMs to which KMS connects: the active ones or, if there are none, one that could be in each subnet.
func (c *chain) targets() []hsmtypes.Hsm {
	all := c.activeHsms()
	if len(all) > 0 {
		return all
	}
	for _, i := range c.possibleInterfaces() {
		all = append(all, hsmtypes.Hsm{SubnetId: &i.SubnetID, EniIp: aws.String(i.Address.String())})
	}
	return all
}

// unreachable returns the targets that KMS cannot reach, as far as the rules are known.
func (c *chain) unreachable() []hsmtypes.Hsm {
	n := c.Network.Value
	if !c.knowsGroups() {
		n.Groups = c.openGroups()
	}
	return slices.DeleteFunc(c.targets(), func(h hsmtypes.Hsm) bool { return c.blocked(n, h) == nil })
}

func (c *chain) foundCuts(cuts []cut) []found {
	var all []found
	symptom := c.status()
	if c.connected() {
		symptom = c.failedUse()
	}
	for _, one := range cuts {
		f := found{sentence: one.sentence}
		source := "ec2:DescribeNetworkAcls"
		if one.rule != nil {
			source, f.needs.rules = "ec2:DescribeSecurityGroups", []missingGroupRule{*one.rule}
		} else {
			f.needs.entries = []missingEntry{*one.entry}
		}
		f.evidence = append([]Evidence{newEvidence(source, c.Network.At, one.proof)}, symptom...)
		if one.rule != nil {
			c.blameRule(&f, *one.rule)
		} else {
			c.blameEntry(&f, *one.entry)
		}
		f.needs.reconnect = !c.connected()
		all = append(all, f)
	}
	return all
}

// networkErrors finds failed connections for which no rule of the network is to blame.
func networkErrors(c *chain) []found {
	causeIsGone := c.Network.Known() && c.Users.Known()
	if !c.failed(kmstypes.ConnectionErrorCodeTypeNetworkErrors) || causeIsGone || c.cut() {
		return nil
	}
	return []found{{
		sentence: "None of the HSMs responded to KMS. No blocking network rule was found, so the failure may be " +
			"transient.",
		evidence: c.status(), needs: needs{reconnect: true},
	}}
}

// cut reports whether rules of the network keep KMS from the HSMs.
func (c *chain) cut() bool { return len(networkCut(c))+len(networkACL(c)) > 0 }

// missingRule finds rules that a connected store does not need, but that KMS requires when it connects.
func missingRule(c *chain) []found {
	if !c.connected() || len(c.unreachable()) > 0 {
		return nil
	}
	all := c.foundCuts(c.groupCuts())
	for n := range all {
		all[n].sentence += " If you disconnect the key store, it will fail to reconnect."
	}
	return all
}
