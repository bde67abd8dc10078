//go:build long

package bench

import (
	"fmt"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const teamAccount = "444455556666"

// The guardrails have one statement each. Most of them match the calls, whose conditions then decide.
var (
	benchSCPs = []string{
		`"NotAction":["iam:*","sts:*","organizations:*","support:*","cloudfront:*","route53:*"],
			"Condition":{"StringNotEquals":{"aws:RequestedRegion":["eu-west-1","us-east-1"]}}`,
		`"Action":"*","Condition":{"ArnLike":{"aws:PrincipalArn":"arn:aws:iam::*:root"}}`,
		`"Action":"kms:ScheduleKeyDeletion",
			"Condition":{"NumericLessThan":{"kms:ScheduleKeyDeletionPendingWindowInDays":"30"}}`,
		`"Action":["cloudtrail:StopLogging","cloudtrail:DeleteTrail","organizations:LeaveOrganization"]`,
		`"Action":"kms:*","Condition":{"StringNotEquals":{"aws:ResourceAccount":"${aws:PrincipalAccount}"},
			"Null":{"aws:ResourceAccount":"false"}}`,
	}
	benchRCPs = []string{
		`"Action":["kms:*","sts:*"],"Condition":{"BoolIfExists":{"aws:SecureTransport":"false"}}`,
		`"Action":"kms:*","Condition":{"StringNotEquals":{"aws:PrincipalAccount":"${aws:ResourceAccount}"}}`,
		`"Action":["kms:*","s3:*","sqs:*"],"Condition":{"NotIpAddress":{"aws:SourceIp":["10.0.0.0/8","127.0.0.0/8"]}}`,
		`"Action":["kms:CreateKey","kms:PutKeyPolicy"],"Condition":{"Bool":{"kms:BypassPolicyLockoutSafetyCheck":"true"}}`,
		`"Action":"sts:AssumeRoleWithWebIdentity"`,
	}
)

// compareGuardrails measures the same team with and without five guardrails of each kind.
func (r *realistic) compareGuardrails(b *testing.B, kind string, like *site) {
	var sites []*site
	for _, name := range []string{"team with guardrails", "team"} {
		s := r.startEmpty(b, kind, "")
		s.name = name
		s.company = newCompany(b, keywardtest.CreateTeam(b, *s.admin, teamAccount))
		sites = append(sites, s)
	}

	admin := *sites[0].admin
	root := must.Get(organizations.NewFromConfig(admin).ListRoots(b.Context(), nil)).Roots[0].Id
	attach := func(policyType types.PolicyType, common string, statements []string) {
		for n, statement := range statements {
			content := `{"Version":"2012-10-17","Statement":{"Effect":"Deny","Resource":"*",` + common + statement + `}}`
			keywardtest.AttachGuardrail(b, admin, []string{*root, teamAccount}[n%2], keywardtest.Guardrail{
				Type: policyType, Name: aws.String(fmt.Sprint(n)), Content: &content,
			})
		}
	}
	attach(types.PolicyTypeServiceControlPolicy, "", benchSCPs)
	attach(types.PolicyTypeResourceControlPolicy, `"Principal":"*",`, benchRCPs)

	r.compareCosts(b, sites, like)
}
