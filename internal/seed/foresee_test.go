package seed_test

import (
	"strings"
	"testing"

	"keyward/internal/seed"
)

func TestForesee(t *testing.T) {
	allow := func(principal, action string) string {
		return `{Effect: Allow, Principal: {AWS: "` + principal + `"}, Action: "` + action + `", Resource: "*"},`
	}
	owner := allow("111122223333", "kms:*")
	for statements, want := range map[string]string{
		owner + allow("arn:aws:iam::111122223333:user/app", "kms:Sign"):                          "",
		allow("444455556666", "kms:*") + allow("arn:aws:iam::444455556666:user/app", "kms:Sign"): "",

		owner + allow("arn:aws:iam::111122223333:user/ap", "kms:Sign"): "does not create the principal arn:aws:iam::111122223333:user/ap,",
		owner + allow("444455556666", "kms:Sign"):                      "does not create the principal 444455556666,",
		owner + allow("arn:aws-cn:iam::111122223333:root", "kms:Sign"): "arn:aws-cn:iam::111122223333:root is in another partition",
		allow("arn:aws:iam::111122223333:user/app", "kms:*"):           "user/admin would be unable to change the policy again, because no statement allows",
	} {
		f, err := seed.Parse("seed.yaml", []byte("users: [{name: app}]\nkeys: [{id: 1234abcd-12ab-34cd-56ef-1234567890ab, policy: {Statement: ["+statements+"]}}]"))
		if err != nil {
			t.Fatal(err)
		}
		found := f.Foresee("111122223333")
		if want == "" && len(found) > 0 || want != "" && (len(found) != 1 || found[0].Line != 2 || !strings.Contains(found[0].Text, want)) {
			t.Errorf("%s: %v, want %q", statements, found, want)
		}
	}
}
