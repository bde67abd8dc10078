package use

import (
	"cmp"
	"context"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keyspec"
)

// errSignature has no message, as in AWS.
var errSignature = fault.New("KMSInvalidSignatureException", "")

// signing returns the use of a key by Sign or Verify. It adds the message type to the event.
func signing(
	call *operation.Call, operation string, algorithm types.SigningAlgorithmSpec, message types.MessageType, tokens []string,
) use {
	call.Event.Request.Add("messageType", message)
	q := access.Request{Operation: operation, Accepts: access.ByAnyName, GrantTokens: tokens, Conditions: access.WithSigning(algorithm, message)}
	return use{q, types.KeyUsageTypeSignVerify, string(algorithm), ""}
}

func (s *Service) Sign(ctx context.Context, call *operation.Call, in *kms.SignInput) (*kms.SignOutput, error) {
	message := cmp.Or(in.MessageType, types.MessageTypeRaw)
	k, err := s.keyFor(ctx, call, signing(call, "Sign", in.SigningAlgorithm, message, in.GrantTokens), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := checkMessage(k.Spec, in.SigningAlgorithm, message, in.Message); err != nil {
		return nil, err
	}
	if aws.ToBool(in.DryRun) {
		return nil, exception.DryRun
	}
	var signature []byte
	err = s.Material.Default.WithPrivateKey(ctx, k.Key, func(key *keyspec.Key) (err error) {
		signature, err = key.Sign(in.SigningAlgorithm, message, in.Message)
		return err
	})
	if err != nil {
		return nil, exception.Internal("signing", err)
	}
	return &kms.SignOutput{KeyId: &k.ARN, Signature: signature, SigningAlgorithm: in.SigningAlgorithm}, nil
}

func (s *Service) Verify(ctx context.Context, call *operation.Call, in *kms.VerifyInput) (*kms.VerifyOutput, error) {
	message := cmp.Or(in.MessageType, types.MessageTypeRaw)
	k, err := s.keyFor(ctx, call, signing(call, "Verify", in.SigningAlgorithm, message, in.GrantTokens), *in.KeyId)
	if err != nil {
		return nil, err
	}
	if err := checkMessage(k.Spec, in.SigningAlgorithm, message, in.Message); err != nil {
		return nil, err
	}
	if aws.ToBool(in.DryRun) { // the signature is not checked
		return nil, exception.DryRun
	}
	var valid bool
	err = s.Material.Default.WithPrivateKey(ctx, k.Key, func(key *keyspec.Key) (err error) {
		valid, err = key.Verify(in.SigningAlgorithm, message, in.Message, in.Signature)
		return err
	})
	if err != nil {
		return nil, exception.Internal("verifying", err)
	}
	if !valid {
		return nil, errSignature
	}
	return &kms.VerifyOutput{KeyId: &k.ARN, SignatureValid: true, SigningAlgorithm: in.SigningAlgorithm}, nil
}

// checkMessage checks the message type and, if the client hashed the message, its length (AWS KMS API Reference, Sign).
// The key must support the algorithm.
func checkMessage(spec types.KeySpec, algorithm types.SigningAlgorithmSpec, message types.MessageType, m []byte) error {
	if !takes(algorithm, message) {
		return wrongMessage(spec, algorithm, message)
	}
	if message != types.MessageTypeRaw && len(m) != hashSize(algorithm) {
		return exception.Invalid("Digest is invalid length for algorithm %s.", algorithm)
	}
	return nil
}

// takes reports whether an algorithm supports a message type.
func takes(algorithm types.SigningAlgorithmSpec, message types.MessageType) bool {
	switch message {
	case types.MessageTypePreHash:
		return algorithm == types.SigningAlgorithmSpecEd25519PhSha512
	case types.MessageTypeExternalMu:
		return algorithm == types.SigningAlgorithmSpecMlDsaShake256
	case types.MessageTypeDigest:
		return algorithm != types.SigningAlgorithmSpecEd25519Sha512 &&
			algorithm != types.SigningAlgorithmSpecMlDsaShake256
	default:
		return true
	}
}

func wrongMessage(spec types.KeySpec, algorithm types.SigningAlgorithmSpec, message types.MessageType) error {
	if spec == types.KeySpecEccNistEdwards25519 {
		return exception.Invalid("Message type %s is incompatible with algorithm %s.", message, algorithm)
	}
	return exception.Invalid("Message type %s is incompatible with key spec %s.", message, spec)
}

// hashSize returns the length in bytes of the value that an algorithm signs: a digest, or the message representative μ
// of ML-DSA (FIPS 204, section 6.2).
func hashSize(algorithm types.SigningAlgorithmSpec) int {
	switch {
	case strings.HasSuffix(string(algorithm), "SHA_256"):
		return 32
	case strings.HasSuffix(string(algorithm), "SHA_384"):
		return 48
	default:
		return 64
	}
}
