package seed

import (
	"bytes"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/usertext"
	"keyward/internal/services/kms/keyspec"
)

// material returns the bytes that KMS stores: raw ones of symmetric and HMAC keys, PKCS #8 of others.
func (k *Key) material() ([]byte, error) {
	spec, _ := keyspec.Of(k.Spec)
	if !spec.Asymmetric() {
		return k.rawMaterial(spec)
	}
	blocks, err := usertext.PEM(k.Material.Expose())
	if err != nil {
		return nil, fmt.Errorf("%w; write \"material: |\" and the lines of the private key below it, indented", err)
	}
	// openssl ecparam writes the curve before the key.
	blocks = slices.DeleteFunc(blocks, func(b *pem.Block) bool { return b.Type == "EC PARAMETERS" })
	if len(blocks) != 1 {
		return nil, fmt.Errorf("it contains %d PEM blocks; write only the private key", len(blocks))
	}
	key := blocks[0]
	const convert = "write the output of: openssl pkcs8 -topk8 -nocrypt -in key.pem"
	switch {
	case key.Type == "ENCRYPTED PRIVATE KEY" || key.Headers["DEK-Info"] != "":
		return nil, errors.New("this private key is encrypted with a passphrase; " + convert)
	case !strings.HasSuffix(key.Type, "PRIVATE KEY"):
		return nil, fmt.Errorf("this is a %s, not a private key; write the private key", key.Type)
	case key.Type != "PRIVATE KEY":
		return nil, fmt.Errorf("its format is %s; %s", key.Type, convert)
	}
	if _, err := spec.Parse(key.Bytes); err != nil {
		return nil, otherSpec(key.Bytes, spec)
	}
	return key.Bytes, nil
}

// otherSpec returns the reason why a private key in PKCS #8 does not have the wanted spec.
func otherSpec(key []byte, wanted *keyspec.Spec) error {
	if s := specOf(key); s != nil {
		return fmt.Errorf("this private key has the spec %s, not %s; write spec: %s, or another key", s.Name, wanted.Name, s.Name)
	}
	return fmt.Errorf("KMS does not support this type of private key; write a key with key spec %s", wanted.Name)
}

// specOf returns the spec of a private key in PKCS #8, or nil.
func specOf(key []byte) *keyspec.Spec {
	for _, s := range keyspec.All() {
		if _, err := s.Parse(key); s.Asymmetric() && err == nil {
			return s
		}
	}
	return nil
}

// rawMaterial returns the bytes that are written as hex digits, in one or several lines.
func (k *Key) rawMaterial(spec *keyspec.Spec) ([]byte, error) {
	digits := bytes.Join(bytes.Fields(k.Material.Expose()), nil)
	raw := make([]byte, hex.DecodedLen(len(digits)))
	_, err := hex.Decode(raw, digits)
	if err == nil {
		_, err = spec.Parse(raw)
	}
	if err != nil {
		return nil, fmt.Errorf("key spec %s requires %d hex digits, but this value %s; write the output of: openssl rand -hex %d",
			k.Spec, 2*spec.RawSize(), found(digits), spec.RawSize())
	}
	return raw, nil
}

// found describes a text that should be hex digits, without a part of it.
func found(digits []byte) string {
	if len(bytes.Trim(digits, "0123456789abcdefABCDEF")) > 0 {
		return "has other characters"
	}
	return fmt.Sprintf("has %d", len(digits))
}
