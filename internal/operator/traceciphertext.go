package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// TraceCiphertextInput has the ciphertextKeyToken from the event of a failed call.
type TraceCiphertextInput struct {
	Token []byte
}

// TraceCiphertextOutput says whether the installation lacks the key of a ciphertext that it has issued.
type TraceCiphertextOutput struct {
	// MissingKeyId is nil if any account has the key, or if it was deleted in another Region. Bringing
	// it back would then not help the caller.
	MissingKeyId *string
}

// traceCiphertext distinguishes a missing key from another account's, which KMS never does. So the
// name begins with none of the verbs that policies for readers allow by wildcards.
func (s *KeyService) traceCiphertext(
	ctx context.Context, c *operation.Call, in *TraceCiphertextInput,
) (*TraceCiphertextOutput, error) {
	id, err := s.Keys.Use.OpenKeyToken(in.Token)
	if err != nil {
		return nil, fault.New("ValidationException",
			"The token is not from this installation's audit log, or predates a rotation of the root key.")
	}

	existing, err := s.Keys.Life.Store.WithID(ctx, id)
	if err != nil || len(existing) > 0 {
		return &TraceCiphertextOutput{}, err
	}

	regions, err := s.Trail.OtherRegions(ctx, c.Scope)
	if err != nil {
		return nil, err
	}
	for _, region := range regions {
		past, err := s.readPast(ctx, arn.Scope{Account: c.Scope.Account, Region: region}, id)
		if err != nil || !past.deleted.IsZero() {
			return &TraceCiphertextOutput{}, err
		}
	}
	return &TraceCiphertextOutput{MissingKeyId: &id}, nil
}
