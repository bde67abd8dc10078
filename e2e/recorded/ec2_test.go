//go:build long

package recorded

import "fmt"

func compareEC2(c *comparison) {
	vpc := c.create("CreateVpc", "CidrBlock=10.7.0.0/16", "vpc", "vpcId")
	subnet := c.create("CreateSubnet", "CidrBlock=10.7.0.0/28&VpcId="+vpc, "subnet", "subnetId")
	compareMissing(c)
	compareNewResources(c, vpc)
	compareBlocks(c, vpc)
	compareAttributes(c, vpc, subnet)
	compareResourceTags(c, vpc)
	compareGroups(c, vpc)
	compareRules(c, vpc)
	compareProtocols(c, vpc)
	compareRuleLimit(c, vpc)
	compareACLs(c, vpc)
	compareFullSubnet(c, subnet)
	c.same("a VPC with a subnet", ec2Call{"DeleteVpc", "VpcId=" + vpc}, "400 DependencyViolation: The vpc '"+vpc+"' has dependencies and cannot be deleted.")
}

// create creates a resource and returns the member of the answer at a path: its ID.
func (c *comparison) create(action, form string, path ...string) string {
	c.Helper()
	value := c.must(ec2Call{action, form})
	for _, name := range path {
		if list, ok := value.([]any); ok {
			value = list[0]
		}
		value = value.(map[string]any)[name]
	}
	id := value.(string)
	*c.made = append(*c.made, id)
	return id
}

func compareMissing(c *comparison) {
	const id = "0123456789abcdef0"
	c.same("an unknown VPC", ec2Call{"DescribeVpcs", "VpcId.1=vpc-" + id}, "400 InvalidVpcID.NotFound: The vpc ID 'vpc-"+id+"' does not exist")
	c.same("an unknown VPC", ec2Call{"DeleteVpc", "VpcId=vpc-" + id}, "400 InvalidVpcID.NotFound: The vpc ID 'vpc-"+id+"' does not exist")
	c.same("an unknown subnet", ec2Call{"DeleteSubnet", "SubnetId=subnet-" + id}, "400 InvalidSubnetID.NotFound: The subnet ID 'subnet-"+id+"' does not exist")
	c.same("an unknown group", ec2Call{"DeleteSecurityGroup", "GroupId=sg-" + id}, "400 InvalidGroup.NotFound: The security group 'sg-"+id+"' does not exist")
	c.same("an unknown ACL", ec2Call{"DeleteNetworkAcl", "NetworkAclId=acl-" + id}, "400 InvalidNetworkAclID.NotFound: The networkAcl ID 'acl-"+id+"' does not exist")
	c.same("`DryRun`", ec2Call{"DescribeVpcs", "DryRun=true"}, "412 DryRunOperation: Request would have succeeded, but DryRun flag is set.")
}

func compareNewResources(c *comparison, vpc string) {
	c.same("a block and a tag", ec2Call{"CreateVpc", "CidrBlock=10.8.0.0/16&TagSpecification.1.ResourceType=vpc&TagSpecification.1.Tag.1.Key=a&TagSpecification.1.Tag.1.Value=b"},
		`{"vpc": {"cidrBlock": "10.8.0.0/16", "dhcpOptionsId": "…", "instanceTenancy": "default", "ipv6CidrBlockAssociationSet": "", "isDefault": "false",
		"ownerId": "111122223333", "state": "pending", "tagSet": [{"key": "a", "value": "b"}], "vpcId": "vpc-…", "cidrBlockAssociationSet": [
			{"associationId": "vpc-cidr-assoc-…", "cidrBlock": "10.8.0.0/16", "cidrBlockState": {"state": "associated"}}]}}`)
	web := ec2Call{"CreateSecurityGroup", "GroupName=web&GroupDescription=web&VpcId=" + vpc}
	c.same("a name and a description", web, `{"groupId": "sg-…", "securityGroupArn": "arn:aws:ec2:us-east-1:111122223333:security-group/sg-…", "return": "true"}`)
	c.same("an existing name", web, "400 InvalidGroup.Duplicate: The security group 'web' already exists for VPC '"+vpc+"'")
	zone := `{"availabilityZoneInfo": [{"groupName": "us-east-1-zg-1", "messageSet": "", "networkBorderGroup": "us-east-1", "optInStatus": "opt-in-not-required",
		"regionName": "us-east-1", "zoneId": "…", "zoneName": "us-east-1a", "zoneState": "available", "zoneType": "availability-zone"`
	c.differs("a zone", ec2Call{"DescribeAvailabilityZones", "ZoneName.1=us-east-1a"}, zone+`, "groupLongName": "US East (N. Virginia) 1"}]}`, zone+`}]}`,
		"keyward omits the display name `GroupLongName`")
}

