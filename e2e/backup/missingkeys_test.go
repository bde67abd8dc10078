//go:build long

package backup

import (
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
)

const keyFunctions = `
(umask 077; echo the passphrase of these backups >passphrase)
back_up() { keyward admin backup --to "$1" --passphrase-file passphrase; }
delete() {
	for key; do aws kms schedule-key-deletion --key-id "$key" --pending-window-in-days 7; done
	keyward clock advance 8d
	for key; do while aws kms describe-key --key-id "$key"; do sleep 0.2; done; done
}
`

func enable(t *testing.T, i *keywardtest.Installation, key *string) {
	t.Helper()
	must.Value(i.KMS().EnableKey(t.Context(), &kms.EnableKeyInput{KeyId: key}))(t)
}

// TestDeletedKeysReturn follows the manual and locate-key.
func TestDeletedKeysReturn(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})

	standard, inHSMs := apitest.CreateKey(t, i), exampletest.CreateKey(t, i)
	ciphertexts := [][]byte{apitest.EncryptText(t, i, standard), apitest.EncryptText(t, i, inHSMs)}
	prelude := keyFunctions + "STANDARD=" + *standard + " HSM=" + *inHSMs + "\n"

	i.Shell(dir, prelude+`
		back_up backup.kwb
		delete $STANDARD $HSM
		fails 1 keyward admin restore-keys --file backup.kwb --key $STANDARD
		fails 1 keyward admin restore-keys --file backup.kwb --missing
		fails 1 keyward admin restore-keys --file backup.kwb --missing --key $STANDARD-x
		fails 2 keyward admin restore-keys --file backup.kwb --missing --key ''
		keyward admin restore-keys --file backup.kwb --missing --key $STANDARD --dry-run
		fails aws kms describe-key --key-id $STANDARD`, "")

	steps := keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/restore-keys.md", "deleted-key", "sh"))
	i.Shell(dir, strings.ReplaceAll(steps, "1234abcd-12ab-34cd-56ef-1234567890ab", *standard), "")

	// An empty line selects the generated password.
	i.Shell(dir, prelude+`
		command=$({ keyward admin locate-key $HSM --json || true; } | jq -er '.Places[].ReturnCommand // empty')
		fails 1 $command </dev/null
		echo | $command`, "")
	enable(t, i, inHSMs)

	for _, ciphertext := range ciphertexts {
		apitest.CheckDecrypts(t, i, ciphertext)
	}
	i.Shell(dir, keyFunctions+"back_up after.kwb; keyward admin restore --check after.kwb --passphrase-file passphrase", "")
}

// TestKeysReturnWhileHSMsStart restores keys as soon as keyward is ready, which is before its HSMs are.
func TestKeysReturnWhileHSMsStart(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	terminal := exampletest.NewTerminal(t, i, dir)

	lost, deleted := exampletest.CreateKey(t, i), exampletest.CreateKey(t, i)
	ciphertexts := [][]byte{apitest.EncryptText(t, i, lost), apitest.EncryptText(t, i, deleted)}
	i.Shell(dir, keyFunctions+"back_up backup.kwb; delete "+*deleted, "")
	terminal.DeleteMaterial(terminal.Describe(lost))

	// With a password file, the command makes no earlier request that would wait for the HSMs.
	password := filepath.Join(i.Data, "ExampleKeyStore", "admin-password")
	for _, choice := range []string{
		"--cluster " + terminal.ClusterID,
		"--file backup.kwb --missing --key " + *deleted,
	} {
		i.Stop()
		i.Up()
		i.Shell(dir, "keyward admin restore-keys --password-file "+password+" "+choice, "")
	}

	enable(t, i, deleted)
	for _, ciphertext := range ciphertexts {
		apitest.CheckDecrypts(t, i, ciphertext)
	}
}

