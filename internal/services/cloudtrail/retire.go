package cloudtrail

import (
	"context"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
)

// A retired key belongs to the digests that were planned before its replacement, and proves no others. Its private key stays in the database,
// because restores and other nodes write these digests again, and must get the same bytes.

// storedKey is a signing key with its public key.
type storedKey struct {
	PublicKey
	Private []byte `json:"private"` // DER, PKCS #1
}

// KeyTx is the transaction that replaces the signing key. It must conflict with a concurrent Store.PlanDigest.
type KeyTx interface {
	WritableSettings
	// NewestDigests returns the greatest Seq and the latest End of all digests, planned ones included.
	NewestDigests(ctx context.Context) (seq int64, end time.Time, err error)
}

// NewSigningKey generates a key for ReplaceKey. That takes too long for a transaction.
func NewSigningKey() (*rsa.PrivateKey, error) { return rsa.GenerateKey(rand.Reader, signingBits) }

// ReplaceKey retires the signing key. All nodes sign later digests with next, whose fingerprint it returns.
func (s *Service) ReplaceKey(ctx context.Context, tx KeyTx, next *rsa.PrivateKey) (fingerprint string, err error) {
	keys, err := readKeys(ctx, tx, s.config.Sealer)
	defer keys.wipe()
	if err != nil {
		return "", err
	}
	limits, err := s.readLimits(ctx, tx)
	if err != nil && !errors.Is(err, ErrUntrustedLimits) {
		return "", err
	}
	now := s.config.Now().UTC().Truncate(time.Second)
	if len(keys) > 0 {
		old := &keys[len(keys)-1]
		if old.LastDigest, old.To, err = tx.NewestDigests(ctx); err != nil {
			return "", err
		}
		old.Retired = true
		if old.To.Before(now) { // otherwise the clock was ahead
			old.To = now
		}
		text, err := json.Marshal(keys)
		if err != nil {
			return "", err
		}
		if err := s.putSealed(ctx, tx, sealedsetting.RetiredTrailKeys, text); err != nil {
			return "", err
		}
	}
	if err := s.putSealed(ctx, tx, sealedsetting.TrailKey, x509.MarshalPKCS1PrivateKey(next)); err != nil {
		return "", err
	}
	if !limits.Changed.IsZero() {
		if err := s.putSigned(ctx, tx, LimitsSetting, limits); err != nil {
			return "", err
		}
	}
	public := publicKey(next)
	return public.Fingerprint, publish(ctx, tx, keys.public(), public, now)
}

// putSealed also wipes plain.
func (s *Service) putSealed(ctx context.Context, tx KeyTx, name string, plain []byte) error {
	defer clear(plain)
	sealed, err := s.config.Sealer.Seal(name, plain)
	if err != nil {
		return err
	}
	return tx.PutSetting(ctx, name, sealed)
}

// keyring has the retired keys, the oldest first, and then the present one. It is empty before the first digest.
type keyring []storedKey

// readKeys returns all keys. The dates of the present one come from PublicKeysSetting, and are zero if that lacks the key.
func readKeys(ctx context.Context, settings Settings, sealer rootkey.Key) (keyring, error) {
	key, err := openSigningKey(ctx, settings, sealer)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	keys, err := readRetired(ctx, settings, sealer)
	if err != nil {
		return nil, err
	}
	present := storedKey{PublicKey: publicKey(key)}
	if slices.ContainsFunc(keys, func(k storedKey) bool { return k.Fingerprint == present.Fingerprint }) {
		keys.wipe()
		return nil, errors.New("cloudtrail: the signing key is a retired one: it was replaced just now, or an old value was put back")
	}
	text, err := settings.Setting(ctx, PublicKeysSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		keys.wipe()
		return nil, err
	}
	listed, _ := ReadPublicKeys(text) // a damaged list counts as empty
	for _, k := range listed {
		if slices.Equal(k.Value, present.Value) {
			present.From, present.To = k.From, k.To
		}
	}
	present.Private = x509.MarshalPKCS1PrivateKey(key)
	return append(keys, present), nil
}

func readRetired(ctx context.Context, settings Settings, sealer rootkey.Key) (keys keyring, err error) {
	sealed, err := settings.Setting(ctx, sealedsetting.RetiredTrailKeys)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	var plain []byte
	if err == nil {
		plain, err = sealer.Open(sealedsetting.RetiredTrailKeys, sealed)
	}
	defer clear(plain)
	if err == nil {
		err = json.Unmarshal(plain, &keys)
	}
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: opening the retired signing keys: %w", err)
	}
	return keys, nil
}

func (r keyring) public() (all []PublicKey) {
	for _, k := range r {
		all = append(all, k.PublicKey)
	}
	return all
}

func (r keyring) wipe() {
	for _, k := range r {
		clear(k.Private)
	}
}

// retiredBefore reports whether the key was replaced before a digest was planned. seq is the digest's File.Seq.
func (k *PublicKey) retiredBefore(seq int64) bool { return k.Retired && seq > k.LastDigest }
