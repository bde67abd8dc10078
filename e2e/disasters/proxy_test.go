//go:build long

package disasters

import (
	"errors"
	"net"
	"os"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/xksproxy"
)

// externalLabel is the label of the external key in the proxy's device.
const externalLabel = "payroll"

// external is the key of the external key store, with all that it has encrypted.
type external struct {
	*types.KeyMetadata
	ciphertexts [][]byte // of its ID
}

// addExternalStore creates an external key store with one key.
func (r *run) addExternalStore() {
	r.proxy.InitDevice()
	r.startProxy()
	r.external.KeyMetadata = r.proxy.CreateStoreWithKey(r.Nodes[0].Installation, externalLabel)
	r.until("the external key to encrypt", r.encryptExternally)
}

func (r *run) startProxy() { r.proxy.Up("--metrics-listen", r.proxyMetrics()) }

// proxyMetrics returns the address of the proxy's metrics. No other process has its IP address.
func (r *run) proxyMetrics() string {
	host, _, _ := net.SplitHostPort(r.proxy.Address)
	return host + ":9100"
}

func (r *run) encryptExternally() error {
	box, err := r.Nodes[0].KMS().Encrypt(r.Context(), &kms.EncryptInput{KeyId: r.external.KeyId, Plaintext: []byte(*r.external.KeyId)})
	if err == nil {
		r.external.ciphertexts = append(r.external.ciphertexts, box.CiphertextBlob)
	}
	return err
}

func (r *run) checkExternal(client *kms.Client) error {
	for _, ciphertext := range r.external.ciphertexts {
		if err := r.decrypt(client, *r.external.KeyId, key{ciphertext: ciphertext}); err != nil {
			return err
		}
	}
	return nil
}

// loseProxy loses everything but the proxy's device and a backup file. The operator follows "Backup and recovery" in docs/hsms/external-key-stores.md.
// The missing proxy must not hinder the repair of the other key store.
func (r *run) loseProxy() {
	r.proxy.Kill()
	r.backUp()
	r.restoreFile()

	old, err := xksproxy.Folder(r.proxy.Data).Read()
	r.Must(err)
	r.Must(os.RemoveAll(r.proxy.Data))
	r.proxy.Command("init", "--endpoint", old.Endpoint, "--device", old.Device)
	r.startProxy()
	store := r.proxy.KeyStore()
	_, err = r.Nodes[0].KMS().UpdateCustomKeyStore(r.Context(), &kms.UpdateCustomKeyStoreInput{
		CustomKeyStoreId: r.external.CustomKeyStoreId, XksProxyUriPath: store.XksProxyUriPath, XksProxyAuthenticationCredential: store.XksProxyAuthenticationCredential,
	})
	r.Must(err)
	r.save() // older copies have the old credential
}

// replaceExternalKey deletes the external key, and creates another one with its label. Later, the device is restored from its own backup.
// Whatever was encrypted after keyward had noticed must still decrypt then.
func (r *run) replaceExternalKey() {
	tokens, copied := filepath.Join(r.proxy.Dir, "tokens"), filepath.Join(r.TempDir(), "tokens")
	r.Must(os.CopyFS(copied, os.DirFS(tokens)))
	r.proxy.Stop()
	r.proxy.PKCS11Tool("--delete-object", "--type", "secrkey", "--label", externalLabel)
	r.proxy.PKCS11Tool("--keygen", "--key-type", "aes:32", "--sensitive", "--label", externalLabel)
	r.startProxy()
	r.awaitRed()
	_ = r.encryptExternally() // it should fail

	r.proxy.Stop()
	r.Must(os.RemoveAll(tokens))
	r.Must(os.CopyFS(tokens, os.DirFS(copied)))
	r.startProxy()
	r.until("the external key to encrypt again", r.encryptExternally)
}

// fillProxysDisk fills the disk with the proxy's audit lines for a while.
func (r *run) fillProxysDisk() {
	audit, disk := filepath.Join(r.proxy.Data, "audit"), r.TempDir()
	disktest.Mount(r, disk, 16<<20)
	r.Cleanup(r.proxy.Kill) // before the disk is unmounted
	r.proxy.Stop()
	r.Must(errors.Join(os.RemoveAll(audit), os.Symlink(disk, audit)))
	r.startProxy()
	release := disktest.Fill(r, disk)
	r.until("a call to fail", func() error {
		for range 20 { // the newest file has room for some lines
			if r.checkExternal(r.Nodes[0].KMS()) != nil {
				return nil
			}
		}
		return errors.New("all succeed")
	})
	if !r.withinAMinute(func() bool { return r.proxyHealth() != nil }) {
		r.prove() // a load balancer sees neither the doctor nor the alerts
	}
	release()
}
