package use

import (
	"context"
	"crypto/rand"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// maxRandom is the maximum number of random bytes per call.
const maxRandom = 1024

func (s *Service) GenerateDataKey(ctx context.Context, call *operation.Call, in *kms.GenerateDataKeyInput) (*kms.GenerateDataKeyOutput, error) {
	to, err := s.recipientOf(ctx, call, in.Recipient)
	if err != nil {
		return nil, err
	}
	d, err := s.dataKey(ctx, call, "GenerateDataKey", to, &kms.GenerateDataKeyWithoutPlaintextInput{
		KeyId: in.KeyId, KeySpec: in.KeySpec, NumberOfBytes: in.NumberOfBytes,
		EncryptionContext: in.EncryptionContext, GrantTokens: in.GrantTokens, DryRun: in.DryRun,
	})
	if err != nil {
		return nil, err
	}
	out := &kms.GenerateDataKeyOutput{CiphertextBlob: d.blob, KeyId: &d.key.ARN, KeyMaterialId: to.materialID(d.key.CurrentMaterialID())}
	out.Plaintext, out.CiphertextForRecipient, err = to.deliver(d.plaintext)
	return out, err
}

func (s *Service) GenerateDataKeyWithoutPlaintext(
	ctx context.Context, call *operation.Call, in *kms.GenerateDataKeyWithoutPlaintextInput,
) (*kms.GenerateDataKeyWithoutPlaintextOutput, error) {
	d, err := s.dataKey(ctx, call, "GenerateDataKeyWithoutPlaintext", nil, in)
	if err != nil {
		return nil, err
	}
	clear(d.plaintext)
	return &kms.GenerateDataKeyWithoutPlaintextOutput{
		CiphertextBlob: d.blob, KeyId: &d.key.ARN, KeyMaterialId: d.key.CurrentMaterialID(),
	}, nil
}

type dataKey struct {
	key       *keys.Snapshot
	plaintext []byte
	blob      []byte
}

// dataKey generates a data key in the KMS key's key store and encrypts it.
func (s *Service) dataKey(
	ctx context.Context, call *operation.Call, operation string, to *recipient, in *kms.GenerateDataKeyWithoutPlaintextInput,
) (d dataKey, err error) {
	size, err := dataKeySize(in.KeySpec, in.NumberOfBytes)
	if err != nil {
		return d, err
	}
	if err := checkNewContext(symmetric, in.EncryptionContext); err != nil {
		return d, err
	}
	u := encryption(access.Request{Operation: operation, GrantTokens: in.GrantTokens, EncryptionContext: in.EncryptionContext}, symmetric, "")
	u.Conditions = to.conditions(u.Conditions)
	if d.key, err = s.keyFor(ctx, call, u, *in.KeyId); err != nil {
		return d, err
	}
	if aws.ToBool(in.DryRun) {
		return d, exception.DryRun
	}
	if d.plaintext, err = s.Material.Of(call, d.key.Key).Random(ctx, d.key.Key, size); err != nil {
		return d, exception.Internal("drawing a data key", err)
	}
	source := keys.FromKeySpec
	if in.NumberOfBytes != nil {
		source = keys.FromNumberOfBytes
	}
	if d.blob, err = s.seal(ctx, call, d.key, source, in.EncryptionContext, d.plaintext); err != nil {
		clear(d.plaintext)
		return d, err
	}
	return d, nil
}

// dataKeySize returns the size in bytes. The request must have either a spec or a number of bytes.
func dataKeySize(spec types.DataKeySpec, bytes *int32) (int, error) {
	if (spec == "") == (bytes == nil) {
		return 0, exception.Invalid("Please specify either number of bytes or key spec.")
	}
	switch spec {
	case "":
		return int(*bytes), nil
	case types.DataKeySpecAes128:
		return 16, nil
	default:
		return 32, nil
	}
}

func (s *Service) GenerateRandom(ctx context.Context, call *operation.Call, in *kms.GenerateRandomInput) (*kms.GenerateRandomOutput, error) {
	to, err := s.recipientOf(ctx, call, in.Recipient)
	if err != nil {
		return nil, err
	}
	q := access.To("GenerateRandom", to.conditions(nil)...)
	if err := s.Access.AuthorizeByIdentity(ctx, call, &q, &access.Target{ARN: "*", Account: call.Scope.Account}); err != nil {
		return nil, err
	}
	if in.NumberOfBytes == nil {
		return nil, exception.Invalid("NumberOfBytes is required.")
	}
	random, err := s.random(ctx, call, aws.ToString(in.CustomKeyStoreId), int(*in.NumberOfBytes))
	if err != nil {
		return nil, exception.Internal("drawing random bytes", err)
	}
	out := &kms.GenerateRandomOutput{}
	out.Plaintext, out.CiphertextForRecipient, err = to.deliver(random)
	return out, err
}

// random returns random bytes of a key store, or of this process if storeID is empty.
func (s *Service) random(ctx context.Context, call *operation.Call, storeID string, size int) ([]byte, error) {
	if storeID != "" {
		call.Event.Additional.Add("customKeyStoreId", storeID)
		return s.Material.Custom.RandomOf(ctx, call.Scope, storeID, size)
	}
	random := make([]byte, min(size, maxRandom))
	_, err := rand.Read(random)
	return random, err
}
