package gather

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/smithy-go"

	"keyward/internal/diagnosis"
	"keyward/internal/services/network"
	"keyward/internal/services/network/ec2client"
)

// readNetwork reads the subnets of the account, and the rules and interfaces that matter to a cluster. Without a cluster, only the
// subnets matter: a new cluster could be there. If EC2 refuses some calls, the fact is unknown, but has the results of the others.
func (g *gatherer) readNetwork(ctx context.Context, c *hsmtypes.Cluster) diagnosis.Fact[diagnosis.Network] {
	ctx, cancel := context.WithTimeout(ctx, readTime)
	defer cancel()
	parts := []struct {
		source string
		read   func(context.Context, *hsmtypes.Cluster, *diagnosis.Network) error
	}{
		{"ec2:DescribeSubnets", g.readSubnets}, {"ec2:DescribeNetworkAcls", g.readACLs},
		{"ec2:DescribeSecurityGroups", g.readGroups}, {"ec2:DescribeNetworkInterfaces", g.readInterfaces},
	}
	if c == nil {
		parts = parts[:1]
	}
	f := diagnosis.Fact[diagnosis.Network]{Source: parts[0].source, At: time.Now()}
	for _, part := range parts {
		err := part.read(ctx, c, &f.Value)
		if err == nil {
			continue
		}
		m := missing(part.source, err)
		if earlier := f.Missing; earlier != nil {
			m.Why = earlier.Why + "; " + m.Why
			m.Remedy = strings.Trim(earlier.Remedy+"; "+m.Remedy, "; ")
		}
		f.Missing = m
		if !errors.As(err, new(smithy.APIError)) { // EC2 does not answer
			break
		}
	}
	return f
}

// readSubnets leaves out IPv6-only subnets, which clusters cannot use.
func (g *gatherer) readSubnets(ctx context.Context, _ *hsmtypes.Cluster, n *diagnosis.Network) error {
	var subnets ec2client.Subnets
	if err := g.ec2.Call(ctx, "DescribeSubnets", nil, &subnets); err != nil {
		return err
	}
	for _, s := range subnets.Items {
		if block, err := netip.ParsePrefix(s.CIDR); err == nil {
			n.Subnets = append(n.Subnets, diagnosis.Subnet{Subnet: network.Subnet{ID: s.ID, VpcID: s.VpcID, Zone: s.Zone, CIDR: block}, Free: s.FreeAddresses})
		}
	}
	return nil
}

// filter returns the parameters for one filter of a Describe operation.
func filter(name string, values ...string) ec2client.Parameters {
	p := ec2client.Parameters{"Filter.1.Name": name}
	for n, v := range values {
		p["Filter.1.Value."+strconv.Itoa(n+1)] = v
	}
	return p
}

func (g *gatherer) readACLs(ctx context.Context, c *hsmtypes.Cluster, n *diagnosis.Network) error {
	var acls ec2client.ACLs
	if err := g.ec2.Call(ctx, "DescribeNetworkAcls", filter("vpc-id", aws.ToString(c.VpcId)), &acls); err != nil {
		return err
	}
	for _, a := range acls.Items {
		acl := &network.ACL{ID: a.ID}
		for _, e := range a.Entries {
			block, err := netip.ParsePrefix(e.CIDR)
			if err != nil || e.Number > maxRule {
				continue // entries for IPv6, and the last one, which denies the rest
			}
			acl.Entries = append(acl.Entries, network.Entry{
				Number: e.Number, Egress: e.Egress, Protocol: e.Protocol, Deny: e.Action == "deny", CIDR: block, FromPort: e.FromPort, ToPort: e.ToPort,
			})
		}
		n.ACLs = append(n.ACLs, acl)
		for i := range n.Subnets {
			if slices.ContainsFunc(a.Associations, func(o ec2client.ACLAssociation) bool { return o.SubnetID == n.Subnets[i].ID }) {
				n.Subnets[i].ACL = a.ID
			}
		}
	}
	return nil
}

// maxRule is the largest number that users can give to an entry of a network ACL.
const maxRule = 32766

func (g *gatherer) readGroups(ctx context.Context, c *hsmtypes.Cluster, n *diagnosis.Network) error {
	var groups ec2client.Groups
	if err := g.ec2.Call(ctx, "DescribeSecurityGroups", filter("vpc-id", aws.ToString(c.VpcId)), &groups); err != nil {
		return err
	}
	for _, item := range groups.Items {
		group := &network.Group{ID: item.ID}
		group.Rules = append(rules(item.Inbound, false), rules(item.Outbound, true)...)
		n.Groups = append(n.Groups, group)
	}
	return nil
}

// rules returns a rule for each peer of the permissions.
func rules(all []ec2client.Permission, egress bool) (list []network.Rule) {
	for _, p := range all {
		r := network.Rule{Egress: egress, Protocol: p.Protocol, FromPort: p.FromPort, ToPort: p.ToPort}
		for _, id := range p.Groups {
			r.Group = id
			list = append(list, r)
		}
		r.Group = ""
		for _, text := range p.CIDRs {
			if block, err := netip.ParsePrefix(text); err == nil {
				r.CIDR = block
				list = append(list, r)
			}
		}
	}
	return list
}

// readInterfaces reads the interfaces of HSMs and key stores, and those in full subnets that are attached to nothing.
func (g *gatherer) readInterfaces(ctx context.Context, c *hsmtypes.Cluster, n *diagnosis.Network) error {
	var err error
	if n.Interfaces, err = g.interfaces(ctx, filter("group-id", aws.ToString(c.SecurityGroup))); err != nil {
		return err
	}
	var full []string
	for _, s := range n.Subnets {
		for _, id := range c.SubnetMapping {
			if s.ID == id && s.Free < 2 {
				full = append(full, id)
			}
		}
	}
	if len(full) > 0 {
		unused := filter("subnet-id", full...)
		unused["Filter.2.Name"], unused["Filter.2.Value.1"] = "status", "available"
		n.Unused, err = g.interfaces(ctx, unused)
	}
	return err
}

// interfaces returns the network interfaces that match a filter and have an IPv4 address.
func (g *gatherer) interfaces(ctx context.Context, matching ec2client.Parameters) (all []*network.Interface, err error) {
	var found ec2client.Interfaces
	err = g.ec2.Call(ctx, "DescribeNetworkInterfaces", matching, &found)
	for _, i := range found.Items {
		if address, err := netip.ParseAddr(i.Address); err == nil {
			all = append(all, &network.Interface{
				ID: i.ID, SubnetID: i.SubnetID, VpcID: i.VpcID, Description: strings.TrimSpace(i.Description), Address: address, Requester: i.Requester, Groups: i.Groups,
			})
		}
	}
	return all, err
}
