package server

import (
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

func (s *lockSite) wantLocked(as aws.Config, in operator.ListLockedKeysInput, want ...string) operator.ListLockedKeysOutput {
	s.Helper()
	var out operator.ListLockedKeysOutput
	must.Do(s, operatorclient.New(as).Call(s.Context(), "ListLockedKeys", &in, &out))

	var got []string
	for _, k := range out.Keys {
		got = append(got, k.KeyArn)
	}

	slices.Sort(got)
	if slices.Sort(want); !slices.Equal(got, want) || out.Incomplete {
		s.Errorf("got %+v, want %q", out, want)
	}
	return out
}

// Each pair of keys has the same policy text, but only the one that was created later is locked.
func TestLockedKeysAmongSimilarOnes(t *testing.T) {
	s := newLockSite(t)
	ctx := t.Context()
	admin := s.adminConfig()
	everything := statement("Allow", arn.Root(installation.DefaultAccount), "kms:*")

	create := func(spec types.KeySpec, usage types.KeyUsageType, policy string) string {
		in := &kms.CreateKeyInput{KeySpec: spec, KeyUsage: usage, Policy: &policy, BypassPolicyLockoutSafetyCheck: true}
		return *must.Value(s.admin.CreateKey(ctx, in))(t).KeyMetadata.Arn
	}
	bySpec := policyOf(everything, `{"Effect":"Deny","Principal":"*","Action":"kms:*","Resource":"*",
		"Condition":{"StringEquals":{"kms:KeySpec":"HMAC_256"}}}`)
	create("", "", bySpec)
	lockedBySpec := create(types.KeySpecHmac256, types.KeyUsageTypeGenerateVerifyMac, bySpec)

	first, lockedByARN := s.createKey(admin, everything), s.createKey(admin, everything)
	byARN := policyOf(everything,
		fmt.Sprintf(`{"Effect":"Deny","Principal":"*","Action":"kms:*","Resource":%q}`, lockedByARN))
	for _, key := range []string{first, lockedByARN} {
		in := &kms.PutKeyPolicyInput{KeyId: &key, Policy: &byARN, BypassPolicyLockoutSafetyCheck: true}
		must.Value(s.admin.PutKeyPolicy(ctx, in))(t)
	}

	user, _ := s.createUser(admin, "app")
	rebound := s.createKey(admin, everything)
	lockedByBinding := s.createKey(admin, statement("Allow", user, "kms:*"))
	s.deleteUser(admin, "app")
	s.createUser(admin, "app")
	must.Value(s.admin.PutKeyPolicy(ctx, &kms.PutKeyPolicyInput{
		KeyId: &rebound, Policy: new(s.storedPolicy(lockedByBinding)), BypassPolicyLockoutSafetyCheck: true,
	}))(t)

	must.Value(s.admin.DescribeKey(ctx, &kms.DescribeKeyInput{KeyId: new("alias/aws/s3")}))(t)
	s.wantLocked(admin, operator.ListLockedKeysInput{}, lockedBySpec, lockedByARN, lockedByBinding)
}

func TestLockedKeyPendingDeletion(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	name, user := s.createUser(admin, "app")
	key := s.createKey(admin, statement("Allow", name, "kms:*"))
	must.Value(kms.NewFromConfig(user).ScheduleKeyDeletion(t.Context(), &kms.ScheduleKeyDeletionInput{KeyId: &key}))(t)
	s.wantLocked(admin, operator.ListLockedKeysInput{WithoutPrincipalArn: &name}, key)
	s.deleteUser(admin, "app")

	s.wantLocked(admin, operator.ListLockedKeysInput{})
	s.wantLocked(admin, operator.ListLockedKeysInput{KeyId: &key}, key)

	if got := s.reset(operator.PolicyReset{Key: key}); !got.Changes || got.DeletionDate == nil {
		t.Errorf("got %+v", got)
	}
}

func TestWhoSeesLockedKeys(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()
	abroad := s.strangers.Copy()
	abroad.Region = "eu-west-1"

	own, ofTeam, ofTeamAbroad := s.lockKey(admin), s.lockKey(s.strangers), s.lockKey(abroad)
	all := operator.ListLockedKeysInput{}

	s.wantLocked(admin, all, own, ofTeam, ofTeamAbroad)
	s.wantLocked(s.strangers, operator.ListLockedKeysInput{KeyId: &own})

	seen := s.wantLocked(s.strangers, all, ofTeam, ofTeamAbroad)
	if got := seen.Keys[0].DeletedPrincipals; !slices.Equal(got, []string{arn.IAM(strangerAccount, "user/platform")}) {
		t.Errorf("the deleted principals are %q", got)
	}

	_, auditor := s.createUser(s.strangers, "auditor")
	s.refusedWith("AccessDeniedException", operatorclient.New(auditor).Call(t.Context(), "ListLockedKeys", &all, nil))

	s.putUserPolicy(s.strangers, "auditor", `{"Effect":"Allow","Resource":"*",
		"Action":["kms:ListKeys","iam:GetAccountAuthorizationDetails"],
		"Condition":{"StringEquals":{"aws:RequestedRegion":"us-east-1"}}}`)
	if seen := s.wantLocked(auditor, all, ofTeam); seen.Keys[0].DeletedPrincipals != nil {
		t.Errorf("the auditor sees %+v", seen)
	}
}

func TestKeysThatDeletionWouldLock(t *testing.T) {
	s := newLockSite(t)
	admin := s.adminConfig()

	user, _ := s.createUser(admin, "app")
	role := arn.IAM(installation.DefaultAccount, "role/ops")
	session := arn.STS(installation.DefaultAccount, "assumed-role/ops/job")

	ofUser := s.createKey(admin, statement("Allow", user, "kms:*"), statement("Allow", s.grantee, "kms:Encrypt"))
	ofSession := s.createKey(admin, statement("Allow", session, "kms:*"))
	s.createKey(admin, statement("Allow", user, "kms:*"), statement("Allow", role, "kms:PutKeyPolicy"))
	s.lockKey(admin)

	s.wantLocked(admin, operator.ListLockedKeysInput{WithoutPrincipalArn: &user}, ofUser)
	s.wantLocked(admin, operator.ListLockedKeysInput{WithoutPrincipalArn: &role}, ofSession)
	s.wantLocked(admin, operator.ListLockedKeysInput{WithoutPrincipalArn: &s.grantee})
}
