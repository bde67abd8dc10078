package cloudtrail

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// errBadSignature is returned for a setting that no signing key of the installation has signed.
var errBadSignature = errors.New("its signature is not valid")

// signedSetting is the stored form of a value that the database must not be able to change.
// Integrity tags are not enough: they can be off, and an auditor has only the public keys.
type signedSetting struct {
	Value       json.RawMessage `json:"value"`
	Fingerprint string          `json:"publicKeyFingerprint"`
	Signature   string          `json:"signature"`
}

// toSign includes the name, so that a value is valid in no other setting. In particular, it must
// never pass for earlySetting, which deletes files.
func (s *signedSetting) toSign(name string) string { return name + "\n" + string(s.Value) }

func (s *signer) putSetting(ctx context.Context, to WritableSettings, name string, value any) error {
	encoded, err := json.Marshal(value)
	if err != nil {
		return err
	}

	signed := signedSetting{Value: encoded, Fingerprint: s.fingerprint}
	if signed.Signature, err = s.sign(signed.toSign(name)); err != nil {
		return err
	}

	text, err := json.Marshal(signed)
	if err != nil {
		return err
	}
	return to.PutSetting(ctx, name, text)
}

// decodeSetting decodes a signed setting without verifying it.
func decodeSetting(text []byte, value any) (signed signedSetting, err error) {
	if err := json.Unmarshal(text, &signed); err != nil {
		return signed, err
	}
	return signed, json.Unmarshal(signed.Value, value)
}

// verifySetting decodes a signed setting, and returns the key that has signed it.
func verifySetting(keys []PublicKey, name string, text []byte, value any) (PublicKey, error) {
	signed, err := decodeSetting(text, value)
	n := slices.IndexFunc(keys, func(k PublicKey) bool { return k.Fingerprint == signed.Fingerprint })

	if err != nil || n < 0 || keys[n].verify(signed.toSign(name), signed.Signature) != nil {
		return PublicKey{}, fmt.Errorf("the setting %q: %w", name, errBadSignature)
	}
	return keys[n], nil
}
