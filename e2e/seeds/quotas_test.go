//go:build long

package seeds

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/services/kms/access"
)

// TestSeedsAndRequestQuotas has quotas that admit one call in a quarter of an hour.
func TestSeedsAndRequestQuotas(t *testing.T) {
	const file = `
users: [{name: app, accessKey: {id: test, secret: test}, policies: [PowerUserAccess]}]
keys: [{aliases: [alias/a]}, {aliases: [alias/b], replicas: [eu-west-1]}]
`
	args := []string{"--dev", "--seed", write(t, file), "--request-quotas", "aws"}
	for _, name := range []string{"DescribeKey", "CreateAlias", "CreateKey", "DescribeCustomKeyStores", "Cryptographic operations (symmetric)"} {
		args = append(args, "--request-quota", name+"=0.001")
	}
	i := keywardtest.Start(t, keywardtest.Options{Args: args})
	if out, err := adminSeed(t, i, "keys: [{aliases: [alias/c]}, {aliases: [alias/d]}]"); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	describe := func(c aws.Config) error {
		client := kms.NewFromConfig(c, func(o *kms.Options) { o.Retryer = aws.NopRetryer{} })
		_, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: aws.String("alias/d")})
		return err
	}
	if err := describe(i.Config()); err != nil {
		t.Errorf("the seeds have used up the quota: %v", err)
	}
	pretender := i.Config()
	pretender.Credentials, pretender.AppID = credentials.NewStaticCredentialsProvider("test", "test", ""), access.SetupAppID
	for name, c := range map[string]aws.Config{"the administrator": i.Config(), "a user with the seeds' user agent": pretender} {
		if err := describe(c); err == nil || !strings.Contains(err.Error(), "ThrottlingException") {
			t.Errorf("%s is not throttled: %v", name, err)
		}
	}

	client := kms.NewFromConfig(i.Config(), func(o *kms.Options) { o.Retryer, o.AppID = aws.NopRetryer{}, access.SetupAppID })
	for _, throttled := range []bool{false, true} {
		_, err := client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: aws.String("alias/d"), Plaintext: []byte("text")})
		if (err != nil) != throttled {
			t.Errorf("Encrypt with the seeds' user agent: %v, want throttled: %t", err, throttled)
		}
	}
}
