//go:build long

package trail

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	api "keyward/internal/operator"
)

// TestDigestEveryHour checks that the Region of the first start gets digests without events. It watches a second account, because
// advancing the clock is an event of the first.
func TestDigestEveryHour(t *testing.T) {
	t.Parallel()
	const account, own, foreign = "444455556666", "eu-west-1", "us-east-1"
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev", "--region", own}})
	i.Stop()
	i = keywardtest.Start(t, keywardtest.Options{Data: i.Data, Args: []string{"--empty", "--dev", "--region", foreign}})
	config := i.Config()
	var made api.CreateAccountOutput
	if err := operatorclient.New(config).Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: aws.String(account)}, &made); err != nil {
		t.Fatal(err)
	}
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	for _, config.Region = range []string{own, foreign} {
		if _, err := kms.NewFromConfig(config).ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil {
			t.Fatal(err)
		}
	}
	digests := func(region string) int {
		found, err := filepath.Glob(filepath.Join(i.Data, "trail/AWSLogs", account, "CloudTrail-Digest", region, "*/*/*/*.sig"))
		if err != nil {
			t.Fatal(err)
		}
		return len(found)
	}
	for n := 1; n <= 3; n++ {
		i.Shell(t.TempDir(), "keyward clock advance 1h", "")
		i.Await(fmt.Sprint("digest ", n), func() bool { return digests(own) == n && digests(foreign) > 0 })
	}
	if n := digests(foreign); n != 1 {
		t.Errorf("%s has %d digests, want 1", foreign, n)
	}
	if out := i.Shell(t.TempDir(), "keyward admin trail verify", ""); !strings.HasSuffix(out, ": valid\n") {
		t.Errorf("trail verify printed %q", out)
	}
}
