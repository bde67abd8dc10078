// Package xkskeys implements xks.Keys, the keys behind the proxy of an external key store, in a PKCS #11 device and in a keyward cluster.
package xkskeys

import (
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/xks"
	"keyward/internal/base/crypto/xaes"
)

// Schemes are the first byte of a ciphertext's metadata. The KMS stores them, so they must never change.
const (
	schemeGCM = 1 // AES-GCM; the metadata has nothing else
	// schemeDerived is XAES-256-GCM. The rest of the metadata is the half of the nonce that derives the key. The other half is the IV.
	schemeDerived = 2
)

const (
	halfNonce = xaes.NonceSize / 2
	// slowTrial is the time of an encryption and a decryption above which an HSM is degraded. The KMS waits 250 ms for both and the network.
	slowTrial = 100 * time.Millisecond
)

// authenticated returns the additional data for the HSM, in the form that AWS's specification recommends: each part after its length.
func authenticated(aad []byte, scheme byte) []byte {
	return slices.Concat(binary.BigEndian.AppendUint16(nil, uint16(len(aad))), aad, []byte{1, scheme})
}

// split converts nonce ‖ ciphertext ‖ tag, for a plaintext of size bytes.
func split(scheme byte, sealed []byte, size int) (xks.Ciphertext, error) {
	tag, iv := len(sealed)-xks.TagSize, 0
	if scheme == schemeDerived {
		iv = halfNonce
	}
	if data := tag - size; data >= iv {
		c := xks.Ciphertext{Metadata: append([]byte{scheme}, sealed[:iv]...), IV: sealed[iv:data], Data: sealed[data:tag], Tag: sealed[tag:]}
		if fits(scheme, c) {
			return c, nil
		}
	}
	return xks.Ciphertext{}, fmt.Errorf("the HSM returned %d bytes for a plaintext of %d", len(sealed), size)
}

// join is the inverse of split. If c does not fit the scheme, it returns nil, which the HSM refuses after it has checked the key.
func join(scheme byte, c xks.Ciphertext) []byte {
	if !fits(scheme, c) {
		return nil
	}
	return slices.Concat(c.Metadata[1:], c.IV, c.Data, c.Tag)
}

// fits reports whether c has the scheme's byte and lengths. Otherwise bytes could move from one member to the next unnoticed.
func fits(scheme byte, c xks.Ciphertext) bool {
	if !c.WellFormed() || len(c.Metadata) == 0 || c.Metadata[0] != scheme {
		return false
	}
	if scheme == schemeDerived {
		return len(c.Metadata) == 1+halfNonce && len(c.IV) == halfNonce
	}
	return len(c.Metadata) == 1
}

// only returns the only key that has a label.
func only[Key any](found []Key, id string) (k Key, err error) {
	switch len(found) {
	case 0:
		return k, xks.Errorf(xks.KeyNotFound, "no AES key has the label %q", id)
	case 1:
		return found[0], nil
	}
	return k, fmt.Errorf("%d keys have the label %q", len(found), id)
}

func spec(bits int) string { return fmt.Sprint("AES_", bits) }
