//go:build long

package xks

import (
	"crypto/rand"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"

	"keyward/internal/api/xks"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
)

// TestProxyKeysInSoftHSM checks with a real library what the tests of package xkskeys check with fakes, and keys that other programs change.
func TestProxyKeysInSoftHSM(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	p := keywardtest.NewProxy(t)
	p.InitDevice()
	p.Command("create-key", "payroll")
	p.Up()
	c := proxyCaller{p, p.KeyStore()}
	devicePID := func() int {
		out, err := exec.Command("pgrep", "-P", fmt.Sprint(p.PID())).Output()
		pid, _ := strconv.Atoi(strings.TrimSpace(string(out)))
		if err != nil || pid == 0 {
			t.Fatalf("the proxy's children are %q: %v", out, err)
		}
		return pid
	}

	var sealed xks.EncryptResponse
	request := xks.EncryptRequest{Metadata: proxyMetadata("1"), Plaintext: make([]byte, 1000), Algorithm: xks.AESGCM}
	if err := p.Call(c.store, xks.Encrypt, "payroll", request, &sealed); err != nil {
		t.Fatal(err)
	}
	first := devicePID()
	var calls errgroup.Group
	calls.SetLimit(16)
	for n := range sealed.Data {
		damaged := xks.DecryptRequest{Metadata: proxyMetadata("2"), Ciphertext: sealed.Ciphertext, Algorithm: xks.AESGCM}
		damaged.Data = slices.Clone(damaged.Data)
		damaged.Data[n] ^= 1
		calls.Go(func() error {
			if err := p.Call(c.store, xks.Decrypt, "payroll", damaged, new(xks.DecryptResponse)); xks.NameOf(err) != xks.InvalidCiphertext {
				return fmt.Errorf("damage at byte %d: %v", n, err)
			}
			return nil
		})
	}
	if err := calls.Wait(); err != nil {
		t.Fatal(err)
	}

	p.PKCS11Tool("--keygen", "--key-type", "aes:16", "--label", "short")
	c.expect("short", xks.InvalidKeyUsage)
	p.PKCS11Tool("--keygen", "--key-type", "aes:32", "--label", "ecb", "--allowed-mechanisms", "AES-ECB")
	c.expect("ecb", xks.Internal)
	for range 2 {
		p.PKCS11Tool("--keygen", "--key-type", "aes:32", "--label", "twice")
	}
	c.expect("twice", xks.Internal)
	p.Command("create-key", "brief")
	c.expect("brief", "")
	p.PKCS11Tool("--delete-object", "--type", "secrkey", "--label", "brief")
	c.expect("brief", xks.KeyNotFound)
	if devicePID() != first {
		t.Error("a ciphertext or a key caused a new login")
	}

	for n := range 200 {
		calls.Go(func() error { return c.roundTrip("payroll", rand.Text()) })
		if n == 100 {
			calls.Go(func() error { return syscall.Kill(first, syscall.SIGKILL) })
		}
	}
	if err := calls.Wait(); err != nil {
		t.Errorf("while keyward-device was killed: %v", err)
	}
}
