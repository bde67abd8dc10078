//go:build long

package seeds

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
)

func TestSeededGuardrails(t *testing.T) {
	file := keywardtest.Blocks(t, "../../docs/testing/seed-files.md", "guardrails", "yaml")[0].Text
	listKeys := func(as aws.Config, region string) error {
		as.Region = region
		_, err := kms.NewFromConfig(as).ListKeys(t.Context(), nil)
		return err
	}
	wantAllowed := func(want bool, err error) {
		t.Helper()
		if (err == nil) != want {
			t.Errorf("allowed: want %t, got %v", want, err)
		}
	}

	real := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seed", write(t, file)}})
	wantAllowed(true, listKeys(real.Config(), "us-east-1"))
	wantAllowed(false, listKeys(keywardtest.CreateTeam(t, real.Config(), "444455556666"), "us-east-1"))

	test := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--seed", write(t, file)}})
	wantAllowed(false, listKeys(test.Config(), "us-east-1"))
	wantAllowed(true, listKeys(test.Config(), "eu-west-1"))

	// The same name now has an allowlist.
	allowlist := replaced(t, replaced(t, file, "Deny", "Allow"), "kms:*", "[kms:*, sts:*]")
	must.Value(adminSeed(t, test, allowlist))(t)
	wantAllowed(true, listKeys(test.Config(), "us-east-1"))
	wantAllowed(false, listKeys(test.Config(), "eu-west-1"))

	_, err := iam.NewFromConfig(test.Config()).ListUsers(t.Context(), nil)
	wantAllowed(false, err)
	wantAllowed(true, operatorclient.New(test.Config()).Call(t.Context(), "GetClock", &operator.GetClockInput{}, nil))
}
