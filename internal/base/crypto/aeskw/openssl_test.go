//go:build long

package aeskw

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// openssl must produce the same output for all AES key sizes.
func TestOpenSSLPads(t *testing.T) {
	if _, err := exec.LookPath("openssl"); err != nil {
		t.Skip("openssl is not installed")
	}
	in := filepath.Join(t.TempDir(), "plain")
	for _, size := range []int{16, 24, 32} {
		for _, n := range []int{1, 7, 8, 9, 15, 16, 17, 100, 4096} {
			key, plain := make([]byte, size), make([]byte, n)
			_, _ = rand.Read(key)
			_, _ = rand.Read(plain)
			if err := os.WriteFile(in, plain, 0o600); err != nil {
				t.Fatal(err)
			}
			theirs, err := exec.Command("openssl", "enc", fmt.Sprintf("-id-aes%d-wrap-pad", 8*size),
				"-K", hex.EncodeToString(key), "-iv", "A65959A6", "-in", in).Output()
			if err != nil {
				t.Fatal(err)
			}
			ours, err := Wrap(cipherOf(t, key), plain, Zeros)
			if err != nil || !bytes.Equal(ours, theirs) {
				t.Errorf("%d bytes under %d: %v", n, size, err)
			}
		}
	}
}
