package drill

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// Alias is the alias of the key that drills use.
const Alias = "alias/drill/shop"

const plaintext = "attack at dawn"

// decrypt decrypts the ciphertext from before the drill. It does not retry, so that it sees every failure.
func (s *Site) decrypt(ctx context.Context) error {
	out, err := s.kms.Decrypt(ctx, &kms.DecryptInput{CiphertextBlob: s.Before.Ciphertext}, func(o *kms.Options) { o.Retryer = aws.NopRetryer{} })
	if err == nil && string(out.Plaintext) != plaintext {
		return errors.New("the ciphertext created before the drill decrypts to the wrong plaintext")
	}
	return err
}

// deleteMaterial logs in as kmsuser and deletes the material of the drill's key.
func deleteMaterial(ctx context.Context, s *Site) error {
	return s.reconnect(ctx, call{"key delete", input{Filter: "attr.label=" + s.Before.KeyARN}})
}
