package tpmseal

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"
)

// persistentKey is the handle of the storage key in the TCG's "TPM v2.0 Provisioning Guidance".
const persistentKey tpm2.TPMHandle = 0x81000001

var errOwnersPassword = errors.New("it has an owner password, and seals created before the password was set cannot be " +
	"used until it is removed")

// storageKey is the key of a connected TPM that encrypts its sealed objects.
type storageKey struct {
	tpm    transport.TPM
	handle tpm2.TPMHandle
	name   tpm2.TPM2BName
	public tpm2.TPMTPublic
}

// derivedKey lets the TPM derive the standard storage key, which is the same until the TPM is cleared. That needs the owner's password if
// there is one. Call release at the end.
func derivedKey(tpm transport.TPM) (*storageKey, error) {
	derived, err := tpm2.CreatePrimary{PrimaryHandle: tpm2.TPMRHOwner, InPublic: tpm2.New2B(tpm2.ECCSRKTemplate)}.Execute(tpm)
	if errors.Is(err, tpm2.TPMRCBadAuth) {
		return nil, errOwnersPassword
	}
	if err != nil {
		return nil, fmt.Errorf("deriving the storage key: %w", err)
	}
	return newStorageKey(tpm, derived.ObjectHandle, derived.Name, derived.OutPublic)
}

// storedKey returns the key that the owner has stored, or nil if there is none.
func storedKey(tpm transport.TPM) (*storageKey, error) {
	stored, err := tpm2.ReadPublic{ObjectHandle: persistentKey}.Execute(tpm)
	if errors.Is(err, tpm2.TPMRCHandle) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("reading the storage key at %#x: %w", uint32(persistentKey), err)
	}
	return newStorageKey(tpm, persistentKey, stored.Name, stored.OutPublic)
}

// findKey returns the stored or derived key with an ID. Call release at the end.
func findKey(tpm transport.TPM, id []byte) (*storageKey, error) {
	k, err := storedKey(tpm)
	if err != nil || k != nil && bytes.Equal(k.id(), id) {
		return k, err
	}
	if k, err = derivedKey(tpm); err != nil || bytes.Equal(k.id(), id) {
		return k, err
	}
	return nil, errors.Join(errors.New("its storage key is gone: it was cleared or replaced, or its owner has deleted the key"), k.release())
}

func (k *storageKey) release() error {
	if k.handle == persistentKey {
		return nil
	}
	return flush(k.tpm, k.handle)
}

func newStorageKey(tpm transport.TPM, handle tpm2.TPMHandle, name tpm2.TPM2BName, encoded tpm2.TPM2BPublic) (*storageKey, error) {
	public, err := encoded.Contents()
	if err != nil {
		return nil, fmt.Errorf("reading the storage key: %w", err)
	}
	return &storageKey{tpm, handle, name, *public}, nil
}

// id identifies the TPM by the public key that sessions are encrypted to.
func (k *storageKey) id() []byte {
	sum := sha256.Sum256(tpm2.Marshal(k.public))
	return sum[:]
}

func (k *storageKey) authorized(by tpm2.Session) tpm2.AuthHandle {
	return tpm2.AuthHandle{Handle: k.handle, Name: k.name, Auth: by}
}

// session returns a session for one command. Its secret is encrypted to the storage key, so that it cannot be computed from the bus.
func (k *storageKey) session(options ...tpm2.AuthOption) tpm2.Session {
	return tpm2.HMAC(tpm2.TPMAlgSHA256, 16, append(options, tpm2.Salted(k.handle, k.public))...)
}

// flush unloads an object. A TPM may have room for only three.
func flush(tpm transport.TPM, handle tpm2.TPMHandle) error {
	_, err := tpm2.FlushContext{FlushHandle: handle}.Execute(tpm)
	return err
}
