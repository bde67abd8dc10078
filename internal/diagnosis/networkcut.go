package diagnosis

// cutNetwork: the cluster's security group does not let KMS in.
var cutNetwork = Trouble{
	Kind: Kind{
		ID: "network-cut", Severity: SeverityBroken, Link: LinkNetwork, Guide: guideOperation, Runbook: "network-cut.md",
		explains: []string{"reconnect", "keys-fail", "unreachable-hsm", "missing-rule"}, look: networkCut,
	},
	Cause: []Call{AWSCall("ec2", "RevokeSecurityGroupIngress")},
	Hints: []string{
		"The HSMs are active, but KMS cannot reach them.",
		"The cluster's security group is missing a rule.",
	},
}

// networkCut finds missing rules of the cluster's security group. KMS requires them before it connects, and the connections of a
// connected store need them.
func networkCut(c *chain) []found {
	if c.connected() && len(c.unreachable()) == 0 {
		return nil
	}
	return c.foundCuts(c.groupCuts())
}
