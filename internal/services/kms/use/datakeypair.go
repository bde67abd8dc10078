package use

import (
	"context"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/operation"
	"keyward/internal/base/secret"
	"keyward/internal/services/kms/access"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

func (s *Service) GenerateDataKeyPair(
	ctx context.Context, call *operation.Call, in *kms.GenerateDataKeyPairInput,
) (*kms.GenerateDataKeyPairOutput, error) {
	to, err := s.recipientOf(ctx, call, in.Recipient)
	if err != nil {
		return nil, err
	}
	p, err := s.dataKeyPair(ctx, call, "GenerateDataKeyPair", to, &kms.GenerateDataKeyPairWithoutPlaintextInput{
		KeyId: in.KeyId, KeyPairSpec: in.KeyPairSpec,
		EncryptionContext: in.EncryptionContext, GrantTokens: in.GrantTokens, DryRun: in.DryRun,
	})
	if err != nil {
		return nil, err
	}
	out := &kms.GenerateDataKeyPairOutput{
		PrivateKeyCiphertextBlob: p.blob, PublicKey: p.public,
		KeyPairSpec: in.KeyPairSpec, KeyId: &p.key.ARN, KeyMaterialId: p.key.CurrentMaterialID(),
	}
	out.PrivateKeyPlaintext, out.CiphertextForRecipient, err = to.deliver(p.private.Expose())
	return out, err
}

func (s *Service) GenerateDataKeyPairWithoutPlaintext(
	ctx context.Context, call *operation.Call, in *kms.GenerateDataKeyPairWithoutPlaintextInput,
) (*kms.GenerateDataKeyPairWithoutPlaintextOutput, error) {
	p, err := s.dataKeyPair(ctx, call, "GenerateDataKeyPairWithoutPlaintext", nil, in)
	if err != nil {
		return nil, err
	}
	p.private.Wipe()
	return &kms.GenerateDataKeyPairWithoutPlaintextOutput{
		PrivateKeyCiphertextBlob: p.blob, PublicKey: p.public,
		KeyPairSpec: in.KeyPairSpec, KeyId: &p.key.ARN, KeyMaterialId: p.key.CurrentMaterialID(),
	}, nil
}

type dataKeyPair struct {
	key     *keys.Snapshot
	private secret.Bytes // PKCS #8, DER
	public  []byte       // SubjectPublicKeyInfo, DER
	blob    []byte       // private, encrypted
}

// dataKeyPair generates a key pair and encrypts its private key.
func (s *Service) dataKeyPair(
	ctx context.Context, call *operation.Call, operation string, to *recipient, in *kms.GenerateDataKeyPairWithoutPlaintextInput,
) (p dataKeyPair, err error) {
	if err := s.Requests.AdmitPair(call, in.KeyPairSpec); err != nil {
		return p, err
	}
	if in.KeyPairSpec == types.DataKeyPairSpecSm2 {
		return p, exception.ChinaOnly("KeyPairSpec", string(in.KeyPairSpec))
	}
	if err := checkNewContext(symmetric, in.EncryptionContext); err != nil {
		return p, err
	}
	u := encryption(access.Request{Operation: operation, GrantTokens: in.GrantTokens, EncryptionContext: in.EncryptionContext}, symmetric, "")
	u.Conditions = to.conditions(append(access.With(access.ConditionDataKeyPairSpec, in.KeyPairSpec), access.WithSymmetric...))
	if p.key, err = s.keyFor(ctx, call, u, *in.KeyId); err != nil {
		return p, err
	}
	if aws.ToBool(in.DryRun) {
		return p, exception.DryRun
	}
	if p.private, p.public, err = s.Material.Default.GeneratePair(ctx, types.KeySpec(in.KeyPairSpec)); err != nil {
		return p, exception.Internal("making a data key pair", err)
	}
	if p.blob, err = s.seal(ctx, call, p.key, keys.FromKeySpec, in.EncryptionContext, p.private.Expose()); err != nil {
		p.private.Wipe()
		return p, err
	}
	return p, nil
}
