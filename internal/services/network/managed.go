package network

import (
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"keyward/internal/base/arn"
)

// Methods for other services. A missing resource is fault.ErrNotFound. Refusals have EC2's codes, and their messages
// may be shown to users.

// Ports of a cluster (CloudHSM user guide, "Configure security groups").
const (
	clusterFromPort = 2223
	clusterToPort   = 2225
)

// Subnet returns the VPC and the Availability Zone of a subnet.
func (s *Service) Subnet(ctx context.Context, scope arn.Scope, id string) (vpcID, zone string, err error) {
	subnet, err := s.store.Subnet(ctx, scope, id)
	if err != nil {
		return "", "", err
	}
	return subnet.VpcID, subnet.Zone, nil
}

// FreeAddresses returns the number of free addresses in a subnet.
func (s *Service) FreeAddresses(ctx context.Context, scope arn.Scope, subnetID string) (int, error) {
	subnet, err := s.store.Subnet(ctx, scope, subnetID)
	if err != nil {
		return 0, err
	}
	interfaces, err := s.store.Interfaces(ctx, scope, subnetID)
	if err != nil {
		return 0, err
	}
	return freeAddresses(subnet.CIDR, len(interfaces)), nil
}

// CreateClusterGroup creates the security group of a cluster. It allows only TCP 2223–2225 between its members. If a
// group with this ID exists, CreateClusterGroup does nothing.
func (s *Service) CreateClusterGroup(ctx context.Context, scope arn.Scope, vpcID, groupID, name, description string) error {
	return s.change(ctx, scope, nil, func(tx Tx) error {
		if _, err := tx.Group(ctx, scope, groupID); !isMissing(err) {
			return err
		}
		if _, err := tx.VPC(ctx, scope, vpcID); err != nil {
			return fmt.Errorf("VPC %s: %w", vpcID, err)
		}
		g := &Group{Scope: scope, ID: groupID, VpcID: vpcID, Name: name, Description: description}
		for _, egress := range []bool{false, true} {
			g.Rules = append(g.Rules, clusterRule(egress, groupID))
		}
		return tx.InsertGroup(g)
	})
}

// clusterRule allows traffic with a group on the ports of a cluster.
func clusterRule(egress bool, peer string) Rule {
	return Rule{ID: newID("sgr"), Egress: egress, Protocol: "tcp", FromPort: clusterFromPort, ToPort: clusterToPort, Group: peer}
}

// ClusterGroupIntact reports whether the group still allows its members to reach each other on the cluster's ports, in
// both directions.
func (s *Service) ClusterGroupIntact(ctx context.Context, scope arn.Scope, groupID string) (bool, error) {
	g, err := s.store.Group(ctx, scope, groupID)
	if err != nil {
		return false, err
	}
	return g.OpensCluster(false) && g.OpensCluster(true), nil
}

// OpensCluster reports whether the group has the rule of one direction that key stores require of a cluster's group: TCP
// 2223–2225 from or to itself.
func (g *Group) OpensCluster(egress bool) bool {
	return slices.ContainsFunc(g.Rules, func(r Rule) bool {
		return r.Egress == egress && r.Protocol == "tcp" && r.Group == g.ID && r.FromPort <= clusterFromPort && r.ToPort >= clusterToPort
	})
}

// DeleteGroup deletes a security group. If interfaces or other groups' rules still use it, it is deleted with the last
// of them. A missing group is not an error.
func (s *Service) DeleteGroup(ctx context.Context, scope arn.Scope, groupID string) error {
	return s.change(ctx, scope, nil, func(tx Tx) error {
		g, err := tx.Group(ctx, scope, groupID)
		if isMissing(err) {
			return nil
		}
		if err != nil {
			return err
		}
		return retire(ctx, tx, g)
	})
}

// retire marks a group as deleted by its owner, and deletes it if nothing uses it.
func retire(ctx context.Context, tx Tx, g *Group) error {
	g.Retired = true
	if err := tx.UpdateGroup(g); err != nil {
		return err
	}
	return sweep(ctx, tx, g.Scope)
}

func groupInUse(ctx context.Context, tx Tx, scope arn.Scope, groupID string) (bool, error) {
	interfaces, err := tx.Interfaces(ctx, scope, "")
	if err != nil {
		return false, err
	}
	if slices.ContainsFunc(interfaces, func(i *Interface) bool { return slices.Contains(i.Groups, groupID) }) {
		return true, nil
	}
	groups, err := tx.Groups(ctx, scope)
	return slices.ContainsFunc(groups, func(g *Group) bool {
		return g.ID != groupID && slices.ContainsFunc(g.Rules, func(r Rule) bool { return r.Group == groupID })
	}), err
}

// AllocateInterface creates a network interface that only requester can release, with one security group. If address is
// empty, the network chooses one. Refusals are InvalidParameterValue, InvalidIPAddress.InUse and
// InsufficientFreeAddressesInSubnet.
func (s *Service) AllocateInterface(ctx context.Context, scope arn.Scope, subnetID, groupID, address, requester, description string) (eniID, ip string, err error) {
	i := &Interface{
		Scope: scope, ID: newID("eni"), SubnetID: subnetID, MAC: newMAC(), Groups: []string{groupID},
		Description: description, Requester: requester, SourceDestCheck: true, Created: s.now(),
	}
	err = s.change(ctx, scope, nil, func(tx Tx) error {
		return insertInterface(ctx, tx, i, address)
	})
	if err != nil {
		return "", "", err
	}
	return i.ID, i.Address.String(), nil
}

// insertInterface assigns the interface's address, and inserts the interface.
func insertInterface(ctx context.Context, tx Tx, i *Interface, address string) error {
	subnet, err := tx.Subnet(ctx, i.Scope, i.SubnetID)
	if err != nil {
		return fmt.Errorf("subnet %s: %w", i.SubnetID, err)
	}
	for _, id := range i.Groups {
		if _, err := tx.Group(ctx, i.Scope, id); err != nil {
			return fmt.Errorf("security group %s: %w", id, err)
		}
	}
	others, err := tx.Interfaces(ctx, i.Scope, i.SubnetID)
	if err != nil {
		return err
	}
	taken := make(map[netip.Addr]bool, len(others))
	for _, o := range others {
		taken[o.Address] = true
	}
	i.VpcID, i.Zone = subnet.VpcID, subnet.Zone
	i.Address, err = pick(subnet, address, taken)
	if err != nil {
		return err
	}
	return tx.InsertInterface(i)
}

// newMAC returns a random, locally administered address, as EC2's are.
func newMAC() string {
	mac := make(net.HardwareAddr, 6)
	_, _ = rand.Read(mac)
	mac[0] = 0x02
	return mac.String()
}

// ReleaseInterface deletes a network interface and frees its address. A missing interface is not an error.
func (s *Service) ReleaseInterface(ctx context.Context, scope arn.Scope, eniID string) error {
	return s.change(ctx, scope, nil, func(tx Tx) error {
		i, err := tx.Interface(ctx, scope, eniID)
		if isMissing(err) {
			return nil
		}
		if err != nil {
			return err
		}
		return release(ctx, tx, i)
	})
}

// ManagedInterfaces lists the IDs of a requester's interfaces with their scopes.
func (s *Service) ManagedInterfaces(ctx context.Context, requester string) (map[string]arn.Scope, error) {
	all, err := s.store.ManagedInterfaces(ctx, requester)
	if err != nil {
		return nil, err
	}
	found := make(map[string]arn.Scope, len(all))
	for _, i := range all {
		found[i.ID] = i.Scope
	}
	return found, nil
}
