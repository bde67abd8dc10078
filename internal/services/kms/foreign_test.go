package kms_test

import (
	"testing"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/access"
)

// The caller's account must agree to another account's key, by an IAM policy or by making the grant. Explanations decide like calls.
func TestForeignGrants(t *testing.T) {
	w := newWorld(t, kms.Limits{})
	k := w.keyWith(statement("Allow", `{"AWS":"`+mallory.Account+`"}`, `"kms:CreateGrant"`, ""))
	in := &awskms.DecryptInput{CiphertextBlob: w.encrypt(*k.KeyId, "x", nil)}
	decrypts := func(when string, want bool, policies ...*policy.Policy) {
		t.Helper()
		if _, err := w.as(mallory, policies...)("Decrypt", in); want != (err == nil) || want == fault.Is(err, "AccessDeniedException") {
			t.Errorf("%s: %v", when, err)
		}
		p := &policy.Principal{Caller: mallory, Identity: policies}
		if x, err := w.service.Access.Explain(t.Context(), access.Explain{Principal: p, Action: "kms:Decrypt", Key: *k.Arn}); err != nil || x.Allowed != want {
			t.Errorf("%s: explained as %v, %v", when, x, err)
		}
	}
	g := w.grant(k, mallory.ARN, "Decrypt", "RetireGrant")
	w.restart(kms.Limits{})
	decrypts("with the owner's grant", false)
	decrypts("with the owner's grant and IAM", true, everything)
	if _, err := w.as(mallory)("RetireGrant", &awskms.RetireGrantInput{GrantToken: g.GrantToken}); err != nil {
		t.Errorf("retiring needs no IAM policy: %v", err)
	}
	own := &awskms.CreateGrantInput{KeyId: k.Arn, GranteePrincipal: &mallory.ARN, Operations: []types.GrantOperation{"Decrypt"}}
	if _, err := w.as(mallory, everything)("CreateGrant", own); err != nil {
		t.Fatal(err)
	}
	decrypts("with a grant of the caller's account", true)
}
