package diagnosis

import kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

// userMfa is multi-factor authentication of kmsuser, with which KMS can never log in.
var userMfa = Trouble{
	Kind: Kind{
		ID: "user-mfa", Severity: SeverityBroken, Link: LinkUser, Guide: guideRequirements, Runbook: "user-mfa.md",
		explains: []string{"reconnect", "invalid-credentials", "internal-error", "keys-fail"},
		look: func(c *chain) []found {
			user := c.kmsuser()
			if user == nil || !user.MFA || c.connected() && c.Use.Value == nil {
				return nil
			}
			return []found{{
				sentence: "kmsuser has multi-factor authentication enabled, so KMS cannot log in.",
				evidence: append([]Evidence{c.Users.evidence("kmsuser has MFA enabled")}, c.status()...),
				needs:    needs{reconnect: true, password: true, mfa: true},
			}}
		},
	},
	Code: kmstypes.ConnectionErrorCodeTypeInvalidCredentials,
	Cause: []Call{
		cliCause("user change-mfa token-sign", "ChangePassword", newPassword),
		AWSCall("kms", "UpdateCustomKeyStore", "KeyStorePassword", newPassword),
	},
	Hints: []string{
		"KMS has the correct kmsuser password, but a password is no longer enough.",
		"Someone tightened the cluster's security. Run `user list` in CloudHSM CLI to see how.",
	},
}
