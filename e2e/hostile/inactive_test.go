//go:build long

package hostile

import (
	"errors"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// TestInactiveAccessKey lets a stranger who knows the key's ID call, and then somebody who has its secret.
func TestInactiveAccessKey(t *testing.T) {
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	users := iam.NewFromConfig(i.Config())
	must.Value(users.CreateUser(t.Context(), &iam.CreateUserInput{UserName: new("app")}))(t)
	key := must.Value(users.CreateAccessKey(t.Context(), &iam.CreateAccessKeyInput{UserName: new("app")}))(t).AccessKey
	must.Value(users.UpdateAccessKey(t.Context(), &iam.UpdateAccessKeyInput{UserName: key.UserName, AccessKeyId: key.AccessKeyId, Status: "Inactive"}))(t)
	flood := func(secret string) (events int) {
		config := i.Config()
		config.Credentials = credentials.NewStaticCredentialsProvider(*key.AccessKeyId, secret, "")
		for range 150 {
			_, err := kms.NewFromConfig(config).Encrypt(t.Context(), &kms.EncryptInput{KeyId: new("alias/a"), Plaintext: []byte("x")})
			f, ok := errors.AsType[smithy.APIError](err)
			if !ok || f.ErrorCode() != "UnrecognizedClientException" || f.ErrorMessage() != "The security token included in the request is invalid." {
				t.Fatal(err)
			}
		}
		pages := cloudtrail.NewLookupEventsPaginator(cloudtrail.NewFromConfig(i.Config()), &cloudtrail.LookupEventsInput{
			LookupAttributes: []types.LookupAttribute{{AttributeKey: types.LookupAttributeKeyEventName, AttributeValue: new("Encrypt")}},
		})
		for pages.HasMorePages() {
			events += len(must.Value(pages.NextPage(t.Context()))(t).Events)
		}
		return events
	}
	if events := flood(strings.Repeat("x", 40)); events != 0 {
		t.Errorf("a stranger has caused %d events", events)
	}
	doctor := exec.CommandContext(t.Context(), i.Binary, "doctor")
	doctor.Env = i.Env()
	if out, err := doctor.CombinedOutput(); err != nil || strings.Contains(string(out), *key.AccessKeyId) {
		t.Errorf("a stranger has raised the alarm: %v\n%s", err, out)
	}
	began := time.Now()
	if events := flood(*key.SecretAccessKey); events < 50 || events > 51+int(time.Since(began)/(10*time.Second)) {
		t.Errorf("%d events in %v", events, time.Since(began))
	}
}
