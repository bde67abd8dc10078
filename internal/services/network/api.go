package network

import (
	"context"
	"maps"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
)

// api answers the calls of EC2's API, each in the file of its resource.
type api struct{ *Service }

// API lists the operations of the EC2 subset (API version 2016-11-15).
func (s *Service) API() operation.Service {
	a := api{s}
	return operation.Service{SigningName: "ec2", EventSource: "ec2.amazonaws.com", Rows: a.withDefaultVPC(a.withResources([]operation.Row{
		operation.Read("DescribeRegions", a.describeRegions, "RegionName", "AllRegions"),
		operation.Read("DescribeAvailabilityZones", a.describeZones, "ZoneName", "ZoneId"),
		operation.Write("CreateVpc", a.createVpc, "CidrBlock", "InstanceTenancy"),
		operation.Write("CreateDefaultVpc", a.createDefaultVpc),
		operation.Read("DescribeVpcs", a.describeVpcs, "VpcId"),
		operation.Write("DeleteVpc", a.deleteVpc, "VpcId"),
		operation.Read("DescribeVpcAttribute", a.describeVpcAttribute, "VpcId", "Attribute"),
		operation.Write("ModifyVpcAttribute", a.modifyVpcAttribute, "VpcId", "EnableDnsSupport", "EnableDnsHostnames"),

		operation.Write("CreateSubnet", a.createSubnet, "VpcId", "CidrBlock", "AvailabilityZone", "AvailabilityZoneId"),
		operation.Write("CreateDefaultSubnet", a.createDefaultSubnet, "AvailabilityZone", "AvailabilityZoneId"),
		operation.Read("DescribeSubnets", a.describeSubnets, "SubnetId"),
		operation.Write("ModifySubnetAttribute", a.modifySubnetAttribute, "SubnetId", "MapPublicIpOnLaunch"),
		operation.Write("DeleteSubnet", a.deleteSubnet, "SubnetId"),

		operation.Write("CreateSecurityGroup", a.createGroup, "GroupName", "GroupDescription", "VpcId"),
		operation.Read("DescribeSecurityGroups", a.describeGroups, "GroupId", "GroupName"),
		operation.Write("DeleteSecurityGroup", a.deleteGroup, "GroupId", "GroupName"),
		operation.Read("DescribeSecurityGroupRules", a.describeRules, "SecurityGroupRuleId"),
		operation.Write("AuthorizeSecurityGroupIngress", a.authorizeIngress, loggedRules...),
		operation.Write("AuthorizeSecurityGroupEgress", a.authorizeEgress, loggedRules...),
		operation.Write("RevokeSecurityGroupIngress", a.revokeIngress, loggedRevocation...),
		operation.Write("RevokeSecurityGroupEgress", a.revokeEgress, loggedRevocation...),

		operation.Write("CreateNetworkInterface", a.createInterface, "SubnetId", "PrivateIpAddress", "Description", "SecurityGroupId"),
		operation.Read("DescribeNetworkInterfaces", a.describeInterfaces, "NetworkInterfaceId"),
		operation.Write("ModifyNetworkInterfaceAttribute", a.modifyInterface, "NetworkInterfaceId", "SecurityGroupId", "Description", "SourceDestCheck"),
		operation.Write("DeleteNetworkInterface", a.deleteInterface, "NetworkInterfaceId"),

		operation.Read("DescribeNetworkAcls", a.describeACLs, "NetworkAclId"),
		operation.Write("CreateNetworkAcl", a.createACL, "VpcId"),
		operation.Write("DeleteNetworkAcl", a.deleteACL, "NetworkAclId"),
		operation.Write("CreateNetworkAclEntry", a.createEntry, loggedEntry...),
		operation.Write("ReplaceNetworkAclEntry", a.replaceEntry, loggedEntry...),
		operation.Write("DeleteNetworkAclEntry", a.deleteEntry, "NetworkAclId", "RuleNumber", "Egress"),
		operation.Write("ReplaceNetworkAclAssociation", a.replaceAssociation, "AssociationId", "NetworkAclId"),

		operation.Write("CreateTags", a.createTags, "ResourceId"),
		operation.Write("DeleteTags", a.deleteTags, "ResourceId"),
		operation.Read("DescribeTags", a.describeTags),

		operation.Read("DescribeRouteTables", a.describeRouteTables, "RouteTableId"),
		operation.Read("DescribeVpcEndpoints", a.describeEndpoints, "VpcEndpointId"),
		operation.Read("DescribeInternetGateways", a.describeGateways, "InternetGatewayId"),
	}))}
}

