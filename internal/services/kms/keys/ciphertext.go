package keys

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/uuid"

	"keyward/internal/base/secret"
)

// A ciphertext of a symmetric key has these parts. FormatCompact has nothing else; for FormatAWS, see frame.go.
//
//	version (1) ‖ key id (16) ‖ material id (16) ‖ mark (16) ‖ result of Material.Seal
//
// The header is the part before the mark. It names the key and the material, so that Decrypt needs no KeyId and can use
// earlier material of a rotated key. The version distinguishes single-Region from multi-Region key IDs. The material ID
// is the first half of the KeyMaterialId, or zeros for a key in a cluster, whose material never changes.
// Material.Seal authenticates the header, the key's identity and the encryption context.

const (
	unmarked     = 1 // version of older ciphertexts: the key ID is a UUID and there is no mark
	multiRegion  = 2 // version: the key ID is "mrk-" and 32 hex digits
	singleRegion = 3 // version: the key ID is a UUID
	headerSize   = 1 + 16 + 16
	// maxBlob is the maximum size of a CiphertextBlob in bytes.
	maxBlob = 6144
)

// Header names the key and the material of a ciphertext.
type Header [headerSize]byte

// ErrBlob is the cause if data is no ciphertext, or that of another kind of key.
var ErrBlob = errors.New("kms: not a ciphertext of a symmetric key")

// headerOf returns the header of ciphertexts under one of k's materials.
func headerOf(k *Key, m *MaterialRecord) (h Header, err error) {
	if digits, ok := strings.CutPrefix(k.ID, MultiRegionPrefix); ok {
		h[0] = multiRegion
		_, err = hex.Decode(h[1:17], []byte(digits))
	} else {
		h[0] = singleRegion
		var id uuid.UUID
		id, err = uuid.Parse(k.ID)
		copy(h[1:], id[:])
	}
	if err != nil {
		return h, fmt.Errorf("kms: key id %q: %w", k.ID, err)
	}
	if m.ID == "" {
		return h, nil
	}
	if len(m.ID) != 64 {
		return h, fmt.Errorf("kms: key %s: its material id has %d digits", k.ID, len(m.ID))
	}
	if _, err := hex.Decode(h[17:], []byte(m.ID[:32])); err != nil {
		return h, fmt.Errorf("kms: key %s: its material id: %w", k.ID, err)
	}
	return h, nil
}

// Blob is a parsed ciphertext.
type Blob struct {
	Frame  Frame
	Header Header
	mark   mark // zero if the version is unmarked
	Sealed []byte
}

// ParseBlob parses a ciphertext. The result refers to the bytes of b.
func ParseBlob(b []byte) (c Blob, err error) {
	if len(b) <= headerSize || len(b) > maxBlob || b[0] < unmarked || b[0] > singleRegion {
		return c, ErrBlob
	}
	if hasFrame(b) {
		return parseFramed(b)
	}
	c.Sealed = b[copy(c.Header[:], b):]
	if b[0] == unmarked {
		return c, nil
	}
	if len(c.Sealed) <= markSize {
		return c, ErrBlob
	}
	c.Sealed = c.Sealed[copy(c.mark[:], c.Sealed):]
	return c, nil
}

// IsMarked reports whether Marker.Check can prove where the ciphertext comes from.
func (c *Blob) IsMarked() bool { return c.Header[0] != unmarked }

// names reports whether h and of name the same key and material. Their versions may differ.
func (h *Header) names(of *Header) bool {
	return *h == *of || h[0] == unmarked && of[0] == singleRegion && bytes.Equal(h[1:], of[1:])
}

// KeyID returns the ID of the key that the header names.
func (h *Header) KeyID() string {
	if h[0] == multiRegion {
		return MultiRegionPrefix + hex.EncodeToString(h[1:17])
	}
	return uuid.UUID(h[1:17]).String()
}

// MaterialIDPrefix returns the first half of the ID of the key material that the header names.
func (h *Header) MaterialIDPrefix() string { return hex.EncodeToString(h[17:]) }

