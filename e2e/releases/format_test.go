//go:build long

package releases

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

// Longer ciphertexts could overflow a column, so an upgrade must not switch a key.
func TestExistingKeysKeepTheirFormat(t *testing.T) {
	for _, name := range []string{"79890aa1", "79890aa1-serve"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			i, saved := openTwice(t, unpack(t, archive(name)))

			wantSize := func(key string, want int) {
				t.Helper()
				in := &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: "AES_256"}
				if got := len(must.Value(i.KMS().GenerateDataKey(t.Context(), in))(t).CiphertextBlob); got != want {
					t.Errorf("%s writes %d bytes, want %d", key, got, want)
				}
			}
			wantSize("alias/app", 121)
			wantSize(*apitest.CreateKey(t, i), 184)

			i.Shell("", `notes() { { keyward doctor --json || true; } | jq '.installation | map(select(.name == "format")) | length'; }
				test "$(notes)" = 1
				keyward admin key set-format aws --all
				test "$(notes)" = 0`, "")

			wantSize("alias/app", 184)
			saved.checkCalls(t, i)
		})
	}
}
