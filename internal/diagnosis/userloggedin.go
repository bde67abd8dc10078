package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// userLoggedIn is an open session of kmsuser, because of which KMS cannot change the password.
var userLoggedIn = Trouble{
	Kind: Kind{
		ID: "user-logged-in", Severity: SeverityBroken, Link: LinkUser, Guide: guideConnection, Runbook: "user-logged-in.md",
		look: func(c *chain) []found {
			if !c.failed(kmstypes.ConnectionErrorCodeTypeUserLoggedIn) || c.Log.Known() && c.openSession() == nil {
				return nil
			}
			f := found{
				sentence: "Someone is logged in as kmsuser, so KMS cannot rotate the password.",
				evidence: c.status(), needs: needs{reconnect: true, logout: true},
			}
			if e := c.openSession(); e != nil {
				f.evidence = append(f.evidence, c.logEvidence(e, "kmsuser logged in and has not logged out"))
			}
			return []found{f}
		},
	},
	Code: kmstypes.ConnectionErrorCodeTypeUserLoggedIn,
	Cause: []Call{
		cliCause("user change-password", "Password", newPassword),
		cliCause("login", "Password", newPassword),
		AWSCall("kms", "UpdateCustomKeyStore", "KeyStorePassword", newPassword),
	},
	Hints: []string{
		"KMS has the correct kmsuser password, but it needs exclusive use of that user.",
		"Someone left a CloudHSM CLI session open on this host: `pgrep -af cloudhsm-cli`.",
	},
}
