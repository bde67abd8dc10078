package iam_test

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/services/identity/identitytest"
)

// TestTagKeysOfPoliciesAreCaseSensitive pages through keys that differ only in case.
func TestTagKeysOfPoliciesAreCaseSensitive(t *testing.T) {
	w := identitytest.New(t)
	admin, ctx := w.IAM(w.Admin), t.Context()
	policy := w.Managed("own", identitytest.ListKeys)
	_, err := admin.TagPolicy(ctx, &iam.TagPolicyInput{PolicyArn: policy, Tags: []types.Tag{
		{Key: aws.String("a"), Value: aws.String("small")}, {Key: aws.String("A"), Value: aws.String("big")},
	}})
	w.Must(err)
	list := func() string {
		return identitytest.TagByTag(func(marker *string) ([]types.Tag, *string) {
			p, err := admin.ListPolicyTags(ctx, &iam.ListPolicyTagsInput{PolicyArn: policy, MaxItems: aws.Int32(1), Marker: marker})
			w.Must(err)
			return p.Tags, p.Marker
		})
	}
	if got := list(); got != "A=big a=small " {
		t.Errorf("tags %s", got)
	}
	_, err = admin.UntagPolicy(ctx, &iam.UntagPolicyInput{PolicyArn: policy, TagKeys: []string{"a"}})
	w.Must(err)
	if got := list(); got != "A=big " {
		t.Errorf("tags %s", got)
	}
}

func TestUpdateDateIsThatOfTheNewestVersion(t *testing.T) {
	w := identitytest.New(t)
	admin, ctx := w.IAM(w.Admin), t.Context()
	policy := w.Managed("own", identitytest.ListKeys)
	updated := func() time.Time {
		p, err := admin.GetPolicy(ctx, &iam.GetPolicyInput{PolicyArn: policy})
		w.Must(err)
		return *p.Policy.UpdateDate
	}
	made := updated()
	w.Ahead.Store(int64(2 * time.Second))
	_, err := admin.TagPolicy(ctx, &iam.TagPolicyInput{PolicyArn: policy, Tags: []types.Tag{{Key: aws.String("a"), Value: aws.String("b")}}})
	w.Must(err)
	if got := updated(); !got.Equal(made) {
		t.Errorf("a tag moved the date from %v to %v", made, got)
	}
	_, err = admin.CreatePolicyVersion(ctx, &iam.CreatePolicyVersionInput{PolicyArn: policy, PolicyDocument: aws.String(identitytest.DenyKeys)})
	w.Must(err)
	if got := updated(); got.Sub(made) < time.Second {
		t.Errorf("a version left the date at %v", got)
	}
}

// TestUsersManageTheirOwnKeys uses the example policy for this in IAM's documentation.
func TestUsersManageTheirOwnKeys(t *testing.T) {
	w := identitytest.New(t)
	alice := w.User("alice", `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":"iam:*AccessKey*",
		"Resource":"arn:aws:iam::`+identitytest.Account+`:user/${aws:username}"}]}`)
	last := func(id string) error {
		_, err := w.IAM(alice).GetAccessKeyLastUsed(t.Context(), &iam.GetAccessKeyLastUsedInput{AccessKeyId: &id})
		return err
	}
	w.Must(last(alice.AccessKeyID))
	if err := last(w.Admin.AccessKeyID); identitytest.Code(err) != "AccessDenied" {
		t.Errorf("another's key: %v", err)
	}
}

// TestPoliciesMayUseAnyConditionKey uses policies of all kinds with condition keys that no service sets, and a trust
// policy with the condition keys of identity providers.
func TestPoliciesMayUseAnyConditionKey(t *testing.T) {
	w := identitytest.New(t)
	admin, ctx := w.IAM(w.Admin), t.Context()
	const absent = `,"Condition":{"StringNotEquals":{"a":"b"},"Null":{"foo.bar:Baz":"true"},"unknown":{}}`
	allowing := func(action string) string {
		return `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Action":["s3.s:X","` + action + `"],"Resource":"*"` + absent + `}]}`
	}
	managed := w.Managed("any", allowing("iam:ListUsers"))
	alice := w.User("alice", allowing("sts:AssumeRole"))
	_, err := admin.PutUserPermissionsBoundary(ctx, &iam.PutUserPermissionsBoundaryInput{
		UserName: aws.String("alice"), PermissionsBoundary: w.Managed("bound", allowing("sts:*")),
	})
	w.Must(err)
	role := w.Role("role", identitytest.Trusting("arn:aws:iam::"+identitytest.Account+":root", absent), allowing("iam:ListUsers"))
	_, err = admin.AttachRolePolicy(ctx, &iam.AttachRolePolicyInput{RoleName: aws.String("role"), PolicyArn: managed})
	w.Must(err)
	session, err := w.Assume(alice, role, func(in *sts.AssumeRoleInput) { in.Policy = aws.String(allowing("iam:*")) })
	w.Must(err)
	_, err = w.IAM(session).ListUsers(ctx, nil)
	w.Must(err)
	_, err = admin.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: aws.String("role"), PolicyDocument: aws.String(
		identitytest.Trusting("arn:aws:iam::"+identitytest.Account+":root", `,"Condition":{"StringLike":{"token.actions.githubusercontent.com:sub":"repo:a/b:*"}}`))})
	w.Must(err)
	if _, err = w.Assume(alice, role, nil); identitytest.Code(err) != "AccessDenied" {
		t.Errorf("by a key that the request lacks: %v", err)
	}
}
