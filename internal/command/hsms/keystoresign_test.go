package hsms_test

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

func TestSignToken(t *testing.T) {
	key := must.Value(rsa.GenerateKey(rand.Reader, 2048))(t)
	text := pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)})
	keyFile := filepath.Join(t.TempDir(), "saved on Windows.key")
	must.Do(t, os.WriteFile(keyFile, []byte("\ufeff"+strings.ReplaceAll(string(text), "\n", "\r\n")), 0o600))

	file := filepath.Join(t.TempDir(), "user.token")
	sign := func(answer string) int {
		return command.Run(t.Context(), cli.Env{
			Args:   []string{"key-store", "sign", file, "--private-key", keyFile},
			Stdin:  strings.NewReader(answer),
			Stdout: io.Discard,
			Stderr: t.Output(),
			Getenv: func(string) string { return "" },
		})
	}

	token := hsmproto.TokenReply{Data: []byte("a request")}
	must.Do(t, cloudhsmcli.WriteApprovalRequest(file, hsmproto.ServiceUser, token))
	for answer, want := range map[string]int{"": 1, "\n": 1, "alice\r\n": 0, "Alice": 0} {
		if status := sign(answer); status != want {
			t.Errorf("answer %q: got status %d, want %d", answer, status, want)
		}
	}

	signatures := must.Value(cloudhsmcli.ReadApproval(file))(t).Signatures
	if len(signatures) != 1 {
		t.Fatalf("got %d signatures, want 1", len(signatures))
	}
	must.Do(t, rsa.VerifyPKCS1v15(&key.PublicKey, crypto.SHA256, token.Digest(), signatures[0].Value))

	must.Do(t, cloudhsmcli.WriteChallenges(file, [][]byte{token.Digest()}))
	if sign("alice\n") == 0 {
		t.Error("an approver signed the MFA challenge of a login")
	}
}
