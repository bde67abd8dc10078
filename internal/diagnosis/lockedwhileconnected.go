package diagnosis

import "strings"

// lockedOut is part of the message with which KMS then refuses to use keys.
const lockedOut = "locked out"

// lockedWhileConnected: kmsuser was locked out while KMS had no connection to the HSMs, so KMS cannot log in again.
var lockedWhileConnected = Trouble{
	Kind: Kind{
		ID: "locked-while-connected", Severity: SeverityBroken, Link: LinkUser, Guide: guideOperation, Runbook: "locked-while-connected.md",
		explains: []string{"keys-fail", "near-lock-out"},
		look: func(c *chain) []found {
			if !c.connected() {
				return nil
			}
			var proof []Evidence
			if user := c.kmsuser(); user != nil && user.Locked == lockedOnAll {
				proof = append(proof, c.Users.evidence("kmsuser is locked: "+user.Locked))
			}
			if u := c.Use.Value; u != nil && strings.Contains(u.Message, lockedOut) {
				proof = append(proof, c.Use.evidence(u.Message))
			}
			if len(proof) == 0 {
				return nil
			}
			return []found{{
				sentence: "kmsuser is locked out, so KMS cannot log in to the HSMs again.", evidence: proof,
				needs: needs{reconnect: true, password: true},
			}}
		},
	},
	Message: lockedOut,
	Cause: []Call{
		AWSCall("ec2", "RevokeSecurityGroupIngress"), // ends the exclusive login of KMS
		cliCause("login", "Password", "wrong", "EveryHsm", true),
		AWSCall("ec2", "AuthorizeSecurityGroupIngress"),
	},
	Hints: []string{
		"The network was down for a while and has recovered.",
		"During the outage, someone tried to log in as kmsuser with incorrect passwords.",
	},
}
