package drill

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/diagnosis"
	netrules "keyward/internal/services/network"
	"keyward/internal/services/network/ec2client"
)

// vpc calls EC2.
type vpc struct {
	Config
	ec2 *ec2client.Client
}

// cutGroup removes the inbound rule of the cluster's security group.
func (s *vpc) cutGroup(ctx context.Context, c types.Cluster) error {
	return s.ec2.Call(ctx, "RevokeSecurityGroupIngress", ec2client.Parameters{
		"GroupId": *c.SecurityGroup, "IpPermissions.1.IpProtocol": "tcp", "IpPermissions.1.FromPort": "2223", "IpPermissions.1.ToPort": "2225",
		"IpPermissions.1.Groups.1.GroupId": *c.SecurityGroup,
	}, nil)
}

// acls returns the network ACLs of the cluster's VPC.
func (s *vpc) acls(ctx context.Context, vpc string) ([]ec2client.ACL, error) {
	var found ec2client.ACLs
	err := s.ec2.Call(ctx, "DescribeNetworkAcls", ec2client.Parameters{"Filter.1.Name": "vpc-id", "Filter.1.Value.1": vpc}, &found)
	return found.Items, err
}

// denyAnswers adds a rule to the network ACLs of the cluster's subnets that drops the answers of the HSMs.
func denyAnswers(ctx context.Context, s *Site, c types.Cluster) error {
	all, err := s.vpc.acls(ctx, aws.ToString(c.VpcId))
	if err != nil {
		return err
	}
	for _, a := range clusterACLs(all, c) {
		err := s.vpc.createEntry(ctx, a.ID, ec2client.ACLEntry{
			Number: unusedNumber(a), Protocol: "6", Action: "deny", Egress: true, CIDR: "0.0.0.0/0", FromPort: 1024, ToPort: 65535,
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// unusedNumber returns a rule number that is lower than all outbound rules. It prefers the runbook's number.
func unusedNumber(a ec2client.ACL) int {
	number := 20
	for _, e := range a.Entries {
		if e.Egress {
			number = min(number, e.Number-1)
		}
	}
	return number
}

func (s *vpc) createEntry(ctx context.Context, acl string, e ec2client.ACLEntry) error {
	members := []any{"NetworkAclId", acl, "RuleNumber", e.Number, "Egress", e.Egress, "Protocol", e.Protocol, "CidrBlock", e.CIDR, "RuleAction", e.Action}
	if e.ToPort != 0 {
		members = append(members, "PortRange", netrules.Ports{From: e.FromPort, To: e.ToPort})
	}
	return s.do(ctx, diagnosis.AWSCall("ec2", "CreateNetworkAclEntry", members...))
}

func (s *vpc) deleteEntry(ctx context.Context, acl string, e ec2client.ACLEntry) error {
	s.report("aws ec2 delete-network-acl-entry --network-acl-id %s --rule-number %d %s", acl, e.Number, direction(e))
	return s.ec2.Call(ctx, "DeleteNetworkAclEntry", ec2client.Parameters{
		"NetworkAclId": acl, "RuleNumber": strconv.Itoa(e.Number), "Egress": strconv.FormatBool(e.Egress),
	}, nil)
}

func direction(e ec2client.ACLEntry) string {
	if e.Egress {
		return "--egress"
	}
	return "--ingress"
}

// subnets returns the subnets of a VPC.
func (s *vpc) subnets(ctx context.Context, vpc string) ([]ec2client.Subnet, error) {
	var found ec2client.Subnets
	err := s.ec2.Call(ctx, "DescribeSubnets", ec2client.Parameters{"Filter.1.Name": "vpc-id", "Filter.1.Value.1": vpc}, &found)
	return found.Items, err
}

func (s *vpc) createSubnet(ctx context.Context, vpc, cidr, zone string) (ec2client.Subnet, error) {
	s.report("aws ec2 create-subnet --vpc-id %s --cidr-block %s --availability-zone %s", vpc, cidr, zone)
	var made struct {
		Subnet ec2client.Subnet `xml:"subnet"`
	}
	err := s.ec2.Call(ctx, "CreateSubnet", ec2client.Parameters{"VpcId": vpc, "CidrBlock": cidr, "AvailabilityZone": zone}, &made)
	return made.Subnet, err
}

// spareSubnet returns a subnet of the cluster without HSMs, or "".
func spareSubnet(c types.Cluster) string {
	for _, zone := range slices.Sorted(maps.Keys(c.SubnetMapping)) {
		if !slices.ContainsFunc(c.Hsms, func(h types.Hsm) bool { return aws.ToString(h.AvailabilityZone) == zone }) {
			return c.SubnetMapping[zone]
		}
	}
	return ""
}

// ensureSpareSubnet moves the cluster to subnets in all Availability Zones if it has HSMs in each of its own.
func ensureSpareSubnet(ctx context.Context, s *Site) error {
	c, err := s.storeCluster(ctx)
	if err != nil || spareSubnet(c) != "" {
		return err
	}
	return s.replaceCluster(ctx)
}

// deleteSubnet deletes a subnet of the cluster that has no HSMs.
func deleteSubnet(ctx context.Context, s *Site, c types.Cluster) error {
	return s.vpc.ec2.Call(ctx, "DeleteSubnet", ec2client.Parameters{"SubnetId": spareSubnet(c)}, nil)
}

// maxFilled is the largest number of free addresses that takeAddresses uses up one by one. EC2's smallest subnet has 11.
const maxFilled = 16

// filler describes the network interfaces with which a drill fills a subnet.
const filler = "test of the new inventory tool"

func fillSubnet(ctx context.Context, s *Site) error { return s.takeAddresses(ctx, 0) }

func nearlyFillSubnet(ctx context.Context, s *Site) error { return s.takeAddresses(ctx, 1) }

// takeAddresses uses up the addresses of the cluster's subnet in the last zone, except the given number.
func (s *Site) takeAddresses(ctx context.Context, leave int) error {
	subnet, err := s.lastSubnet(ctx)
	if err != nil {
		return err
	}
	for range subnet.FreeAddresses - leave {
		err := s.vpc.ec2.Call(ctx, "CreateNetworkInterface", ec2client.Parameters{"SubnetId": subnet.ID, "Description": filler}, nil)
		if err != nil {
			return err
		}
	}
	return nil
}

// shrinkSubnets moves the cluster to small subnets if its own are too large to fill.
func shrinkSubnets(ctx context.Context, s *Site) error {
	subnet, err := s.lastSubnet(ctx)
	if err != nil || subnet.FreeAddresses <= maxFilled {
		return err
	}
	small, err := s.smallSubnets(ctx, subnet.VpcID)
	if err != nil {
		return err
	}
	return s.rebuild(ctx, "", small)
}

// lastSubnet returns the cluster's subnet in the last Availability Zone.
func (s *Site) lastSubnet(ctx context.Context) (ec2client.Subnet, error) {
	c, err := s.storeCluster(ctx)
	if err != nil {
		return ec2client.Subnet{}, err
	}
	all, err := s.vpc.subnets(ctx, aws.ToString(c.VpcId))
	if err != nil {
		return ec2client.Subnet{}, err
	}
	id := c.SubnetMapping[slices.Max(slices.Collect(maps.Keys(c.SubnetMapping)))]
	at := slices.IndexFunc(all, func(n ec2client.Subnet) bool { return n.ID == id })
	if at < 0 {
		return ec2client.Subnet{}, fmt.Errorf("subnet %s of cluster %s does not exist", id, *c.ClusterId)
	}
	return all[at], nil
}

// smallSubnets returns the smallest possible subnet of the VPC for each of two zones. It creates missing ones at the end of the VPC's
// addresses, which the default subnets do not use.
func (s *Site) smallSubnets(ctx context.Context, vpc string) (small []ec2client.Subnet, err error) {
	all, err := s.vpc.subnets(ctx, vpc)
	if err != nil {
		return nil, err
	}
	first := netip.MustParsePrefix(all[0].CIDR).Addr().As4()
	for n, zone := range []string{"a", "b"} {
		cidr := fmt.Sprintf("%d.%d.240.%d/28", first[0], first[1], 16*n)
		at := slices.IndexFunc(all, func(existing ec2client.Subnet) bool { return existing.CIDR == cidr })
		if at >= 0 {
			small = append(small, all[at])
			continue
		}
		made, err := s.vpc.createSubnet(ctx, vpc, cidr, s.AWS.Region+zone)
		if err != nil {
			return nil, err
		}
		small = append(small, made)
	}
	return small, nil
}