func compareBlocks(c *comparison, vpc string) {
	subnet := "VpcId=" + vpc + "&CidrBlock="
	c.same("a block of /8", ec2Call{"CreateVpc", "CidrBlock=10.0.0.0/8"}, "400 InvalidVpc.Range: The CIDR '10.0.0.0/8' is invalid.")
	c.same("a block of /29", ec2Call{"CreateVpc", "CidrBlock=10.96.0.0/29"}, "400 InvalidVpc.Range: The CIDR '10.96.0.0/29' is invalid.")
	c.same("a block outside the VPC", ec2Call{"CreateSubnet", subnet + "192.168.0.0/24"}, "400 InvalidSubnet.Range: The CIDR '192.168.0.0/24' is invalid.")
	c.same("a block with another subnet", ec2Call{"CreateSubnet", subnet + "10.7.0.0/25"},
		"400 InvalidSubnet.Conflict: The CIDR '10.7.0.0/25' conflicts with another subnet")
}

func compareAttributes(c *comparison, vpc, subnet string) {
	c.same("two attributes", ec2Call{"ModifyVpcAttribute", "EnableDnsSupport.Value=false&EnableDnsHostnames.Value=true&VpcId=" + vpc},
		"400 InvalidParameterCombination: Fields for multiple attribute types specified: enableDnsHostnames, enableDnsSupport")
	c.same("two attributes", ec2Call{"ModifySubnetAttribute", "MapPublicIpOnLaunch.Value=false&AssignIpv6AddressOnCreation.Value=true&SubnetId=" + subnet},
		"400 InvalidParameterCombination: Only one subnet attribute can be modified at a time. "+
			"Provided attributes: [assignIpv6AddressOnCreation, mapPublicIpOnLaunch]")
	network := c.create("CreateNetworkInterface", "SubnetId="+subnet, "networkInterface", "networkInterfaceId")
	c.same("two attributes", ec2Call{"ModifyNetworkInterfaceAttribute", "Description.Value=new&SourceDestCheck.Value=false&NetworkInterfaceId=" + network},
		"400 InvalidParameterCombination: Fields for multiple attribute types specified: description, sourceDestCheck")
	c.differs("an ID and a page size", ec2Call{"DescribeNetworkInterfaces", "MaxResults=5&NetworkInterfaceId.1=" + network},
		"400 InvalidParameterCombination: The parameter NetworkInterfaceIds cannot be used with the parameter MaxResults",
		"400 InvalidParameterCombination: The parameter maxResults cannot be used with explicit ids in the request.", "keyward uses the same message for all operations")
	c.must(ec2Call{"DeleteNetworkInterface", "NetworkInterfaceId=" + network})
	gone := "400 InvalidNetworkInterfaceID.NotFound: The networkInterface ID '" + network + "' does not exist"
	c.same("a deleted interface", ec2Call{"DeleteNetworkInterface", "NetworkInterfaceId=" + network}, gone)
	c.same("a deleted interface", ec2Call{"DescribeNetworkInterfaces", "NetworkInterfaceId.1=" + network}, gone)
	c.differs("more secondary addresses than are free", ec2Call{"CreateNetworkInterface", "SecondaryPrivateIpAddressCount=20&SubnetId=" + subnet},
		"400 InsufficientFreeAddressesInSubnet: The specified subnet does not have enough free addresses to satisfy the request.",
		"400 PrivateIpAddressLimitExceeded: The maximum number of private IP addresses for a network interface is 1.", "interfaces have one address")
}

func compareResourceTags(c *comparison, vpc string) {
	c.same("a key with `aws:`", ec2Call{"CreateTags", "Tag.1.Key=aws:reserved-key&Tag.1.Value=x&ResourceId.1=" + vpc},
		"400 InvalidParameterValue: Value ( aws:reserved-key ) for parameter key is invalid. Tag keys starting with 'aws:' are reserved for internal use")
	c.differs("an unknown VPC", ec2Call{"CreateTags", "Tag.1.Key=k&Tag.1.Value=v&ResourceId.1=vpc-0123456789abcdef0"},
		"400 InvalidID: The ID 'vpc-0123456789abcdef0' is not valid",
		"400 InvalidVpcID.NotFound: The vpc ID 'vpc-0123456789abcdef0' does not exist", "keyward returns the error that other operations return for this ID")
	c.same("no ID", ec2Call{"DeleteTags", "Tag.1.Key=k&ResourceId.1=not-a-real-resource-id"}, "400 InvalidID: The ID 'not-a-real-resource-id' is not valid")
	for _, action := range []string{"DescribeTags", "DescribeAvailabilityZones"} {
		c.same("an unknown filter", ec2Call{action, "Filter.1.Name=not-a-real-filter&Filter.1.Value.1=x"},
			"400 InvalidParameterValue: The filter 'not-a-real-filter' is invalid")
	}
}

