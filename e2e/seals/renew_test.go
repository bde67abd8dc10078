//go:build long

package seals

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/tpmtest"
	"keyward/internal/storage/postgrestest"
)

// recordDecrypt returns a proxy for a KMS, and a function that returns its first Decrypt response.
func recordDecrypt(t *testing.T, endpoint string) (url string, response func() []byte) {
	var first atomic.Pointer[[]byte]
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(endpoint, "://")
		},
		ModifyResponse: func(r *http.Response) error {
			body, err := io.ReadAll(r.Body)
			err = errors.Join(err, r.Body.Close())
			r.Body = io.NopCloser(bytes.NewReader(body))

			if r.Request.Header.Get("X-Amz-Target") == "TrentService.Decrypt" {
				first.CompareAndSwap(nil, &body)
			}
			return err
		},
	})
	t.Cleanup(proxy.Close)

	return proxy.URL, func() []byte { return *first.Load() }
}

// anySeal tries one seal key on seals of every kind.
type anySeal struct{ rootkey.Sealer }

func (s anySeal) For(string) rootkey.Sealer { return s }

// decryptBackup decrypts a backup file with the seal key in a Decrypt response.
func decryptBackup(path string, response []byte) error {
	var decrypted struct{ Plaintext []byte }
	if err := json.Unmarshal(response, &decrypted); err != nil {
		return err
	}
	sealer := anySeal{must.Get(rootkey.KeyOfFile(secret.New(decrypted.Plaintext)))}

	_, content, err := backupfile.Open(bytes.NewReader(must.Get(os.ReadFile(path))), sealer)
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, content)
	return err
}

func TestRenewalRevokesOldDecryptResponse(t *testing.T) {
	t.Parallel()
	other := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	endpoint, response := recordDecrypt(t, other.Endpoint)
	seal, env := other.SealForOthers(t, endpoint)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seal", seal}, Env: env})
	ciphertext := apitest.EncryptText(t, i, apitest.CreateKey(t, i))

	dir := t.TempDir()
	run := func(script string) {
		t.Helper()
		i.Shell(dir, "export "+strings.Join(env, " ")+" SEAL="+seal+"\n. \"$KEYWARD_DATA/env\"\n"+script, "")
	}
	step := func(name string) string {
		script := keywardtest.Script(keywardtest.Blocks(t, "../../docs/troubleshooting/key-compromise.md", name, "sh"))
		return strings.ReplaceAll(script, "--seal-key new.key", `--seal "$SEAL"`)
	}

	// A rotation alone does not help.
	run(step("rotate") + `keyward admin backup --to earlier.kwb --seal "$SEAL"`)
	must.Do(t, decryptBackup(filepath.Join(dir, "earlier.kwb"), response()))

	run(step("renew-seal"))
	sealShell{i, t, dir}.says("keyward doctor", "If you renewed the seal, that backup still restores", "status 3")
	apitest.CheckDecrypts(t, i, ciphertext)
	i.Stop()
	i.Up()
	run(step("rotate") + step("access-keys") + step("replace") + `keyward admin backup --to later.kwb --seal "$SEAL"`)

	later := filepath.Join(dir, "later.kwb")
	if err := decryptBackup(later, response()); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("decrypting the new backup with the old response: got %v, want ErrWrongSeal", err)
	}

	// The root secrets that the response reveals in the earlier backup do not help either.
	run(`keyward admin restore earlier.kwb --data copy --seal "$SEAL"
keyward admin seal add --data copy --seal "$SEAL" --new-seal-key copy.key
keyward admin restore --check later.kwb --seal "$SEAL"`)
	copySeal := rootkey.KeyFile(filepath.Join(dir, "copy.key"))
	oldRoot := must.Get(rootkey.Open(filepath.Join(dir, "copy", "root.key"), copySeal))
	_, err := backupfile.OpenWithKey(bytes.NewReader(must.Get(os.ReadFile(later))), oldRoot)
	if !errors.Is(err, backupfile.ErrLaterRootKey) {
		t.Errorf("decrypting the new backup with the old root key: got %v, want ErrLaterRootKey", err)
	}

	args := []string{"--empty", "--seal", seal}
	restored := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "copy"), Args: args, Env: env})
	apitest.CheckDecrypts(t, restored, ciphertext)
}

func TestRenewalWhileNodesServe(t *testing.T) {
	t.Parallel()
	tpm := tpmtest.Start(t)
	nodes := keywardtest.Nodes(t, postgrestest.Database(t, ""), 2, keywardtest.Options{})
	s := sealShell{nodes[0], t, t.TempDir()}
	key := apitest.CreateKey(t, nodes[0])
	ciphertext := apitest.EncryptText(t, nodes[0], key)

	s.says(`keyward admin seal renew --database "$DATABASE" --seal-key "$SEAL_KEY"`, "--seal URI", "status 1")
	s.says(`keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal `+tpm.Seal, "status 0")
	nodes[1].Stop()
	nodes[1].SealNode(tpm.Seal)
	nodes[1].Up()

	stop := apitest.Load(t, nodes[1], *key, 1)
	s.says(`keyward admin seal renew --database "$DATABASE" --seal `+tpm.Seal, "replaced seal 2 with seal 3 (TPM")
	s.says("keyward admin rotate-root-key", "The root key was not changed", "Restart", "status 1")
	stop()
	apitest.CheckDecrypts(t, nodes[1], ciphertext)

	nodes[1].Stop()
	nodes[1].Up()
	s.says("keyward admin rotate-root-key", "status 0")
	for _, node := range nodes {
		apitest.CheckDecrypts(t, node, ciphertext)
	}
}
