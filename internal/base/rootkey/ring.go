package rootkey

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"sync/atomic"

	"keyward/internal/base/secret"
)

// Ring is the root key: its first secret, and one more for each round of a rotation. Secrets are numbered from 1, and are never removed.
//
// The first secret seals all data and derives all keys, so a rotation changes neither ciphertexts nor tokens. A later secret covers sealed data:
// it encrypts the data once more. Covering needs no purpose and reveals no plaintext, so the database can do it for any row.
type Ring struct {
	state  atomic.Pointer[ringState]
	opener *recipient             // of the seal that opened the ring
	source func() ([]byte, error) // see Follow; may be nil
}

// ringState is the newest state of the file that a Ring has read.
type ringState struct {
	secrets []root // the oldest first
	proofRule
}

func newRing(secrets []root, rule proofRule, opener *recipient) *Ring {
	r := &Ring{opener: opener}
	r.state.Store(&ringState{secrets, rule})
	return r
}

func (r *Ring) all() []root { return r.state.Load().secrets }

// SecretID names a secret of a ring.
type SecretID struct {
	Number int `json:"number"`
	// Fingerprint distinguishes the secrets of copies that were rotated separately. It is empty for the first secret.
	Fingerprint string `json:"fingerprint,omitempty"`
}

// FirstSecret is the only secret of a root key that was never rotated.
var FirstSecret = SecretID{Number: 1}

func newestOf(secrets []root) SecretID {
	if len(secrets) == 1 {
		return FirstSecret
	}
	return SecretID{len(secrets), hex.EncodeToString(secrets[len(secrets)-1].Derive("fingerprint").Expose()[:16])}
}

// Newest returns the newest secret that the ring has read.
func (r *Ring) Newest() SecretID { return newestOf(r.all()) }

// Opener returns the ID of the seal that opened the ring.
func (r *Ring) Opener() int { return r.opener.seal }

// ErrLacksSecret is returned if data needs a secret that the root key does not have.
var ErrLacksSecret = errors.New("the root key is from before a rotation, or from a copy that was rotated separately")

// Follow lets the ring read its file when it needs a secret that another process has added. Call it before the ring is used.
func (r *Ring) Follow(read func() (content []byte, err error)) { r.source = read }

// upTo returns the secrets up to a number.
func (r *Ring) upTo(number int) ([]root, error) {
	if number > len(r.all()) && r.source != nil {
		content, err := r.source()
		if err == nil {
			_, err = r.Reopen(content)
		}
		if err != nil && number > len(r.all()) { // another goroutine may have read a newer content
			return nil, fmt.Errorf("reading secret %d of the root key: %w", number, err)
		}
	}
	secrets := r.all()
	if number < 1 || number > len(secrets) {
		return nil, fmt.Errorf("%w: it has no secret %d", ErrLacksSecret, number)
	}
	return secrets[:number], nil
}

// Require returns ErrLacksSecret unless the ring has a secret.
func (r *Ring) Require(id SecretID) error {
	secrets, err := r.upTo(id.Number)
	if err == nil && newestOf(secrets) != id {
		err = fmt.Errorf("%w: its secret %d does not match", ErrLacksSecret, id.Number)
	}
	return err
}

// Seal implements Key. The newest secret covers the result.
func (r *Ring) Seal(purpose string, plaintext []byte) ([]byte, error) {
	secrets := r.all()
	sealed, err := secrets[0].Seal(purpose, plaintext)
	if err != nil {
		return nil, err
	}
	return cover(secrets, sealed)
}

// Open implements Key.
func (r *Ring) Open(purpose string, sealed []byte) ([]byte, error) {
	sealed, err := r.Uncover(sealed)
	if err != nil {
		return nil, fmt.Errorf("%w: %q", err, purpose)
	}
	return r.all()[0].Open(purpose, sealed)
}

// Derive implements Key. A rotation does not change the result.
func (r *Ring) Derive(purpose string) secret.Bytes { return r.all()[0].Derive(purpose) }

// DeriveFor is like Derive, but uses the newest secret in the content of a root key file. That may be an earlier state of this root key.
func (r *Ring) DeriveFor(content []byte, purpose string) (secret.Bytes, error) {
	f, err := parse(content)
	if err != nil {
		return secret.Bytes{}, err
	}
	secrets, err := r.upTo(f.secrets())
	if err != nil {
		return secret.Bytes{}, err
	}
	return secrets[len(secrets)-1].Derive(purpose), nil
}

// Covered data begins with coverMark and the number of its secret (4 bytes, big-endian). The mark is long, because the data under a cover may
// begin with any bytes.
const (
	coverMark   = "\x02covered"
	coverHeader = len(coverMark) + 4
)

// coveredBy returns the number of the secret that covers data, or 1 if none does.
func coveredBy(data []byte) int {
	if len(data) < coverHeader || !bytes.HasPrefix(data, []byte(coverMark)) {
		return 1
	}
	return int(binary.BigEndian.Uint32(data[len(coverMark):]))
}

// Covers reports whether Cover would leave data unchanged.
func (id SecretID) Covers(data []byte) bool { return len(data) == 0 || coveredBy(data) == id.Number }

// cover covers data with the last of the secrets.
func cover(secrets []root, data []byte) ([]byte, error) {
	if len(secrets) == 1 {
		return data, nil
	}
	sealed, err := secrets[len(secrets)-1].Seal("cover", data)
	return append(binary.BigEndian.AppendUint32([]byte(coverMark), uint32(len(secrets))), sealed...), err
}

// Cover replaces the cover of data. Empty data stays empty. Data with a damaged cover is covered as it is, so that it stops no rotation.
// A result of Refuse becomes what it was before.
func (r *Ring) Cover(data []byte, by SecretID) ([]byte, error) {
	if stored, refused := cutRefusal(data); refused {
		return stored, nil
	}
	if err := r.Require(by); err != nil || by.Covers(data) {
		return data, err
	}
	bare, err := r.Uncover(data)
	if errors.Is(err, ErrNotSealedHere) {
		bare = data
	} else if err != nil {
		return nil, err
	}
	return cover(r.all()[:by.Number], bare)
}

// Uncover removes the cover of data, if it has one. It returns ErrNotSealedHere if the cover is damaged, or is not of this ring.
func (r *Ring) Uncover(data []byte) ([]byte, error) {
	if _, refused := cutRefusal(data); refused {
		return nil, ErrOlderSecret
	}
	number := coveredBy(data)
	if number == 1 {
		return data, nil
	}
	secrets, err := r.upTo(number)
	if errors.Is(err, ErrLacksSecret) {
		return nil, fmt.Errorf("%w: %w", ErrNotSealedHere, err)
	}
	if err != nil {
		return nil, err
	}
	if data, err = secrets[number-1].Open("cover", data[coverHeader:]); err != nil {
		return nil, err
	}
	return r.Uncover(data) // Cover keeps a cover that it cannot open
}
