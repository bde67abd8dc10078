package driver

import (
	"bytes"
	"crypto"
	"crypto/aes"
	"crypto/rand"
	"crypto/rsa"
	_ "crypto/sha1" // for OAEP, which needs no resistance to collisions
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
)

// Sizes of AES-GCM in bytes.
const (
	ivSize    = 12
	maxIVSize = 16 // if the device chooses
	tagSize   = 16
)

// scheme is a way to encrypt with a key. seal and open handle ciphertexts without their first byte.
type scheme struct {
	name   string
	rsa    bool
	format byte
	seal   func(k *key, plaintext, aad []byte) ([]byte, error)
	open   func(k *key, sealed, aad []byte) ([]byte, error)
}

// schemes are in the order of preference. Those with the same format decrypt alike, so a seal survives a change of the device's mode.
var schemes = []*scheme{
	gcmScheme("AES-GCM", func() []byte { return random(ivSize) }),
	gcmScheme("AES-GCM with the device's IV", func() []byte { return make([]byte, ivSize) }), // AWS CloudHSM and nShield replace zeros
	gcmScheme("AES-GCM with an appended IV", func() []byte { return nil }),                   // Luna in FIPS mode
	{"XAES-256-GCM with keys that the device derives", false, device.FormatDerived, sealDerived, openDerived},
	oaepScheme(device.FormatOAEPSHA256, crypto.SHA256, uint64(ck.CKM_SHA256), ck.CKG_MGF1_SHA256),
	oaepScheme(device.FormatOAEPSHA1, crypto.SHA1, uint64(ck.CKM_SHA_1), ck.CKG_MGF1_SHA1),
}

var errMalformed = errors.New("malformed ciphertext")

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never returns an error
	return b
}

func (k *key) fits(s *scheme) bool {
	return s.rsa == (k.public != nil) && (k.format == 0 || k.format == s.format)
}

func (k *key) encrypt(s *scheme, plaintext, aad []byte) ([]byte, error) {
	sealed, err := s.seal(k, plaintext, aad)
	if err != nil {
		return nil, err
	}
	return append([]byte{s.format}, sealed...), nil
}

func (k *key) decrypt(ciphertext, aad []byte) ([]byte, error) {
	for _, s := range schemes {
		if sealed, ok := bytes.CutPrefix(ciphertext, []byte{s.format}); ok && k.fits(s) {
			return s.open(k, sealed, aad)
		}
	}
	return nil, errMalformed
}

// chooseScheme returns the first scheme that passes a trial. The lists of mechanisms do not reveal a vendor's rules for IVs.
func (k *key) chooseScheme() (*scheme, error) {
	if s := k.scheme.Load(); s != nil {
		return s, nil
	}
	cause, failures := device.Failed, []string(nil)
	for _, s := range schemes {
		if !k.fits(s) {
			continue
		}
		err := k.try(s)
		if err == nil {
			k.scheme.Store(s)
			return s, nil
		}
		if !isDeviceError(err) {
			cause = device.BadKey
		}
		failures = append(failures, fmt.Sprintf("%s: %v", s.name, err))
	}
	return nil, failure(cause, "no encryption scheme works with the key (%s)", strings.Join(failures, "; "))
}

// try encrypts twice, which reveals a constant IV, and decrypts. If the device checks the additional data, it must reject other data.
func (k *key) try(s *scheme) (err error) {
	plaintext, aad := random(aesKeySize), []byte("keyward trial")
	var ciphertext []byte
	for range 2 {
		if ciphertext, err = k.encrypt(s, plaintext, aad); err != nil {
			return err
		}
	}
	if !k.Decrypt {
		return nil
	}
	decrypted, err := k.decrypt(ciphertext, aad)
	switch {
	case err != nil:
		return err
	case !bytes.Equal(decrypted, plaintext):
		return errors.New("the device decrypts to a different plaintext")
	case s.format == device.FormatGCM:
		if _, err := k.decrypt(ciphertext, []byte("keyward other")); err == nil {
			return errors.New("the device ignores the additional data")
		}
	}
	return nil
}

// gcmScheme returns AES-GCM in the device, which gets the IV from newIV. The device may overwrite it, or append its own if it is empty.
func gcmScheme(name string, newIV func() []byte) *scheme {
	seal := func(k *key, plaintext, aad []byte) ([]byte, error) {
		iv := newIV()
		sealed, err := k.session.Encrypt(gcm(iv, aad), k.handle, plaintext)
		if err != nil {
			return nil, err
		}
		size := len(plaintext) + tagSize
		if len(iv) == 0 && len(sealed) > size {
			sealed, iv = sealed[:size], sealed[size:]
		}
		if len(sealed) != size || len(iv) < ivSize || len(iv) > maxIVSize {
			return nil, fmt.Errorf("the device returned %d bytes and an IV of %d for a plaintext of %d", len(sealed), len(iv), len(plaintext))
		}
		if err := k.ivs.add(iv); err != nil {
			return nil, err
		}
		return slices.Concat([]byte{byte(len(iv))}, iv, sealed), nil
	}
	return &scheme{name, false, device.FormatGCM, seal, openGCM}
}

