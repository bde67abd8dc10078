package operator

import (
	"context"
	"errors"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// accountsPage is the most accounts in one answer.
const accountsPage = 1000

func (s *PeopleService) createAccount(ctx context.Context, c *operation.Call, in *CreateAccountInput) (*CreateAccountOutput, error) {
	a := &identity.Account{ID: *in.AccountId, Name: aws.ToString(in.AccountName)}
	k, secretKey, err := s.Identity.CreateAccount(ctx, c.Event, a, aws.ToBool(in.RootAccessKey))
	if errors.Is(err, identity.ErrAccountExists) {
		return nil, fault.New("AccountAlreadyExistsException", "Account %s already exists.", a.ID)
	}
	if err != nil {
		return nil, err
	}
	return &CreateAccountOutput{
		Account:   render(a),
		AccessKey: &AccessKey{AccessKeyId: aws.String(k.AccessKeyID), SecretAccessKey: aws.String(string(secretKey.Expose()))},
	}, nil
}

// ReopenAccountInput names an account that the Organizations API has closed.
type ReopenAccountInput struct{ AccountId *string }

func (s *PeopleService) reopenAccount(ctx context.Context, c *operation.Call, in *ReopenAccountInput) (*operation.Void, error) {
	return nil, s.ReopenAccount(ctx, c, *in.AccountId)
}

func (s *PeopleService) listAccounts(ctx context.Context, _ *operation.Call, in *ListAccountsInput) (*ListAccountsOutput, error) {
	all, err := s.Identity.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	guardrails, err := s.Identity.Guardrails(ctx)
	if err != nil {
		return nil, err
	}

	out := &ListAccountsOutput{Accounts: []Account{}}
	for _, a := range all {
		if a.ID <= aws.ToString(in.NextToken) {
			continue
		}
		if len(out.Accounts) == accountsPage {
			out.NextToken = out.Accounts[accountsPage-1].AccountId
			break
		}

		account := render(a)
		account.Closed = guardrails.IsClosed(a.ID)
		out.Accounts = append(out.Accounts, *account)
	}
	return out, nil
}

func render(a *identity.Account) *Account {
	r := &Account{AccountId: &a.ID, Created: &a.Created}
	if a.Name != "" {
		r.AccountName = &a.Name
	}
	return r
}