// Members that events have as they are in the request. logRequest adds the others.
var (
	loggedRules      = []string{"GroupId", "GroupName", "IpProtocol", "FromPort", "ToPort", "CidrIp"}
	loggedRevocation = slices.Concat(loggedRules, []string{"SecurityGroupRuleId"})
	loggedEntry      = []string{"NetworkAclId", "RuleNumber", "Protocol", "RuleAction", "Egress", "CidrBlock", "Ipv6CidrBlock"}
)

// dryRun returns EC2's answer to a permitted call with the DryRun flag.
func dryRun(asked bool) error {
	if !asked {
		return nil
	}
	f := fault.New("DryRunOperation", "Request would have succeeded, but DryRun flag is set.")
	f.Status = 412
	return f
}

// write makes the change of an API call. With try set, it rolls the change back after all checks.
func (s api) write(ctx context.Context, call *operation.Call, try bool, fn func(Tx) error) error {
	return s.change(ctx, call.Scope, call.Event, func(tx Tx) error {
		if err := fn(tx); err != nil {
			return err
		}
		return dryRun(try)
	})
}

// named is a required parameter of a request.
type named struct{ name, value string }

// required returns MissingParameter for the first empty parameter.
func required(parameters ...named) error {
	for _, p := range parameters {
		if p.value == "" {
			return missing(p.name)
		}
	}
	return nil
}

func missing(parameter string) error {
	return fault.New("MissingParameter", "The request must contain the parameter %s", parameter)
}

func invalidValue(value any, parameter, why string) error {
	return fault.New("InvalidParameterValue", "Value (%v) for parameter %s is invalid. %s", value, parameter, why)
}

// given returns the names of a request's attributes that are set, in order.
func given(attributes map[string]bool) []string {
	maps.DeleteFunc(attributes, func(_ string, set bool) bool { return !set })
	return slices.Sorted(maps.Keys(attributes))
}

// oneAttribute checks that a request sets one attribute, as EC2 asks for VPCs and interfaces.
func oneAttribute(attributes map[string]bool) error {
	switch names := given(attributes); len(names) {
	case 0:
		return fault.New("InvalidParameterCombination", "No attributes specified.")
	case 1:
		return nil
	default:
		return fault.New("InvalidParameterCombination", "Fields for multiple attribute types specified: %s", strings.Join(names, ", "))
	}
}

// dependency returns DependencyViolation with the text that EC2 has for most resources.
func dependency(kind, id string) error {
	return fault.New("DependencyViolation", "The %s '%s' has dependencies and cannot be deleted.", kind, id)
}

// overLimit returns a quota error. what names the resources, such as "VPCs". The quotas are AWS's defaults, or larger values that AWS
// grants on request where a default would be too small.
func overLimit(code, what string) error {
	return fault.New(code, "The maximum number of %s has been reached.", what)
}

// flag is a Boolean attribute in the form {Value: …}, as in EC2's Modify operations.
type flag struct{ Value bool }

// list returns an empty list for nil: EC2 sends empty lists as empty elements.
func list[T any](items []T) []T {
	if items == nil {
		return []T{}
	}
	return items
}

// unknownID makes EC2's usual error for an ID that no resource of a kind has.
func unknownID(code, what string) func(id string) error {
	return func(id string) error { return fault.New(code, "The %s ID '%s' does not exist", what, id) }
}

// asNotFound replaces the store's error for a missing record by EC2's error for this kind of resource.
func (k kind[T]) asNotFound(one T, err error, id string) (T, error) {
	if isMissing(err) {
		err = k.missing(id)
	}
	return one, err
}
