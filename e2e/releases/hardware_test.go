//go:build long

package releases

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/tpmtest"
)

// checkHardwareSeals opens the data folder or the backup of an archive with the seals in its TPM and its token of SoftHSM2, if it has them.
func checkHardwareSeals(t *testing.T, dir string) {
	t.Helper()
	if !exists(filepath.Join(dir, "tpm")) {
		return
	}
	tpm := tpmtest.Start(t)
	tpm.Load(filepath.Join(dir, "tpm"))
	config, pin := filepath.Join(dir, "softhsm2.conf"), filepath.Join(dir, "pin")
	write(t, config, []byte("directories.tokendir = "+filepath.Join(dir, "tokens")+"\n"))
	write(t, pin, []byte("pin-of-the-token"))
	command := []string{"SOFTHSM2_CONF=" + config, keywardtest.BinaryWithDevice(t), "admin", "seal", "list", "--data", filepath.Join(dir, "data")}
	if backup := filepath.Join(dir, "backup.kwb"); exists(backup) {
		command = append(command[:3], "restore", "--check", backup)
	}
	for _, seal := range []string{tpm.Seal, "pkcs11:token=seal;object=keyward?module-path=" + keywardtest.SoftHSM + "&pin-source=" + pin} {
		run(t, "env", append(command, "--seal", seal)...)
	}
}

// proxyOf returns the proxy of an archive's external key store, which does not run yet. Its folder does not exist if the archive has none.
func proxyOf(t *testing.T, dir string) *keywardtest.Proxy {
	t.Helper()
	p := keywardtest.NewProxy(t)
	if !exists(filepath.Join(dir, "proxy")) {
		return p
	}
	p.Binary = keywardtest.Binary(t)
	run(t, "mv", filepath.Join(dir, "proxy"), p.Data)
	path := filepath.Join(p.Data, "proxy.json")
	write(t, path, bytes.ReplaceAll(read(t, path), []byte("DATA-FOLDER"), []byte(filepath.Join(dir, "data")))) // it uses the installation's cluster
	return p
}

func read(t *testing.T, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func write(t *testing.T, path string, content []byte) {
	t.Helper()
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
}
