package cloudtrail

import (
	"context"
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail"
	"github.com/aws/aws-sdk-go-v2/service/cloudtrail/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
)

// Settings with the signing key: the private key is sealed, the public keys are not.
const (
	// PublicKeysSetting is the name of the setting with the public keys, a JSON list of PublicKey. It is not
	// authenticated; see ProvenKeys.
	PublicKeysSetting = "trail public keys"
	signatureName     = "SHA256withRSA"
	hashName          = "SHA-256"
	signingBits       = 2048
	signingYears      = 10
)

// PublicKey is a key that verifies digests.
type PublicKey struct {
	Fingerprint string    `json:"fingerprint"`
	Value       []byte    `json:"value"` // DER, PKCS #1
	From        time.Time `json:"from"`
	To          time.Time `json:"to"`
	// A key that is Retired proves only digests that end by To, and whose File.Seq is at most LastDigest.
	Retired    bool  `json:"retired,omitempty"`
	LastDigest int64 `json:"lastDigest,omitempty"`
}

// signer signs digests with a private key.
type signer struct {
	fingerprint string
	key         *rsa.PrivateKey
}

// openSigner returns the key for the digest with a File.Seq. It creates the first key if necessary, and stores the public key before anything
// is signed. It caches nothing, because any node may replace the key.
func (s *Service) openSigner(ctx context.Context, digest int64) (*signer, error) {
	keys, err := readKeys(ctx, s.config.Store, s.config.Sealer)
	if err == nil && len(keys) == 0 {
		if err = s.makeSigningKey(ctx); err == nil {
			keys, err = readKeys(ctx, s.config.Store, s.config.Sealer)
		}
	}
	defer keys.wipe()
	if err != nil {
		return nil, err
	}
	if last := len(keys) - 1; keys[last].To.IsZero() {
		if err := publish(ctx, s.config.Store, keys[:last].public(), keys[last].PublicKey, s.config.Now()); err != nil {
			return nil, err
		}
	}
	k := keys[slices.IndexFunc(keys, func(k storedKey) bool { return !k.retiredBefore(digest) })] // the last one is not retired
	key, err := x509.ParsePKCS1PrivateKey(k.Private)
	return &signer{k.Fingerprint, key}, err
}

// openSigningKey returns fault.ErrNotFound before the first digest.
func openSigningKey(ctx context.Context, settings Settings, sealer rootkey.Key) (*rsa.PrivateKey, error) {
	sealed, err := settings.Setting(ctx, sealedsetting.TrailKey)
	if err != nil {
		return nil, err
	}
	der, err := sealer.Open(sealedsetting.TrailKey, sealed)
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: opening the signing key: %w", err)
	}
	defer clear(der)
	key, err := x509.ParsePKCS1PrivateKey(der)
	if err != nil {
		return nil, fmt.Errorf("cloudtrail: reading the signing key: %w", err)
	}
	return key, nil
}

// makeSigningKey creates a key, unless another node is faster.
func (s *Service) makeSigningKey(ctx context.Context) error {
	key, err := NewSigningKey()
	if err != nil {
		return err
	}
	der := x509.MarshalPKCS1PrivateKey(key)
	defer clear(der)
	sealed, err := s.config.Sealer.Seal(sealedsetting.TrailKey, der)
	if err == nil {
		_, err = s.config.Store.InitSetting(ctx, sealedsetting.TrailKey, sealed)
	}
	return err
}

// publish stores the list of public keys, with a key that is valid from now on.
func publish(ctx context.Context, to WritableSettings, retired []PublicKey, key PublicKey, now time.Time) error {
	key.From = now.UTC().Truncate(time.Second)
	key.To = key.From.AddDate(signingYears, 0, 0)
	list, err := json.Marshal(append(retired, key))
	if err != nil {
		return err
	}
	return to.PutSetting(ctx, PublicKeysSetting, list)
}

// publicKey returns the public key, without dates.
func publicKey(key *rsa.PrivateKey) PublicKey {
	der := x509.MarshalPKCS1PublicKey(&key.PublicKey)
	return PublicKey{Fingerprint: fingerprint(der), Value: der}
}

// fingerprint returns 32 hex digits, as AWS's fingerprints have. Clients only compare them.
func fingerprint(der []byte) string {
	sum := sha256.Sum256(der)
	return hex.EncodeToString(sum[:16])
}

// sign returns the signature of text in hex. Signing a text again gives the same signature (PKCS #1 v1.5).
func (s *signer) sign(text string) (string, error) {
	sum := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(nil, s.key, crypto.SHA256, sum[:])
	if err != nil {
		return "", fmt.Errorf("cloudtrail: signing a digest: %w", err)
	}
	return hex.EncodeToString(signature), nil
}

// verify verifies a signature made by sign.
func (k *PublicKey) verify(text, signature string) error {
	key, err := x509.ParsePKCS1PublicKey(k.Value)
	if err != nil {
		return fmt.Errorf("reading the public key %s: %w", k.Fingerprint, err)
	}
	raw, err := hex.DecodeString(signature)
	if err != nil || hex.EncodeToString(raw) != signature { // upper-case digits would change the file but not the signature
		return errors.New("the signature is not lower-case hexadecimal")
	}
	sum := sha256.Sum256([]byte(text))
	return rsa.VerifyPKCS1v15(key, crypto.SHA256, sum[:], raw)
}

// ReadPublicKeys parses the value of PublicKeysSetting.
func ReadPublicKeys(text []byte) ([]PublicKey, error) {
	var all []PublicKey
	if err := json.Unmarshal(text, &all); err != nil {
		return nil, fmt.Errorf("cloudtrail: reading the public keys: %w", err)
	}
	return all, nil
}

// ProvenKeys returns the public keys that digests are signed with, the oldest first, or none before the first digest. An attacker with write
// access to the database can change its list of public keys, so the keys come from the settings that are sealed under the root key.
func ProvenKeys(ctx context.Context, settings Settings, sealer rootkey.Key) ([]PublicKey, error) {
	keys, err := readKeys(ctx, settings, sealer)
	defer keys.wipe()
	return keys.public(), err
}

// listPublicKeys returns the keys that were valid during the time range, which defaults to the present.
func (s *Service) listPublicKeys(ctx context.Context, call *operation.Call, in *cloudtrail.ListPublicKeysInput) (*cloudtrail.ListPublicKeysOutput, error) {
	if in.NextToken != nil {
		return nil, errKeyToken // there is only one page, so no token can be valid
	}
	end := call.Time
	if in.EndTime != nil {
		end = *in.EndTime
	}
	start := end
	if in.StartTime != nil {
		start = *in.StartTime
	}
	if start.After(end) {
		return nil, fault.New("InvalidTimeRangeException", "Invalid input parameter! Start time is after end time")
	}
	keys, err := ProvenKeys(ctx, s.config.Store, s.config.Sealer)
	if err != nil {
		return nil, err
	}
	out := &cloudtrail.ListPublicKeysOutput{PublicKeyList: []types.PublicKey{}}
	for _, k := range keys {
		if k.From.After(end) || k.To.Before(start) {
			continue
		}
		out.PublicKeyList = append(out.PublicKeyList, types.PublicKey{
			Fingerprint: aws.String(k.Fingerprint), Value: k.Value,
			ValidityStartTime: aws.Time(k.From), ValidityEndTime: aws.Time(k.To),
		})
	}
	return out, nil
}

var errKeyToken = fault.New("InvalidTokenException", "Reserved for future use.")
