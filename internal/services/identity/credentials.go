package identity

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
)

// Prefixes of unique IDs (IAM User Guide, "Unique identifiers").
const (
	KeyPrefix     = "AKIA"
	SessionPrefix = "ASIA"
	UserPrefix    = "AIDA"
	GroupPrefix   = "AGPA"
	RolePrefix    = "AROA"
	PolicyPrefix  = "ANPA"
	ProfilePrefix = "AIPA"
)

// NewID returns a unique ID in IAM's format: the prefix and 16 characters of base32.
func NewID(prefix string) string {
	var b [10]byte
	_, _ = rand.Read(b[:]) // never fails: the program would crash
	return prefix + base32.StdEncoding.EncodeToString(b[:])
}

// insertKey creates an access key for a principal.
func (s *Service) insertKey(tx Tx, account, principalID string) (AccessKey, secret.Bytes, error) {
	plain := NewSecret()
	k, err := s.InsertAccessKey(tx, account, principalID, NewID(KeyPrefix), plain)
	return k, plain, err
}

// InsertAccessKey stores an access key of a principal.
func (s *Service) InsertAccessKey(tx Tx, account, principalID, id string, plain secret.Bytes) (AccessKey, error) {
	k := AccessKey{AccessKeyID: id, Account: account, PrincipalID: principalID, Status: Active, Created: s.Now()}
	sealed, err := s.config.Sealer.Seal(purpose(id), plain.Expose())
	if err != nil {
		return AccessKey{}, fmt.Errorf("sealing a secret access key: %w", err)
	}
	k.SealedSecret = sealed
	return k, tx.InsertAccessKey(&k)
}

// minCredential is the length from which IAM accepts access key IDs.
const minCredential = 16

// Guessable reports whether an access key is a dummy: it is short, like "test" with the secret "test", or its ID has punctuation that
// IAM does not allow, like "dummy-access-key-id". Tests for other emulators use such keys.
func Guessable(id string, plain secret.Bytes) bool {
	return len(id) < minCredential || plain.Len() < minCredential || strings.ContainsAny(id, "-.")
}

// Accepts reports whether the installation creates and accepts an access key with this ID and secret.
func (s *Service) Accepts(id string, plain secret.Bytes) bool {
	return s.config.TakesGuessable || !Guessable(id, plain)
}

// purpose binds a sealed secret to its access key, so that secrets cannot be swapped in the store.
func purpose(accessKeyID string) string { return "identity/secret-access-key/" + accessKeyID }

// Check returns an error if the secret of an access key does not open.
func (k *AccessKey) Check(sealer rootkey.Key) error {
	plain, err := sealer.Open(purpose(k.AccessKeyID), k.SealedSecret)
	clear(plain)
	return err
}

// NewSecret returns a secret access key in IAM's format: 40 characters of base64.
func NewSecret() secret.Bytes {
	var b [30]byte
	_, _ = rand.Read(b[:])
	defer clear(b[:])
	return secret.New(base64.StdEncoding.AppendEncode(make([]byte, 0, 40), b[:]))
}

// newToken returns a random session token. It is long because AWS's tokens are, so that clients do not come to rely on
// short ones.
func newToken() secret.Bytes {
	var b [192]byte
	_, _ = rand.Read(b[:])
	defer clear(b[:])
	return secret.New(base64.StdEncoding.AppendEncode(nil, b[:]))
}

func tokenHash(token string) []byte {
	h := sha256.Sum256([]byte(token))
	return h[:]
}

func sameToken(token string, hash []byte) bool {
	return subtle.ConstantTimeCompare(tokenHash(token), hash) == 1
}

// InsertSession stores a new session and returns its secret and its token. Nothing else returns them. It calls check in the same
// transaction, so that a concurrent revocation either finds the session or makes check fail.
func (s *Service) InsertSession(ctx context.Context, event *audit.Event, t *Session, check func(Tx) error) (plain, token secret.Bytes, err error) {
	plain, token = NewSecret(), newToken()
	t.TokenHash = tokenHash(string(token.Expose()))
	if t.SealedSecret, err = s.config.Sealer.Seal(purpose(t.AccessKeyID), plain.Expose()); err != nil {
		return plain, token, err
	}
	// A new session changes no principal, so the cache remains valid.
	return plain, token, s.config.Store.Change(ctx, event, func(tx Tx) error {
		if err := check(tx); err != nil {
			return err
		}
		event.Response.Add("credentials", audit.Members{{Name: "accessKeyId", Value: t.AccessKeyID}, {Name: "expiration", Value: t.Expires}})
		return tx.InsertSession(t)
	})
}

// retention is how long ended sessions and deletions are kept. Until then they are not confused with ones that never existed.
const retention = 24 * time.Hour

// Purge deletes old sessions and deletions. Expired sign-ins are not retained, because they contain tokens of providers.
func (s *Service) Purge(ctx context.Context) error {
	return errors.Join(s.config.Store.Purge(ctx, s.Now().Add(-retention)), s.config.Store.PurgeSignIns(ctx, s.Now()))
}
