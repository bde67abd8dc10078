package use

import (
	"cmp"
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/keyspec"
)

func (s *Service) Encrypt(ctx context.Context, call *operation.Call, in *kms.EncryptInput) (*kms.EncryptOutput, error) {
	algorithm := algorithmOf(in.EncryptionAlgorithm)
	call.Event.Request.Add("encryptionAlgorithm", algorithm)
	if err := checkNewContext(algorithm, in.EncryptionContext); err != nil {
		return nil, err
	}
	q := access.Request{Operation: "Encrypt", GrantTokens: in.GrantTokens, EncryptionContext: in.EncryptionContext}
	u := encryption(q, algorithm, "")
	k, err := s.keyFor(ctx, call, u, *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := checkPlaintext(k.Spec, algorithm, in.Plaintext); err != nil {
		return nil, err
	}
	if aws.ToBool(in.DryRun) {
		return nil, exception.DryRun
	}
	blob, err := s.encryptWith(ctx, call, k, algorithm, in.EncryptionContext, in.Plaintext)
	if err != nil {
		return nil, err
	}
	return &kms.EncryptOutput{CiphertextBlob: blob, KeyId: &k.ARN, EncryptionAlgorithm: algorithm}, nil
}

// algorithmOf returns the algorithm or its default. Events always include it.
func algorithmOf(a types.EncryptionAlgorithmSpec) types.EncryptionAlgorithmSpec {
	return cmp.Or(a, symmetric)
}

// Maximum sizes of all keys and values of an encryption context in bytes, for decrypting and for encrypting. AWS rejects larger ones when
// encrypting with a context of one pair.
const (
	maxContext    = 8192
	maxNewContext = 8150
)

// checkNewContext checks the encryption context of a new ciphertext.
func checkNewContext(algorithm types.EncryptionAlgorithmSpec, context map[string]string) error {
	if err := checkContext(algorithm, context); err != nil {
		return err
	}
	for _, v := range context {
		if v == "" {
			return errContext
		}
	}
	if contextSize(context) > maxNewContext {
		return errContext
	}
	return nil
}

// checkContext checks the encryption context for decrypting. Earlier versions of keyward encrypted with contexts that
// checkNewContext rejects. Asymmetric algorithms do not support a context.
func checkContext(algorithm types.EncryptionAlgorithmSpec, context map[string]string) error {
	if algorithm != symmetric && len(context) > 0 {
		return exception.Invalid("EncryptionContext is not supported when encrypting/decrypting with asymmetric CMKs.")
	}
	if contextSize(context) > maxContext {
		return errContext
	}
	return nil
}

// contextSize returns the number of bytes of all keys and values.
func contextSize(context map[string]string) (size int) {
	for k, v := range context {
		size += len(k) + len(v)
	}
	return size
}

// checkPlaintext checks the length limit of RSAES-OAEP.
func checkPlaintext(spec types.KeySpec, algorithm types.EncryptionAlgorithmSpec, plaintext []byte) error {
	if algorithm == symmetric {
		return nil
	}
	if most := keyspec.MaxPlaintext(spec, algorithm); len(plaintext) > most {
		return exception.Invalid("Algorithm %s and key spec %s cannot encrypt data larger than %d bytes.", algorithm, spec, most)
	}
	return nil
}

// encryptWith encrypts plaintext with k. The key must support the algorithm.
func (s *Service) encryptWith(
	ctx context.Context, call *operation.Call, k *keys.Snapshot, algorithm types.EncryptionAlgorithmSpec, context map[string]string, plaintext []byte,
) (out []byte, err error) {
	if algorithm == symmetric {
		return s.seal(ctx, call, k, keys.FromPlaintext, context, plaintext)
	}
	err = s.Material.Default.WithPrivateKey(ctx, k.Key, func(key *keyspec.Key) error {
		out, err = key.Encrypt(algorithm, plaintext)
		return err
	})
	if err != nil {
		return nil, exception.Internal("encrypting", err)
	}
	return out, nil
}

// decryptWith decrypts a ciphertext with its key.
func (s *Service) decryptWith(
	ctx context.Context, call *operation.Call, p parsed, algorithm types.EncryptionAlgorithmSpec, context map[string]string,
) (out []byte, err error) {
	if algorithm == symmetric {
		return s.open(ctx, call, p.key, &p.Blob, context)
	}
	err = s.Material.Default.WithPrivateKey(ctx, p.key.Key, func(key *keyspec.Key) error {
		out, err = key.Decrypt(algorithm, p.Sealed)
		return err
	})
	if errors.Is(err, keyspec.ErrCiphertext) {
		return nil, exception.InvalidCiphertext(err)
	}
	if err != nil {
		return nil, exception.Internal("decrypting", err)
	}
	return out, nil
}