// Authenticated returns the additional authenticated data of a ciphertext: any frame, header, the key's identity and the
// encryption context, sorted by key. Every part is preceded by its length, so different inputs have different results.
func (s *Snapshot) Authenticated(f Frame, h *Header, context map[string]string) []byte {
	size := frameSize + headerSize + len(s.identity) + 8*len(context) + 8
	for k, v := range context {
		size += len(k) + len(v)
	}
	out := make([]byte, 0, size)
	if !f.isZero() {
		out = append(out, f[:]...)
	}
	out = append(out, h[:]...)
	out = AppendCounted(out, s.identity)
	out = binary.BigEndian.AppendUint32(out, uint32(len(context)))
	if len(context) == 0 {
		return out
	}
	names := make([]string, 0, 8)
	for name := range context {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range names {
		out = AppendCounted(AppendCounted(out, name), context[name])
	}
	return out
}

// AppendCounted appends a text and its length.
func AppendCounted(out []byte, s string) []byte {
	return append(binary.BigEndian.AppendUint32(out, uint32(len(s))), s...)
}

// KnownPurpose is the key of MACs that all installations compute alike. They protect nothing.
const KnownPurpose = "keyward known key material"

// markSize is in bytes. Forging a mark means guessing 128 bits.
const markSize = 16

// mark follows the header of a ciphertext. It is a MAC of the header with a key of the installation. A ciphertext whose
// key was deleted or is not accessible has a valid mark and leads to AccessDeniedException. Other data leads to
// InvalidCiphertextException, whatever key it names. The mark does not protect the encrypted part, which has its own
// tag.
type mark [markSize]byte

// ErrMark is the cause if a ciphertext comes from AWS or another installation.
var ErrMark = errors.New("kms: not a ciphertext of this installation")

// Marker computes marks. Those of ciphertexts under known material (MaterialRecord.Known) are the same in all installations.
type Marker struct{ Key secret.Bytes }

// NewMarker returns the Marker of an installation. derive is that of its root key.
func NewMarker(derive func(purpose string) secret.Bytes) Marker {
	return Marker{derive("kms ciphertext marks")}
}

func (m Marker) of(h *Header, known bool) (made mark) {
	key := m.Key.Expose()
	if known {
		key = []byte(KnownPurpose)
	}
	mac := hmac.New(sha256.New, key)
	mac.Write(h[:])
	copy(made[:], mac.Sum(nil))
	return made
}

// Blob returns a new ciphertext under k with the result of Material.Seal.
func (m Marker) Blob(f Frame, k *Snapshot, sealed []byte) ([]byte, error) {
	if !f.isZero() {
		c := Blob{Frame: f, Header: k.Header, mark: *m.current(k), Sealed: sealed}
		return c.encodeFramed()
	}

	blob := make([]byte, 0, headerSize+markSize+len(sealed))
	blob = append(append(blob, k.Header[:]...), m.current(k)[:]...)
	return append(blob, sealed...), nil
}

// current returns the mark of new ciphertexts under k. It is computed once per snapshot.
func (m Marker) current(k *Snapshot) *mark {
	if made := k.mark.Load(); made != nil {
		return made
	}
	made := m.of(&k.Header, k.Material.Known)
	k.mark.Store(&made)
	return &made
}

// Check rejects ciphertexts that this installation did not create. k is the key that the ciphertext names, or nil.
// Ciphertexts of the first version have no mark. If their key exists, decryption detects forgeries; otherwise Check
// rejects them.
func (m Marker) Check(c *Blob, k *Snapshot) error {
	var want mark
	switch {
	case c.Header[0] == unmarked && k == nil:
		return ErrMark
	case c.Header[0] == unmarked:
		return nil
	case k != nil && c.Header == k.Header:
		want = *m.current(k)
	default:
		material := k.MaterialOf(&c.Header)
		want = m.of(&c.Header, material != nil && material.Known)
	}
	if !hmac.Equal(want[:], c.mark[:]) {
		return ErrMark
	}
	return nil
}
