package operator

import (
	"context"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// TraceCiphertextInput has the ciphertextKeyToken from the event of a failed call.
type TraceCiphertextInput struct {
	Token []byte
	// AccountId is the account in which the call failed. The default is the caller's.
	AccountId *string
}

// TraceCiphertextOutput says whether the installation lacks the key of a ciphertext that it has issued.
type TraceCiphertextOutput struct {
	// MissingKeyArn is nil if any account has the key, or if it was deleted in another Region. Bringing
	// it back would then not help the caller. Without a DeletionTime, its account is a guess.
	MissingKeyArn *string
	DeletionTime  *time.Time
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

	failedIn := c.Scope
	if in.AccountId != nil {
		failedIn.Account = *in.AccountId
	}
	return s.traceDeletion(ctx, failedIn, id)
}

// traceDeletion searches the other Regions of the caller's account, and the other accounts in its Region.
func (s *KeyService) traceDeletion(ctx context.Context, caller arn.Scope, id string) (*TraceCiphertextOutput, error) {
	regions, err := s.Trail.OtherRegions(ctx, caller)
	if err != nil {
		return nil, err
	}
	for _, region := range regions {
		past, err := s.readPast(ctx, arn.Scope{Account: caller.Account, Region: region}, id)
		if err != nil || !past.deleted.IsZero() {
			return &TraceCiphertextOutput{}, err
		}
	}

	accounts, err := s.Identity.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	for _, account := range accounts {
		scope := arn.Scope{Account: account.ID, Region: caller.Region}

		past, err := s.readPast(ctx, scope, id)
		if err != nil || !past.deleted.IsZero() {
			return &TraceCiphertextOutput{MissingKeyArn: new(scope.Key(id)), DeletionTime: &past.deleted}, err
		}
	}
	return &TraceCiphertextOutput{MissingKeyArn: new(caller.Key(id))}, nil
}
