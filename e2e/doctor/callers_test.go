//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"slices"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// wantFindings checks the doctor's exit status and the IDs of all findings.
func wantFindings(t *testing.T, i *keywardtest.Installation, status int, want ...string) {
	t.Helper()
	out, gotStatus := run(t, i, nil, "doctor", "--json")

	var report diagnosis.Report
	must.Do(t, json.Unmarshal([]byte(out), &report))

	var got []string
	for _, part := range report.Parts() {
		for _, finding := range part.Findings {
			got = append(got, finding.Id)
		}
	}
	if gotStatus != status || !slices.Equal(got, want) {
		t.Fatalf("got status %d and %q, want %d and %q:\n%s", gotStatus, got, status, want, out)
	}
}

func TestCallerWithoutAccessIsNoOutage(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	ctx := t.Context()
	admin := i.KMS()

	key := createKeys(t, i, 1, kms.CreateKeyInput{})[0]
	must.Value(admin.CreateAlias(ctx, &kms.CreateAliasInput{AliasName: new(alias), TargetKeyId: &key}))(t)
	encrypted := must.Value(admin.Encrypt(ctx, &kms.EncryptInput{KeyId: &key, Plaintext: []byte("x")}))(t)

	intern, _ := user(t, i, "intern", fmt.Sprintf(everythingBut, "kms:*"))
	callAsIntern := func(code string) {
		encrypt(t, intern, key, "a", 1, code)
		encrypt(t, intern, alias, "a", 1, code)
		for _, name := range []*string{nil, &key} {
			in := &kms.DecryptInput{KeyId: name, CiphertextBlob: encrypted.CiphertextBlob}
			if _, err := kms.NewFromConfig(intern).Decrypt(ctx, in); err == nil {
				t.Fatal("the intern can decrypt")
			}
		}
		wantFindings(t, i, 0)
	}

	must.Value(admin.DisableKey(ctx, &kms.DisableKeyInput{KeyId: &key}))(t)
	callAsIntern("AccessDenied")

	must.Value(admin.ScheduleKeyDeletion(ctx, &kms.ScheduleKeyDeletionInput{KeyId: &key}))(t)
	callAsIntern("AccessDenied")

	i.Shell(t.TempDir(), "keyward clock advance 31d", "")
	i.Await("the deletion", func() bool { return len(must.Value(admin.ListKeys(ctx, nil))(t).Keys) == 0 })
	callAsIntern("NotFoundException")

	encrypt(t, i.Config(), key, "a", 1, "NotFoundException")
	encrypt(t, intern, key, "a", 1, "NotFoundException")
	wantFindings(t, i, 1, "calls-deleted-key")
}

func TestChangedTrustPolicy(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	ctx := t.Context()
	admin := iam.NewFromConfig(i.Config())

	batch, _ := user(t, i, "batch", onlyTenantA)
	shop, _ := user(t, i, "shop", onlyTenantA)
	intern, _ := user(t, i, "intern", onlyTenantA)

	policy := func(name string) *string {
		return new(`{"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sts:AssumeRole",
			"Principal": {"AWS": "arn:aws:iam::111122223333:user/` + name + `"}}]}`)
	}
	role := must.Value(admin.CreateRole(ctx, &iam.CreateRoleInput{
		RoleName: new("payroll"), Path: new("/jobs/"), AssumeRolePolicyDocument: policy("batch"),
	}))(t).Role

	trust := func(name string) {
		in := &iam.UpdateAssumeRolePolicyInput{RoleName: role.RoleName, PolicyDocument: policy(name)}
		must.Value(admin.UpdateAssumeRolePolicy(ctx, in))(t)
	}
	assume := func(caller aws.Config, allowed bool) {
		in := &sts.AssumeRoleInput{RoleArn: role.Arn, RoleSessionName: new("job")}
		if _, err := sts.NewFromConfig(caller).AssumeRole(ctx, in); (err == nil) != allowed {
			t.Fatalf("got %v, want allowed = %t", err, allowed)
		}
	}

	assume(batch, true)
	trust("shop")
	assume(intern, false)
	wantFindings(t, i, 0)

	for range 60 { // more than a page of events
		assume(shop, true)
	}
	assume(batch, false)
	wantFindings(t, i, 3, "calls-role")

	trust("batch")
	wantFindings(t, i, 0)

	assume(batch, true)
	must.Value(admin.DeleteRole(ctx, &iam.DeleteRoleInput{RoleName: role.RoleName}))(t)
	assume(batch, false)
	wantFindings(t, i, 3, "calls-role")
}
