//go:build long

package kms

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
)

// TestKeyLifePage follows docs/keys/key-lifecycle.md, and advances the clock through the guard and the waiting period.
func TestKeyLifePage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i, dir := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--dev"}}), t.TempDir()
	page := func(name string) string {
		return keywardtest.Script(keywardtest.Blocks(t, "../../docs/keys/key-lifecycle.md", name, "sh"))
	}
	// variable runs a script, and returns a variable that it sets.
	variable := func(name, script string) *string {
		return new(i.Shell(dir, "{\n"+script+"} >&2\nprintf %s $"+name, ""))
	}
	apitest.CheckDecrypts(t, i, apitest.EncryptText(t, i, variable("imported", "openssl rand -out material.bin 32\n"+page("import"))))

	key := variable("key", page("rotate"))
	follow := func(script string) string { return i.Shell(dir, "key="+*key+"\n"+script, "") }
	awaitRotations := func(count int) {
		i.Await("a rotation", func() bool {
			return len(must.Value(i.KMS().ListKeyRotations(t.Context(), &kms.ListKeyRotationsInput{KeyId: key}))(t).Rotations) == count
		})
	}
	awaitRotations(1)
	sealed := apitest.EncryptText(t, i, key)
	follow("keyward clock advance 366d")
	awaitRotations(2)
	apitest.CheckDecrypts(t, i, sealed)

	decryptFails := func(code string) bool {
		_, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed})
		return err != nil && apitest.ErrorCode(t, err) == code
	}
	follow(page("guard") + page("disable") + "keyward clock advance 29d")
	if !decryptFails("DisabledException") {
		t.Error("Decrypt with the disabled key returns no DisabledException")
	}
	if said := follow("exec 2>&1; fails " + page("delete")); !strings.Contains(said, "AccessDeniedException") {
		t.Errorf("deleting a key that was used 29 days ago: %s", said)
	}
	follow("keyward clock advance 1d\n" + page("delete") + "keyward clock advance 29d\n" + page("cancel"))
	apitest.CheckDecrypts(t, i, sealed)

	follow("keyward clock advance 30d\n" + page("delete") + "keyward clock advance 31d")
	i.Await("the deletion", func() bool { return apitest.CountKeys(t, i) == 1 })
	if _, err := i.KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: sealed}); err == nil {
		t.Error("the deleted key decrypts")
	}
}
