package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// userLockedOut: there were too many logins as kmsuser with a wrong password, so the HSMs refuse even the right one.
var userLockedOut = Trouble{
	Kind: Kind{
		ID: "user-locked-out", Severity: SeverityBroken, Link: LinkUser, Guide: guidePassword, Runbook: "user-locked-out.md",
		explains: []string{"reconnect", "near-lock-out"},
		look: func(c *chain) []found {
			user, reported := c.kmsuser(), c.failed(kmstypes.ConnectionErrorCodeTypeUserLockedOut)
			f := found{evidence: c.status(), needs: needs{reconnect: true, password: true}}
			switch {
			case c.connected():
				return nil
			case user != nil && user.Locked != lockedNowhere:
				f.sentence = "kmsuser is locked out. Even the correct password is rejected until an HSM admin resets " +
					"the password."
				f.evidence = append([]Evidence{c.Users.evidence("kmsuser is locked: " + user.Locked)}, f.evidence...)
			case reported && user != nil:
				f.sentence = "kmsuser was locked out. Its password has since been reset, but KMS does not have the new password."
			case reported:
				f.sentence = "kmsuser was locked out when KMS tried to connect."
			default:
				return nil
			}
			return []found{f}
		},
	},
	Code:  kmstypes.ConnectionErrorCodeTypeUserLockedOut,
	Cause: []Call{cliCause("login", "Password", "wrong")},
	Hints: []string{
		"KMS has the correct kmsuser password.",
		"Someone tried to log in with incorrect passwords. Run `user list` in CloudHSM CLI to see the result.",
	},
}
