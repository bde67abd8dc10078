package hsmnode

import (
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/base/secret"
)

// Every purpose has its own key, derived from its name. Changing a name makes existing data unreadable.
const (
	purposeDevice   = "keyward hsm device file v1"
	purposeWrap     = "keyward hsm key wrapping v1"
	purposeLog      = "keyward hsm replication log v1"
	purposeBinding  = "keyward hsm log binding v1"
	purposeSnapshot = "keyward hsm snapshot v1"
	purposeEnroll   = "keyward hsm enrolment v1"
	purposeShare    = "keyward hsm manufacturer share v1"
	purposeBackup   = "keyward hsm backup v1"
	purposeRecord   = "keyward hsm key record v1"
	purposeAudit    = "keyward hsm audit log v1"
)

const masterSize = 32 // bytes of a masking key and of a platform secret

// sealedOverhead is the number of bytes that sealing adds.
const sealedOverhead = xaes.NonceSize + xaes.Overhead

var errUnseal = errors.New("hsmnode: sealed data does not open: damaged, or sealed under another key")

// sealer seals data for one purpose with XAES-256-GCM, which allows any number of messages with random nonces.
type sealer struct{ aead cipher.AEAD }

func deriveKey(master secret.Bytes, salt []byte, purpose string) ([]byte, error) {
	return hkdf.Key(sha256.New, master.Expose(), salt, purpose, xaes.KeySize)
}

// newSealer derives the key for a purpose from a master key.
func newSealer(master secret.Bytes, salt []byte, purpose string) (sealer, error) {
	key, err := deriveKey(master, salt, purpose)
	if err != nil {
		return sealer{}, fmt.Errorf("hsmnode: deriving a key: %w", err)
	}
	defer clear(key)
	aead, err := xaes.New(key)
	return sealer{aead}, err
}

// seal returns nonce‖ciphertext‖tag. The result can only be opened with the same context.
func (s sealer) seal(plaintext, context []byte) []byte {
	out := make([]byte, xaes.NonceSize, xaes.NonceSize+len(plaintext)+xaes.Overhead)
	_, _ = rand.Read(out) // never fails; crypto/rand ends the process instead
	return s.aead.Seal(out, out, plaintext, context)
}

func (s sealer) open(sealed, context []byte) ([]byte, error) {
	if len(sealed) < xaes.NonceSize {
		return nil, errUnseal
	}
	plaintext, err := s.aead.Open(nil, sealed[:xaes.NonceSize], sealed[xaes.NonceSize:], context)
	if err != nil {
		return nil, errUnseal
	}
	return plaintext, nil
}

// keyring holds the keys that are derived from the cluster's masking key. They are the same on all HSMs of a cluster.
type keyring struct {
	wrap     sealer // key material
	log      sealer // commands in the replication log
	binder   sealer // tags that bind log entries to their positions on disk
	snapshot sealer // snapshots of the machine
	record   sealer // keys on their way to a clone of the cluster
}

func newKeyring(masking secret.Bytes) (*keyring, error) {
	var k keyring
	for purpose, s := range map[string]*sealer{
		purposeWrap: &k.wrap, purposeLog: &k.log, purposeBinding: &k.binder, purposeSnapshot: &k.snapshot, purposeRecord: &k.record,
	} {
		var err error
		if *s, err = newSealer(masking, nil, purpose); err != nil {
			return nil, err
		}
	}
	return &k, nil
}

func random(n int) []byte {
	b := make([]byte, n)
	_, _ = rand.Read(b) // never fails; crypto/rand ends the process instead
	return b
}
