package drill

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"keyward/internal/base/durable"
)

// signer is a user of the HSMs whose key pair is in the folder of drills, where the operator can use it, too.
type signer struct{ dir, name string }

func (s *operatorShell) signer(name string) signer { return signer{Dir(s.Data), name} }

// file returns the path of the user's "key", "pub" or "token".
func (s signer) file(extension string) string { return filepath.Join(s.dir, s.name+"."+extension) }

// generate writes a key pair, unless it exists: a backup of the cluster may still have the public key.
func (s signer) generate() error {
	if _, err := os.Stat(s.file("key")); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		return err
	}
	public, err := x509.MarshalPKIXPublicKey(key.Public())
	if err != nil {
		return err
	}
	if err := errors.Join(durable.Mkdir(s.dir), durable.WriteFile(s.file("pub"), pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: public}))); err != nil {
		return err
	}
	return durable.WriteFile(s.file("key"), pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}))
}

// sign signs a SHA-256 digest.
func (s signer) sign(digest []byte) ([]byte, error) {
	text, err := os.ReadFile(s.file("key"))
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, fmt.Errorf("%s does not contain a private key", s.file("key"))
	}
	key, err := x509.ParsePKCS1PrivateKey(block.Bytes)
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", s.file("key"), err)
	}
	return rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest)
}

// prove signs the user's token file for a registration or for MFA.
func (s signer) prove() error {
	var file struct {
		Version string `json:"version"`
		Tokens  []struct {
			ApprovalData []byte `json:"approval_data,omitempty"`
			Unsigned     []byte `json:"unsigned"`
			Signed       []byte `json:"signed"`
		} `json:"tokens"`
	}
	return editJSON(s.file("token"), &file, func() (err error) {
		for n := range file.Tokens {
			if file.Tokens[n].Signed, err = s.sign(file.Tokens[n].Unsigned); err != nil {
				return err
			}
		}
		return nil
	})
}

// approve adds the user's signature to the file of a quorum token.
func (s signer) approve(path string) error {
	var file struct {
		Version      string           `json:"version"`
		Service      string           `json:"service"`
		ApprovalData []byte           `json:"approval_data"`
		Token        []byte           `json:"token"`
		Signatures   []map[string]any `json:"signatures"`
	}
	return editJSON(path, &file, func() error {
		signature, err := s.sign(file.Token)
		file.Signatures = append(file.Signatures, map[string]any{"username": s.name, "role": "admin", "signature": signature})
		return err
	})
}

// editJSON reads a file into content, calls edit, and writes content back.
func editJSON(path string, content any, edit func() error) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(text, content); err != nil {
		return fmt.Errorf("reading %s: %w", path, err)
	}
	if err := edit(); err != nil {
		return err
	}
	if text, err = json.Marshal(content); err != nil {
		return err
	}
	return durable.WriteFile(path, text)
}
