//go:build long

package doctor

import (
	"slices"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

func TestFrozenAndClosedTeam(t *testing.T) {
	p, team := hostWithTeam(t)
	const encrypt = "aws kms encrypt --key-id $(cat key) --plaintext YQ=="
	p.sh(team.as() + "aws kms create-key --query KeyMetadata.Arn --output text > key; " + encrypt)

	keywardtest.AttachGuardrail(t, p.Config(), team.account, keywardtest.Freeze)
	p.sh(team.as() + "fails " + encrypt)

	frozen := p.survey("", 3)
	findings := frozen.Scopes[1].Clients.Findings
	if len(findings) != 1 || findings[0].Id != "calls-guardrail" || len(frozen.LockedKeys) > 0 {
		t.Errorf("a frozen team has the findings %+v and the locked keys %+v", findings, frozen.LockedKeys)
	}

	p.sh("aws organizations close-account --account-id " + team.account)
	p.sh(team.as() + "fails " + encrypt)

	checks := p.survey("", 0).Scopes[1].Installation
	if !slices.ContainsFunc(checks, func(c diagnosis.Check) bool { return c.Name == diagnosis.CheckScopes }) {
		t.Errorf("the closure is not mentioned: %+v", checks)
	}
}
