package cloudtrail

import (
	"bytes"
	"context"
	"crypto"
	"crypto/rand"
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
)

// Settings with the signing key: the private key is sealed, the public keys are not.
const (
	signingKey = "trail signing key" // name of the setting, and the purpose for Sealer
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
}

// signer signs digests with a private key.
type signer struct {
	fingerprint string
	key         *rsa.PrivateKey
}

// openSigner returns the signing key. It creates the key if necessary, and stores the public key before anything is signed.
func (s *Service) openSigner(ctx context.Context) (*signer, error) {
	if s.signer != nil {
		return s.signer, nil
	}
	key, err := openSigningKey(ctx, s.config.Store, s.config.Sealer)
	if errors.Is(err, fault.ErrNotFound) {
		key, err = s.makeSigningKey(ctx)
	}
	if err == nil {
		err = s.publish(ctx, key)
	}
	if err != nil {
		return nil, err
	}
	s.signer = &signer{fingerprint(x509.MarshalPKCS1PublicKey(&key.PublicKey)), key}
	return s.signer, nil
}

// openSigningKey returns fault.ErrNotFound before the first digest.
func openSigningKey(ctx context.Context, settings Settings, sealer Sealer) (*rsa.PrivateKey, error) {
	sealed, err := settings.Setting(ctx, signingKey)
	if err != nil {
		return nil, err
	}
	return unsealSigningKey(sealed, sealer)
}

func unsealSigningKey(sealed []byte, sealer Sealer) (*rsa.PrivateKey, error) {
	der, err := sealer.Open(signingKey, sealed)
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

// makeSigningKey creates a key. If another node is faster, it returns that node's.
func (s *Service) makeSigningKey(ctx context.Context) (*rsa.PrivateKey, error) {
	key, err := rsa.GenerateKey(rand.Reader, signingBits)
	if err != nil {
		return nil, err
	}
	der := x509.MarshalPKCS1PrivateKey(key)
	defer clear(der)
	sealed, err := s.config.Sealer.Seal(signingKey, der)
	if err != nil {
		return nil, err
	}
	if sealed, err = s.config.Store.InitSetting(ctx, signingKey, sealed); err != nil {
		return nil, err
	}
	return unsealSigningKey(sealed, s.config.Sealer)
}

// publish stores the public key of a new signing key.
func (s *Service) publish(ctx context.Context, key *rsa.PrivateKey) error {
	public := x509.MarshalPKCS1PublicKey(&key.PublicKey)
	text, err := s.config.Store.Setting(ctx, PublicKeysSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	listed, _ := ReadPublicKeys(text) // a damaged list counts as empty
	if slices.ContainsFunc(listed, func(k PublicKey) bool { return bytes.Equal(k.Value, public) }) {
		return nil
	}
	now := s.config.Now().UTC().Truncate(time.Second)
	list, err := json.Marshal([]PublicKey{{fingerprint(public), public, now, now.AddDate(signingYears, 0, 0)}})
	if err != nil {
		return err
	}
	return s.config.Store.PutSetting(ctx, PublicKeysSetting, list)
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

// ProvenKeys returns the public keys that digests are signed with, or none before the first digest. An attacker with write access to the
// database can change its list of public keys, so the key is derived from the private key, which is sealed under the root key. Only its dates
// come from the list. They are zero if the list lacks the key.
func ProvenKeys(ctx context.Context, settings Settings, sealer Sealer) ([]PublicKey, error) {
	key, err := openSigningKey(ctx, settings, sealer)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	der := x509.MarshalPKCS1PublicKey(&key.PublicKey)
	proven := PublicKey{Fingerprint: fingerprint(der), Value: der}
	text, err := settings.Setting(ctx, PublicKeysSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	listed, _ := ReadPublicKeys(text) // a damaged list counts as empty
	for _, k := range listed {
		if bytes.Equal(k.Value, der) {
			proven.From, proven.To = k.From, k.To
		}
	}
	return []PublicKey{proven}, nil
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
