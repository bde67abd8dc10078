//go:build long

package recorded

import (
	"fmt"
	"strings"
)

func compareGroups(c *comparison, vpc string) {
	own := c.must(ec2Call{"DescribeSecurityGroups", "Filter.1.Name=group-name&Filter.1.Value.1=default&Filter.2.Name=vpc-id&Filter.2.Value.1=" + vpc})
	id := own.(map[string]any)["securityGroupInfo"].([]any)[0].(map[string]any)["groupId"].(string)
	*c.made = append(*c.made, id)
	c.same("the default group", ec2Call{"DeleteSecurityGroup", "GroupId=" + id},
		`400 CannotDelete: the specified group: "`+id+`" name: "default" cannot be deleted by a user`)
	c.same("an unknown name", ec2Call{"DescribeSecurityGroups", "GroupName.1=absent"},
		"400 InvalidGroup.NotFound: The security group 'absent' does not exist in default VPC 'vpc-…'")

	subnet := c.create("CreateSubnet", "CidrBlock=10.7.1.0/28&VpcId="+vpc, "subnet", "subnetId")
	used := c.create("CreateSecurityGroup", "GroupName=used&GroupDescription=used&VpcId="+vpc, "groupId")
	c.must(ec2Call{"CreateNetworkInterface", "SubnetId=" + subnet + "&SecurityGroupId.1=" + used})
	c.same("the group of an interface", ec2Call{"DeleteSecurityGroup", "GroupId=" + used},
		"400 DependencyViolation: resource "+used+" has a dependent object")
}

// ingress returns a request to allow connections from a block.
func ingress(group, protocol string, port int, block string) ec2Call {
	return ec2Call{"AuthorizeSecurityGroupIngress", fmt.Sprintf("GroupId=%s&IpPermissions.1.IpProtocol=%s&IpPermissions.1.FromPort=%d&IpPermissions.1.ToPort=%d"+
		"&IpPermissions.1.IpRanges.1.CidrIp=%s", group, protocol, port, port, block)}
}

func compareProtocols(c *comparison, vpc string) {
	group := c.create("CreateSecurityGroup", "GroupName=protocols&GroupDescription=protocols&VpcId="+vpc, "groupId")
	const peer = "10.9.0.0/16"
	c.same("an address without `/`", ingress(group, "tcp", 443, "203.0.113.5"), "400 InvalidParameterValue: CIDR block 203.0.113.5 is malformed")
	for _, protocol := range []string{"esp", "256", "-2"} {
		c.same("protocol `"+protocol+"`", ingress(group, protocol, 0, peer),
			"400 InvalidParameterValue: Invalid value '"+protocol+"' for IP protocol. Unknown protocol.")
	}
	for _, protocol := range []string{"icmpv6", "58"} {
		c.same("protocol `"+protocol+"` and port 0", ingress(group, protocol, 0, peer),
			"400 InvalidParameterValue: When protocol is 58 and remote-ip-range is specified, port range must either not be specified "+
				"or must be specified as from=-1 and to=-1.")
	}
	rule := func(protocol string, port int) string {
		return fmt.Sprintf(`{"return": "true", "securityGroupRuleSet": [{"cidrIpv4": "%s", "fromPort": "%d", "groupId": "%s", "groupOwnerId": "111122223333",
			"ipProtocol": "%s", "isEgress": "false", "securityGroupRuleArn": "…", "securityGroupRuleId": "sgr-…", "tagSet": "", "toPort": "%d"}]}`,
			peer, port, group, protocol, port)
	}
	c.same("protocol `50` and port 0", ingress(group, "50", 0, peer), rule("50", -1))
	c.same("protocol `all` and port 0", ingress(group, "all", 0, peer), rule("-1", -1))
	c.same("protocol `TCP` and port 0", ingress(group, "TCP", 0, peer), rule("tcp", 0))
	const exists = `400 InvalidPermission.Duplicate: the specified rule "peer: ` + peer + `, `
	c.same("protocol `ALL`, after `all`", ingress(group, "ALL", 0, peer), exists+`ALL, ALLOW" already exists`)
	c.same("protocol `Tcp`, after `TCP`", ingress(group, "Tcp", 0, peer), exists+`TCP, from port: 0, to port: 0, ALLOW" already exists`)

	unknown := "sgr-0123456789abcdef0"
	missing := "400 InvalidSecurityGroupRuleId.NotFound: The security group rule ID '" + unknown + "' does not exist"
	c.same("an unknown rule", ec2Call{"DescribeSecurityGroupRules", "SecurityGroupRuleId.1=" + unknown}, missing)
	c.same("the ID of an unknown rule", ec2Call{"RevokeSecurityGroupEgress", "GroupId=" + group + "&SecurityGroupRuleId.1=" + unknown}, missing)
}

func compareRuleLimit(c *comparison, vpc string) {
	group := c.create("CreateSecurityGroup", "GroupName=full&GroupDescription=full&VpcId="+vpc, "groupId")
	full := ingress(group, "tcp", 4433, "198.18.0.0/32")
	var form strings.Builder
	form.WriteString(full.form)
	for i := 1; i < 60; i++ {
		fmt.Fprintf(&form, "&IpPermissions.1.IpRanges.%d.CidrIp=198.18.0.%d/32", i+1, i)
	}
	c.must(ec2Call{full.action, form.String()})
	c.same("the 61st rule for IPv4", ingress(group, "tcp", 4433, "198.18.1.0/32"),
		"400 RulesPerSecurityGroupLimitExceeded: The maximum number of rules per security group has been reached.")
	c.same("a rule for IPv6, after 60 for IPv4", ec2Call{full.action, "GroupId=" + group + "&IpPermissions.1.IpProtocol=tcp&IpPermissions.1.FromPort=4433" +
		"&IpPermissions.1.ToPort=4433&IpPermissions.1.Ipv6Ranges.1.CidrIpv6=2001:db8::/64"}, `{"return": "true", "securityGroupRuleSet": "…"}`)
}