func compareRules(c *comparison, vpc string) {
	group := "GroupId=" + c.create("CreateSecurityGroup", "GroupName=rules&GroupDescription=rules&VpcId="+vpc, "groupId")
	allow := func(protocol string, port int) string {
		return fmt.Sprintf("%s&IpPermissions.1.IpProtocol=%s&IpPermissions.1.FromPort=%d&IpPermissions.1.ToPort=%d&IpPermissions.1.IpRanges.1.CidrIp=10.0.0.0/8",
			group, protocol, port, port)
	}
	const exists = `400 InvalidPermission.Duplicate: the specified rule "peer: 10.0.0.0/8, `
	rule := c.create("AuthorizeSecurityGroupIngress", allow("tcp", 443), "securityGroupRuleSet", "securityGroupRuleId")
	c.same("an existing rule", ec2Call{"AuthorizeSecurityGroupIngress", allow("tcp", 443)}, exists+`TCP, from port: 443, to port: 443, ALLOW" already exists`)
	c.must(ec2Call{"AuthorizeSecurityGroupIngress", allow("-1", -1)})
	c.same("an existing rule for all protocols, with ports", ec2Call{"AuthorizeSecurityGroupIngress", allow("-1", 0)}, exists+`ALL, ALLOW" already exists`)
	c.same("an unknown rule", ec2Call{"RevokeSecurityGroupIngress", allow("tcp", 80)}, "400 InvalidPermission.NotFound: The specified rule does not exist in this security group.")
	c.same("the ID of an ingress rule", ec2Call{"RevokeSecurityGroupEgress", group + "&SecurityGroupRuleId.1=" + rule},
		"400 InvalidParameterValue: The security group rule ID '"+rule+"' is an ingress rule and may not be specified in a revoke-security-group-egress request.")
}

func compareACLs(c *comparison, vpc string) {
	acl := c.create("CreateNetworkAcl", "VpcId="+vpc, "networkAcl", "networkAclId")
	entry := func(number int, block string) ec2Call {
		return ec2Call{"CreateNetworkAclEntry", fmt.Sprintf("NetworkAclId=%s&RuleNumber=%d&Protocol=-1&RuleAction=allow&Egress=false&CidrBlock=%s", acl, number, block)}
	}
	c.must(entry(100, "10.0.0.0/8"))
	c.same("an equal entry", entry(100, "10.0.0.0/8"), `{"return": "true"}`)
	c.same("the number of another entry", entry(100, "192.0.2.0/24"), "400 NetworkAclEntryAlreadyExists: The network acl entry identified by 100 already exists.")
	c.same("number 40000", entry(40000, "0.0.0.0/0"),
		"400 InvalidParameterValue: Value (40000) for parameter ruleNumber is invalid. Rulenumber must be in range 1..32766")
	c.same("blocks for IPv4 and IPv6", entry(100, "10.0.0.0/8&Ipv6CidrBlock=::/0"),
		"400 InvalidParameterCombination: The parameter cidrBlock cannot be used with the parameter ipv6CidrBlock")
	c.same("an unknown entry", ec2Call{"DeleteNetworkAclEntry", "Egress=false&RuleNumber=200&NetworkAclId=" + acl},
		"400 InvalidNetworkAclEntry.NotFound: no ingress entry with number 200 in network ACL "+acl)

	subnet := c.create("CreateSubnet", "CidrBlock=10.7.2.0/28&VpcId="+vpc, "subnet", "subnetId")
	replace := func(association string) ec2Call {
		return ec2Call{"ReplaceNetworkAclAssociation", "NetworkAclId=" + acl + "&AssociationId=" + association}
	}
	c.same("an unknown association", replace("aclassoc-0123456789abcdef0"),
		"400 InvalidAssociationID.NotFound: The association ID 'aclassoc-0123456789abcdef0' does not exist")
	acls := c.must(ec2Call{"DescribeNetworkAcls", "Filter.1.Name=association.subnet-id&Filter.1.Value.1=" + subnet}).(map[string]any)["networkAclSet"].([]any)
	for _, a := range acls[0].(map[string]any)["associationSet"].([]any) {
		if a := a.(map[string]any); a["subnetId"] == subnet {
			c.must(replace(a["networkAclAssociationId"].(string)))
		}
	}
	c.same("the ACL of a subnet", ec2Call{"DeleteNetworkAcl", "NetworkAclId=" + acl},
		"400 DependencyViolation: The networkAcl '"+acl+"' has dependencies and cannot be deleted.")
}

// compareFullSubnet fills a subnet with 16 addresses, of which five are reserved.
func compareFullSubnet(c *comparison, subnet string) {
	another := ec2Call{"CreateNetworkInterface", "SubnetId=" + subnet}
	for range 11 {
		c.must(another)
	}
	c.same("a full subnet", another, "400 InsufficientFreeAddressesInSubnet: The specified subnet does not have enough free addresses to satisfy the request.")
	c.same("a subnet with interfaces", ec2Call{"DeleteSubnet", "SubnetId=" + subnet}, "400 DependencyViolation: The subnet '"+subnet+"' has dependencies and cannot be deleted.")
}
