package rootkey

import (
	"bytes"
	"crypto/hmac"
	"crypto/hpke"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/secret"
)

// A rotation must work without the seals, which may be on paper or in other machines. So each seal's key yields a key pair. The file has the
// public keys, and the newest secret encrypted to each of them. No earlier secret opens a later one.

// Errors of rotations.
var (
	// ErrNoPublicKey is returned by Rotate for seals that an earlier release has written. Publish repairs a seal.
	ErrNoPublicKey = errors.New("a seal created by an earlier release must be used once before the first rotation")
	// ErrSealRemoved is returned if a new secret is needed, but the seal that opened the ring was removed.
	ErrSealRemoved = errors.New("the seal with which this process started was removed")
)

// recipient is the key pair of a seal: ML-KEM-768 with P-256, so that a quantum computer does not open stolen files.
type recipient struct {
	seal int
	salt []byte // identifies the seal, because a restore uses IDs again
	key  hpke.PrivateKey
}

// recipient derives the entry's key pair from the sealer's key.
func (e *entry) recipient(sealers secret.Bytes) (*recipient, error) {
	seed := expand(sealers, fmt.Sprintf("keyward key pair of a seal v1\x00%x", e.Salt))
	key, err := hpke.MLKEM768P256().NewPrivateKey(seed.Expose()) // keeps the seed
	return &recipient{e.ID, e.Salt, key}, err
}

// publish gives the entry its public key. It reports whether that changed the entry.
func (e *entry) publish(first root, r *recipient) bool {
	public := r.key.PublicKey().Bytes()
	changed := !bytes.Equal(e.Public, public) || !e.isPublished(first)
	e.Public = public
	e.Proof = e.proof(first)
	return changed
}

// proof authenticates the public key. The list's MAC cannot, because earlier releases compute it without the members that they do not know.
func (e *entry) proof(first root) []byte {
	return first.mac("public key of a seal", append(e.header(), e.Public...))
}

func (e *entry) isPublished(first root) bool { return hmac.Equal(e.Proof, e.proof(first)) }

// deliver encrypts the newest secret to the entry's public key.
func (e *entry) deliver(secrets []root) error {
	if len(secrets) == 1 {
		return nil
	}
	public, err := hpke.MLKEM768P256().NewPublicKey(e.Public)
	if err == nil {
		e.Newest, err = hpke.Seal(public, hpke.HKDFSHA256(), hpke.AES256GCM(), e.header(), secrets[len(secrets)-1].secret.Expose())
	}
	return err
}

const earlierPurpose = "earlier secrets"

// receive returns all secrets of the file, and authenticates the file with them.
func (f *file) receive(first root, by *recipient) ([]root, error) {
	secrets := []root{first}
	if f.secrets() > 1 {
		e := f.entryOf(by)
		if e == nil {
			return nil, ErrSealRemoved
		}
		plain, err := hpke.Open(by.key, hpke.HKDFSHA256(), hpke.AES256GCM(), e.header(), e.Newest)
		if err != nil || len(plain) != size {
			return nil, errChanged
		}
		newest := root{secret.New(plain)}
		earlier, err := newest.Open(earlierPurpose, f.Earlier)
		if err != nil || len(earlier) != (f.Secrets-1)*size || !first.secret.Equal(secret.New(earlier[:size])) {
			return nil, errChanged
		}
		for one := range slices.Chunk(earlier[size:], size) {
			secrets = append(secrets, root{secret.New(one)})
		}
		secrets = append(secrets, newest)
	}
	if !f.isAuthentic(secrets) {
		return nil, errChanged
	}
	return secrets, nil
}

// entryOf returns the entry of a key pair, or nil if its seal was removed.
func (f *file) entryOf(r *recipient) *entry {
	for i := range f.Seals {
		if bytes.Equal(f.Seals[i].Salt, r.salt) {
			return &f.Seals[i]
		}
	}
	return nil
}

// Reopen opens a later content of the ring's file without a sealer, and adds its new secrets to the ring. It returns ErrLacksSecret for a content
// that lacks one of the ring's secrets: a thief of an earlier secret could have written it.
func (r *Ring) Reopen(content []byte) (*Seals, error) { return r.reopen(content, false) }

// ReopenOwn is Reopen for a content that is known to be of this root key. A file with one seal of an earlier release cannot prove that.
func (r *Ring) ReopenOwn(content []byte) (*Seals, error) { return r.reopen(content, true) }

func (r *Ring) reopen(content []byte, isOwn bool) (*Seals, error) {
	f, err := parse(content)
	if err != nil {
		return nil, err
	}
	for {
		known := r.state.Load()
		secrets := known.secrets
		if f.secrets() > len(secrets) {
			if secrets, err = f.receive(secrets[0], r.opener); err != nil {
				return nil, err
			}
		}
		if f.secrets() < len(secrets) || !slices.EqualFunc(known.secrets, secrets[:len(known.secrets)], root.equal) {
			return nil, fmt.Errorf("%w: the stored one lacks secret %d of this process", ErrLacksSecret, len(known.secrets))
		}
		// A file with one seal has no MAC. It may be another installation's.
		foreign := !isOwn && f.Version == oneSeal && f.entryOf(r.opener) == nil && !f.Seals[0].isPublished(secrets[0])
		if foreign || f.ProvenFrom < known.ProvenFrom || !f.isAuthentic(secrets) {
			return nil, errChanged
		}
		if r.state.CompareAndSwap(known, &ringState{secrets, f.proofRule}) {
			return &Seals{file: f, secrets: secrets, ring: r, content: content}, nil
		}
	}
}

// Newest returns the newest secret in the file.
func (s *Seals) Newest() SecretID { return newestOf(s.secrets) }

// Publish gives the seal that opened the root key its public key, if an earlier release has written the seal.
func (s *Seals) Publish() { s.publish(s.ring.opener) }

func (s *Seals) publish(r *recipient) {
	if e := s.file.entryOf(r); e != nil && e.publish(s.secrets[0], r) {
		s.content = nil
	}
}

// Rotate adds a secret to the file. The ring gets it from Reopen, after the content was stored.
func (s *Seals) Rotate() error {
	s.file.Renewing = s.file.isSet()
	return s.addSecret()
}

func (s *Seals) addSecret() error {
	if s.file.entryOf(s.ring.opener) == nil {
		return ErrSealRemoved
	}
	s.Publish()
	var lacking []string
	for i, seal := range s.List() {
		if !s.file.Seals[i].isPublished(s.secrets[0]) {
			lacking = append(lacking, seal.String())
		}
	}
	if len(lacking) > 0 {
		return fmt.Errorf("%w: %s", ErrNoPublicKey, strings.Join(lacking, ", "))
	}
	s.secrets = append(slices.Clip(s.secrets), root{secret.New(random(size))})
	s.content = nil
	for i := range s.file.Seals {
		if err := s.file.Seals[i].deliver(s.secrets); err != nil {
			return err
		}
	}
	return nil
}

// keepEarlier stores all secrets but the newest in the file, under the newest.
func (f *file) keepEarlier(secrets []root) (err error) {
	earlier := make([]byte, 0, len(secrets)*size)
	for _, one := range secrets[:len(secrets)-1] {
		earlier = append(earlier, one.secret.Expose()...)
	}
	defer clear(earlier)
	f.Secrets = len(secrets)
	f.Earlier, err = secrets[len(secrets)-1].Seal(earlierPurpose, earlier)
	return err
}
