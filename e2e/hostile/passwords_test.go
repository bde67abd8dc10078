//go:build long

package hostile

import (
	"crypto/rand"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// guessWithRequests guesses the password of kmsuser through CreateCustomKeyStore, as a caller who may only create key stores. A
// repeated request succeeds only if its password is correct too, so the number of guesses must be limited.
func guessWithRequests(t *testing.T, v *victim) {
	v.disconnectStore(t)
	defer v.connectStore(t)
	right := rand.Text()[:20]
	setKmsuserPassword(t, v, right)
	guesser := guesser(t, v)
	clusters, err := v.CloudHSM().DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
	if err != nil {
		t.Fatal(err)
	}
	repeat := func(password string) error {
		_, err := guesser.CreateCustomKeyStore(t.Context(), &kms.CreateCustomKeyStoreInput{
			CustomKeyStoreName: aws.String("ExampleKeyStore"), CloudHsmClusterId: clusters.Clusters[0].ClusterId,
			TrustAnchorCertificate: aws.String(string(v.anchor)), KeyStorePassword: &password,
		})
		return err
	}
	if err := repeat(right); err != nil {
		t.Errorf("a repeated request: %v", err)
	}
	for range 10 {
		if err := repeat(rand.Text()[:20]); err == nil {
			t.Error("a wrong password is accepted")
		}
	}
	if repeat(right) == nil {
		t.Error("the correct password is still accepted after ten wrong ones")
	}
}

func setKmsuserPassword(t *testing.T, v *victim, password string) {
	t.Helper()
	admin, err := v.logIn(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = admin.Close() }() // the change was confirmed
	if _, err := admin.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, secret.FromString(password)); err != nil {
		t.Fatal(err)
	}
	_, err = v.KMS().UpdateCustomKeyStore(t.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: v.store, KeyStorePassword: &password})
	if err != nil {
		t.Fatal(err)
	}
}

// guesser returns a client of a new user who may only create key stores.
func guesser(t *testing.T, v *victim) *kms.Client {
	t.Helper()
	directory, name := iam.NewFromConfig(v.Config()), aws.String("guesser")
	if _, err := directory.CreateUser(t.Context(), &iam.CreateUserInput{UserName: name}); err != nil {
		t.Fatal(err)
	}
	_, err := directory.PutUserPolicy(t.Context(), &iam.PutUserPolicyInput{UserName: name, PolicyName: name, PolicyDocument: aws.String(
		`{"Version":"2012-10-17","Statement":{"Effect":"Allow","Action":["kms:CreateCustomKeyStore","cloudhsm:DescribeClusters"],"Resource":"*"}}`)})
	if err != nil {
		t.Fatal(err)
	}
	made, err := directory.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: name})
	if err != nil {
		t.Fatal(err)
	}
	config := v.Config()
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	return kms.NewFromConfig(config)
}
