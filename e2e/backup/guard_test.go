//go:build long

package backup

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

// idleKey creates a key with a guard of keys in use, and lets the guard expire.
func idleKey(t *testing.T, i *keywardtest.Installation) *types.KeyMetadata {
	t.Helper()
	guarded := &kms.CreateKeyInput{Policy: new(`{"Statement":[{"Effect":"Allow","Principal":"*","Action":"kms:*","Resource":"*"},
		{"Effect":"Deny","Principal":"*","Action":"kms:DisableKey","Resource":"*",
		"Condition":{"NumericLessThan":{"kms:TrailingDaysWithoutKeyUsage":30}}}]}`)}
	key := must.Value(i.KMS().CreateKey(t.Context(), guarded))(t).KeyMetadata
	i.Shell(t.TempDir(), `keyward clock advance 744h --data "$KEYWARD_DATA"`, "")
	return key
}

// TestGuardAfterRestore restores an idle key. The original may have used it after the backup, unless that has closed it.
func TestGuardAfterRestore(t *testing.T) {
	t.Parallel()
	dir, args := t.TempDir(), []string{"--empty", "--dev"}
	i := keywardtest.Start(t, keywardtest.Options{Args: args})
	key := idleKey(t, i)
	i.Shell(dir, `echo correct horse battery staple >passphrase; chmod 600 passphrase
		keyward admin backup --data "$KEYWARD_DATA" --to open.kwb --passphrase-file passphrase
		keyward admin backup --data "$KEYWARD_DATA" --to closed.kwb --passphrase-file passphrase --close
		for name in open closed; do keyward admin restore $name.kwb --data $name --passphrase-file passphrase; done`, "")
	for name, refused := range map[string]bool{"open": true, "closed": false} {
		restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, name), Args: args})
		usage := must.Value(restored.KMS().GetKeyLastUsage(t.Context(), &kms.GetKeyLastUsageInput{KeyId: key.KeyId}))(t)
		if restarted := usage.TrackingStartDate.Sub(*key.CreationDate) >= 744*time.Hour; restarted != refused {
			t.Errorf("%s: tracked since %v", name, usage.TrackingStartDate)
		}
		_, err := restored.KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: key.KeyId})
		if !refused {
			must.Do(t, err)
		} else if apitest.ErrorCode(t, err) != "AccessDeniedException" {
			t.Errorf("%s: disabling the key: %v", name, err)
		}
	}
}

func TestGuardAfterLostEvents(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}})
	key := idleKey(t, i)
	apitest.EncryptText(t, i, key.KeyId)
	apitest.CreateKey(t, i) // a change notes the journal's end
	i.Kill()
	must.Do(t, os.RemoveAll(filepath.Join(i.Data, "events")))
	i.Up()
	if _, err := i.KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: key.KeyId}); apitest.ErrorCode(t, err) != "AccessDeniedException" {
		t.Errorf("disabling a key whose use was lost: %v", err)
	}
}
