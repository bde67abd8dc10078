package material

import (
	"context"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/secret"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

// Limits of the cache of private keys.
const (
	openPercent = 6
	openBytes   = 64 << 20
)

// weight returns the approximate size of a private key in bytes. The matrices of ML-DSA are large.
func weight(k owned[*keyspec.Key]) int64 {
	switch name := string(k.object.Spec.Name); {
	case strings.HasPrefix(name, "ML_DSA_"):
		return 128 << 10
	case strings.HasPrefix(name, "ML_KEM_"):
		return 32 << 10
	default:
		return 8 << 10
	}
}

// costly reports whether an operation with a private key of this spec takes a large part of a millisecond or more.
func costly(spec types.KeySpec) bool {
	return keyspec.IsRSA(spec) || strings.HasPrefix(string(spec), "ML_DSA_") ||
		spec == types.KeySpecEccNistP384 || spec == types.KeySpecEccNistP521
}

// WithPrivateKey calls do with the current material of k, which must be asymmetric or an HMAC key. Expensive specs
// first acquire a slot, which limits how many operations run at once.
func (d *DefaultStore) WithPrivateKey(ctx context.Context, k *keys.Key, do func(*keyspec.Key) error) error {
	if costly(k.Spec) {
		slot, err := d.privateKeyUse.acquire(ctx)
		if err != nil {
			return err
		}
		defer d.privateKeyUse.releaseInGroup(ctx, slot)
	}
	key, err := d.private(k, &k.Material)
	if err != nil {
		return err
	}
	return do(key)
}

// WithAttestationSlot limits how many attestation documents are verified at once. That happens before the permission check, so it has slots of
// its own: callers without permissions cannot take those of private keys.
func (d *DefaultStore) WithAttestationSlot(ctx context.Context, verify func() error) error {
	slot, err := d.attestation.acquire(ctx)
	if err != nil {
		return err
	}
	defer slot.Release()
	return verify()
}

// private returns the private key for one of k's materials.
func (d *DefaultStore) private(k *keys.Key, m *keys.MaterialRecord) (*keyspec.Key, error) {
	return cached(d, d.keys, k, m, parserOf(k.Spec))
}

// parserOf returns a function that parses the material of a key spec.
func parserOf(name types.KeySpec) func(material []byte) (*keyspec.Key, error) {
	return func(material []byte) (*keyspec.Key, error) {
		spec, err := specOf(name)
		if err != nil {
			return nil, err
		}
		return spec.Parse(material)
	}
}

// generate generates material for a key of this spec.
func (d *DefaultStore) generate(ctx context.Context, name types.KeySpec) (secret.Bytes, error) {
	spec, err := specOf(name)
	if err != nil {
		return secret.Bytes{}, err
	}
	if costly(name) {
		slots := d.privateKeyUse // generating the other keys costs about as much as using them
		if keyspec.IsRSA(name) {
			slots = d.rsaGeneration
		}

		slot, err := slots.acquire(ctx)
		if err != nil {
			return secret.Bytes{}, err
		}
		defer slot.Release()
	}
	return spec.Generate()
}

// GeneratePair generates a key pair. The private key is in PKCS #8 format, the public key is a SubjectPublicKeyInfo.
func (d *DefaultStore) GeneratePair(ctx context.Context, name types.KeySpec) (private secret.Bytes, public []byte, err error) {
	if private, err = d.generate(ctx, name); err != nil {
		return private, nil, err
	}
	key, err := parserOf(name)(private.Expose())
	if err != nil {
		return private, nil, err
	}
	public, err = key.PublicKey()
	return private, public, err
}

func specOf(name types.KeySpec) (*keyspec.Spec, error) {
	spec, ok := keyspec.Of(name)
	if !ok {
		return nil, fmt.Errorf("kms: there is no key spec %s", name)
	}
	return spec, nil
}