func openGCM(k *key, sealed, aad []byte) ([]byte, error) {
	if len(sealed) == 0 || sealed[0] < ivSize || sealed[0] > maxIVSize || len(sealed) < 1+int(sealed[0])+tagSize {
		return nil, errMalformed
	}
	end := 1 + int(sealed[0])
	return k.session.Decrypt(gcm(sealed[1:end], aad), k.handle, sealed[end:])
}

func gcm(iv, aad []byte) ck.Mechanism {
	return ck.Mechanism{Type: ck.CKM_AES_GCM, Bytes: [][]byte{iv, aad}, Numbers: []uint64{8 * uint64(len(iv)), 8 * tagSize}}
}

// recentIVs are the last IVs of a key in this process. Two ciphertexts with one IV reveal the XOR of their plaintexts, and allow forgeries.
type recentIVs struct {
	mu   sync.Mutex
	last [1024]string
	next int
}

// add returns an error for a repeated IV, and for zeros: a device that does not replace them uses them, as SoftHSM2 does.
func (r *recentIVs) add(iv []byte) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case bytes.Equal(iv, make([]byte, len(iv))):
		return errors.New("the device used an IV of zeros")
	case slices.Contains(r.last[:], string(iv)):
		return errors.New("the device repeated an IV")
	}
	r.last[r.next], r.next = string(iv), (r.next+1)%len(r.last)
	return nil
}

// sealDerived is for devices without GCM. The device only derives the message's key, with three blocks of AES.
func sealDerived(k *key, plaintext, aad []byte) ([]byte, error) {
	block, nonce := &deviceBlock{key: k}, random(xaes.NonceSize)
	sealed := xaes.FromBlock(block).Seal(slices.Clone(nonce), nonce, plaintext, aad)
	if block.err != nil {
		return nil, block.err
	}
	return sealed, nil
}

func openDerived(k *key, sealed, aad []byte) ([]byte, error) {
	if len(sealed) < xaes.NonceSize {
		return nil, errMalformed
	}
	block := &deviceBlock{key: k}
	plaintext, err := xaes.FromBlock(block).Open(nil, sealed[:xaes.NonceSize], sealed[xaes.NonceSize:], aad)
	if block.err != nil {
		return nil, block.err
	}
	return plaintext, err
}

// deviceBlock encrypts single blocks in the device. xaes.Block has no errors, so all results are invalid once err is set.
type deviceBlock struct {
	*key
	err error
}

// Encrypt uses ECB, or CBC with an IV of zeros, which is the same for one block.
func (b *deviceBlock) Encrypt(dst, src []byte) {
	var out []byte
	var err error
	if !b.onlyCBC.Load() {
		out, err = b.session.Encrypt(ck.Mechanism{Type: ck.CKM_AES_ECB}, b.handle, src)
	}
	if out == nil && !isOutage(err) {
		if out, err = b.session.Encrypt(ck.Mechanism{Type: ck.CKM_AES_CBC, Bytes: [][]byte{make([]byte, aes.BlockSize)}}, b.handle, src); err == nil {
			b.onlyCBC.Store(true)
		}
	}
	if err == nil && len(out) != aes.BlockSize {
		err = fmt.Errorf("the device returned %d bytes for a block of AES", len(out))
	}
	if err != nil {
		b.err = err
	}
	copy(dst, out)
	clear(out)
}

// oaepScheme returns RSA-OAEP, for smart cards. Few devices accept OAEP's label, so the plaintext has a digest of the additional data.
func oaepScheme(format byte, hash crypto.Hash, hashMechanism, mgf uint64) *scheme {
	seal := func(k *key, plaintext, aad []byte) ([]byte, error) {
		digest := sha256.Sum256(aad)
		return rsa.EncryptOAEP(hash.New(), rand.Reader, k.public, append(digest[:], plaintext...), nil)
	}
	open := func(k *key, sealed, aad []byte) ([]byte, error) {
		m := ck.Mechanism{Type: ck.CKM_RSA_PKCS_OAEP, Numbers: []uint64{hashMechanism, mgf, ck.CKZ_DATA_SPECIFIED}}
		decrypted, err := k.session.Decrypt(m, k.handle, sealed)
		if err != nil {
			return nil, err
		}
		digest := sha256.Sum256(aad)
		plaintext, ok := bytes.CutPrefix(decrypted, digest[:])
		if !ok {
			return nil, errMalformed
		}
		return plaintext, nil
	}
	return &scheme{"RSA-OAEP with " + hash.String(), true, format, seal, open}
}
