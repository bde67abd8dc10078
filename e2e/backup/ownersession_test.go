//go:build long

package backup

import (
	"log/slog"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

func TestOwnerSessionLastsAnHourUnlessRevoked(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	session := must.Get(installation.OwnerSession(t.Context(), installation.Config{
		Data:     i.Data,
		Log:      slog.New(slog.DiscardHandler),
		Progress: func(string, time.Duration) {},
	}))

	wantCode := func(client *kms.Client, code string) {
		t.Helper()
		_, err := client.ListKeys(t.Context(), &kms.ListKeysInput{}, func(o *kms.Options) {
			o.Credentials = credentials.StaticCredentialsProvider{Value: session}
		})
		if apitest.ErrorCode(t, err) != code {
			t.Errorf("got %v, want code %q", err, code)
		}
	}
	restart := func(binary string) {
		i.Stop()
		i.Binary = binary
		i.Up()
	}

	original := i.Binary
	restart(keywardtest.WithWrongClock(t, original, time.Hour))
	wantCode(i.KMSAhead(time.Hour), "ExpiredTokenException")

	restart(original)
	wantCode(i.KMS(), "")

	revoke := keywardtest.Blocks(t, "../../docs/reference/threat-model.md", "revoke-owner", "sh")
	i.Shell(t.TempDir(), keywardtest.Script(revoke), "")
	wantCode(i.KMS(), "UnrecognizedClientException")
}
