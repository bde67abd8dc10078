package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// userNotFound: the HSMs have no crypto user kmsuser.
var userNotFound = Trouble{
	Kind: Kind{
		ID: "user-not-found", Severity: SeverityBroken, Link: LinkUser, Guide: guideConnection, Runbook: "user-not-found.md",
		explains: []string{"reconnect", "keys-fail"},
		look: func(c *chain) []found {
			user, reported := c.kmsuser(), c.failed(kmstypes.ConnectionErrorCodeTypeUserNotFound)
			f := found{evidence: c.status(), needs: needs{reconnect: true}}
			switch {
			case c.Users.Known() && user == nil:
				f.sentence = "The crypto user kmsuser does not exist in the cluster."
				f.evidence = append([]Evidence{c.Users.evidence("no crypto user kmsuser")}, f.evidence...)
				f.needs.user = true
			case user != nil && user.Coverage != fullCoverage:
				f.sentence = "The crypto user kmsuser is missing from some of the cluster's HSMs."
				f.evidence = append([]Evidence{c.Users.evidence("cluster-coverage " + user.Coverage)}, f.evidence...)
				f.needs.user, f.needs.password = true, true
			case reported && user != nil:
				f.sentence = "The crypto user kmsuser did not exist when KMS tried to connect. " +
					"It exists now, but KMS needs its password."
				f.needs.password = true
			case reported:
				f.sentence = "KMS could not find the crypto user kmsuser in the cluster."
				f.needs.user = true
			default:
				return nil
			}
			return []found{f}
		},
	},
	Code: kmstypes.ConnectionErrorCodeTypeUserNotFound, Keyless: true,
	Cause: []Call{cliCause("user delete")},
	Hints: []string{
		"Run `user list` in CloudHSM CLI to see which user is missing.",
	},
}