// TestKeyReturnsWhileHSMsAreCreated brings back a key in the first start after a restore.
func TestKeyReturnsWhileHSMsAreCreated(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{})

	i.Shell(dir, keyFunctions+"back_up older.kwb", "")
	key := exampletest.CreateKey(t, i)
	ciphertext := apitest.EncryptText(t, i, key)
	i.Shell(dir, keyFunctions+`back_up newer.kwb
		keyward admin restore older.kwb --data restored --passphrase-file passphrase`, "")
	hsms := i.HSMs()
	i.Stop()

	// Files in place of their directories delay the HSMs until the command has sent its request.
	data := filepath.Join(dir, "restored")
	must.Do(t, os.MkdirAll(filepath.Join(data, "hsms"), 0o700))
	for _, h := range hsms {
		must.Do(t, os.WriteFile(filepath.Join(data, "hsms", h.ID), nil, 0o600))
	}
	unblock := sync.OnceFunc(func() {
		for _, h := range hsms {
			if err := os.Remove(filepath.Join(data, "hsms", h.ID)); err != nil {
				t.Error(err)
			}
		}
	})

	restored := keywardtest.Start(t, keywardtest.Options{Data: data})
	forward := httputil.NewSingleHostReverseProxy(must.Get(url.Parse(restored.Endpoint)))
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("X-Amz-Target") == "Keyward.ReturnKeys" {
			unblock()
		}
		forward.ServeHTTP(w, r)
	}))
	defer proxy.Close()

	password := filepath.Join(i.Data, "ExampleKeyStore", "admin-password")
	restored.Shell(dir, "sed -i 's|"+restored.Endpoint+"|"+proxy.URL+"|' restored/env", "")
	restored.Shell(dir, "keyward admin restore-keys --file newer.kwb --missing --password-file "+password, "")

	enable(t, restored, key)
	apitest.CheckDecrypts(t, restored, ciphertext)
}

// TestStrandedKeysReturn runs the command that a restore prints. The repair alone must not succeed.
func TestStrandedKeysReturn(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()

	p := keywardtest.NewProxy(t)
	p.InitDevice()
	p.Up()
	flags := append(p.Flags(), "--xks-timeout", "30s", "--dev", "--empty")

	original := keywardtest.Start(t, keywardtest.Options{Args: flags})
	rotating, external := apitest.CreateKey(t, original), p.CreateStoreWithKey(original, "payroll").KeyId
	ofExternal := apitest.EncryptText(t, original, external)
	prelude := keyFunctions + "ROTATING=" + *rotating + " EXTERNAL=" + *external + "\n"

	original.Shell(dir, prelude+`
		mkdir backups
		back_up external.kwb
		delete $EXTERNAL
		back_up backups >earlier
		aws kms rotate-key-on-demand --key-id $ROTATING
		until aws kms list-key-rotations --key-id $ROTATING --output json | jq -e '.Rotations[0]'; do sleep 0.2; done
		back_up backups >later`, "")
	rotated := apitest.EncryptText(t, original, rotating)

	original.Shell(dir, `keyward admin restore "$(cat earlier)" --data restored --passphrase-file passphrase 2>said`, "")
	original.Stop()

	i := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "restored"), Args: flags})
	i.Shell(dir, prelude+`
		fails 1 keyward admin restore-keys --file "$(cat later)" --key $ROTATING
		command=$(grep 'restore-keys --file /' said)
		$command
		keyward admin restore-keys --file "$(cat later)" --key $ROTATING`, "")
	apitest.CheckDecrypts(t, i, rotated)

	// The key returns, but only the proxy can show that it works.
	const returnExternal = "keyward admin restore-keys --file external.kwb --missing --key $EXTERNAL"
	p.Stop()
	i.Shell(dir, prelude+"fails 1 "+returnExternal, "")
	p.Up()
	i.Shell(dir, prelude+"until "+returnExternal+"; do sleep 1; done", "")

	enable(t, i, external)
	apitest.CheckDecrypts(t, i, ofExternal)
}
