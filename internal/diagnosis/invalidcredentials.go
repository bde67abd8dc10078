package diagnosis

import (
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/hsm/hsmproto"
)

// invalidCredentials: the password that KMS has is not kmsuser's.
var invalidCredentials = Trouble{
	Kind: Kind{
		ID: "invalid-credentials", Severity: SeverityBroken, Link: LinkUser, Guide: guidePassword, Runbook: "invalid-credentials.md",
		look: func(c *chain) []found {
			if !c.failed(kmstypes.ConnectionErrorCodeTypeInvalidCredentials) {
				return nil
			}
			f := found{
				sentence: "The password that KMS has is not kmsuser's.",
				evidence: c.status(), needs: needs{reconnect: true, password: true},
			}
			if e := c.lastEntry(hsmproto.AuditChangePswd); e != nil {
				f.evidence = append(f.evidence, c.logEvidence(e, "kmsuser's password was changed"))
			}
			return []found{f}
		},
	},
	Code:  kmstypes.ConnectionErrorCodeTypeInvalidCredentials,
	Cause: []Call{cliCause("user change-password", "Password", newPassword)},
	Hints: []string{
		"The HSMs are fine, and KMS reaches them.",
		"Somebody has changed the password of kmsuser in the cluster.",
	},
}
