package diagnosis

import (
	"strings"

	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/keystore"
)

// invalidCredentials: the password that KMS has is not kmsuser's.
var invalidCredentials = Trouble{
	Kind: Kind{
		ID: "invalid-credentials", Severity: SeverityBroken, Link: LinkUser, Guide: guidePassword, Runbook: "invalid-credentials.md",
		explains: []string{"keys-fail"},
		look: func(c *chain) []found {
			rejected := c.Use.Value != nil && strings.Contains(c.Use.Value.Message, keystore.PasswordRejected) && (c.kmsuser() != nil || !c.Users.Known())
			if !rejected && !c.failed(kmstypes.ConnectionErrorCodeTypeInvalidCredentials) {
				return nil
			}
			f := found{
				sentence: "The kmsuser password stored in KMS does not match the one in the cluster.",
				evidence: append(c.failedUse(), c.status()...), needs: needs{reconnect: true, password: true},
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
		"The HSMs are healthy, and KMS can reach them.",
		"Someone changed the kmsuser password in the cluster.",
	},
}
