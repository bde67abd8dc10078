package organizations

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/organizations"
	"github.com/aws/aws-sdk-go-v2/service/organizations/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// member is an account with what the organization knows about it.
type member struct {
	*identity.Account
	target *identity.Target
}

func (o *organization) member(ctx context.Context, id string) (m member, err error) {
	if m.Account, err = o.Account(ctx, id); err != nil {
		return m, orNotFound(err, errAccountNotFound)
	}
	m.target, err = o.Target(ctx, id)
	return m, err
}

func (o *organization) members(ctx context.Context) (all []member, _ error) {
	accounts, err := o.Accounts(ctx)
	if err != nil {
		return nil, err
	}
	stored, err := o.Targets(ctx)
	if err != nil {
		return nil, err
	}

	targets := make(map[string]*identity.Target)
	for _, t := range stored {
		targets[t.ID] = t
	}
	for _, a := range accounts {
		all = append(all, member{a, cmp.Or(targets[a.ID], identity.NewTarget(a.ID))})
	}
	return all, nil
}

func (o *organization) renderAccount(m member) types.Account {
	account := types.Account{
		Id:              &m.ID,
		Arn:             aws.String(o.arn("account", m.ID)),
		Name:            operation.Optional(m.Name),
		Email:           operation.Optional(m.target.Email),
		JoinedMethod:    types.AccountJoinedMethodCreated,
		JoinedTimestamp: &m.Created,
		State:           types.AccountStateActive,
		Status:          types.AccountStatusActive,
	}
	if !m.target.Closed.IsZero() {
		account.State = types.AccountStateClosed
		account.Status = types.AccountStatusSuspended
	}
	return account
}

// An account is created before CreateAccount returns, so the ID of a request says what became of it.
const (
	requestPrefix  = "car-"
	duplicateEmail = requestPrefix + "emailalreadyexists"
)

var errDuplicateEmail = errors.New("another account has the email address")

func (s *Service) createAccount(
	ctx context.Context, c *operation.Call, in *api.CreateAccountInput,
) (*api.CreateAccountOutput, error) {
	account := &identity.Account{ID: newAccountID(), Name: *in.AccountName, Created: s.identity.Now()}
	target := identity.NewTarget(account.ID)
	target.Email = *in.Email
	target.AccessRole = cmp.Or(aws.ToString(in.RoleName), identity.DefaultAccessRole)

	var err error
	if target.Tags, err = addTags(nil, in.Tags); err != nil {
		return nil, err
	}

	err = s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		// This also keeps a repeated request from creating a second account.
		others, err := o.Targets(ctx)
		if err != nil {
			return err
		}
		if slices.ContainsFunc(others, func(t *identity.Target) bool { return strings.EqualFold(t.Email, *in.Email) }) {
			return errDuplicateEmail
		}

		if err := tx.InsertAccount(account); err != nil {
			return fmt.Errorf("creating account %s: %w", account.ID, err)
		}
		if err := errors.Join(tx.PutTarget(target), tx.InsertEntity(s.accessRole(account, target.AccessRole))); err != nil {
			return err
		}

		c.Event.Response = audit.Members{{Name: "createAccountStatus", Value: audit.Members{
			{Name: "id", Value: requestPrefix + account.ID}, {Name: "accountId", Value: account.ID},
		}}}
		c.Event.Additional.AddOnce("accountId", account.ID)
		c.Event.Share(account.ID, uuid.NewString)
		return nil
	})
	if err != nil {
		c.Event.Copies, c.Event.SharedID = nil, ""
	}

	if errors.Is(err, errDuplicateEmail) {
		c.Event.Additional.AddOnce("failureReason", string(failedStatus().FailureReason))
		return &api.CreateAccountOutput{CreateAccountStatus: failedStatus()}, nil
	}
	return &api.CreateAccountOutput{CreateAccountStatus: succeededStatus(account)}, err
}

// newAccountID returns 12 digits. The first is not 0, which YAML and spreadsheets would drop.
func newAccountID() string {
	n, _ := rand.Int(rand.Reader, big.NewInt(9e11)) // never fails
	return n.Add(n, big.NewInt(1e11)).String()
}

// accessRole returns the role through which the management account administers a new account.
func (s *Service) accessRole(account *identity.Account, name string) *identity.Entity {
	trust := `{"Version":"2012-10-17","Statement":[{"Effect":"Allow","Principal":{"AWS":"` +
		arn.Root(s.management) + `"},"Action":"sts:AssumeRole"}]}`

	return &identity.Entity{
		Account: account.ID, Kind: identity.Role, Name: name, ID: identity.NewID(identity.RolePrefix),
		Path: "/", Created: account.Created,
		Attached: []string{identity.AdministratorAccess},
		Role:     identity.RoleFacts{Trust: trust, MaxSession: int32(time.Hour / time.Second)},
	}
}

func succeededStatus(a *identity.Account) *types.CreateAccountStatus {
	return &types.CreateAccountStatus{
		Id: aws.String(requestPrefix + a.ID), State: types.CreateAccountStateSucceeded,
		AccountId: &a.ID, AccountName: operation.Optional(a.Name),
		RequestedTimestamp: &a.Created, CompletedTimestamp: &a.Created,
	}
}

func failedStatus() *types.CreateAccountStatus {
	return &types.CreateAccountStatus{
		Id: aws.String(duplicateEmail), State: types.CreateAccountStateFailed,
		FailureReason: types.CreateAccountFailureReasonEmailAlreadyExists,
	}
}

func (s *Service) describeCreateAccountStatus(
	ctx context.Context, _ *operation.Call, in *api.DescribeCreateAccountStatusInput,
) (*api.DescribeCreateAccountStatusOutput, error) {
	if *in.CreateAccountRequestId == duplicateEmail {
		return &api.DescribeCreateAccountStatusOutput{CreateAccountStatus: failedStatus()}, nil
	}

	account, err := s.identity.Account(ctx, strings.TrimPrefix(*in.CreateAccountRequestId, requestPrefix))
	if err != nil {
		return nil, orNotFound(err, errStatusNotFound)
	}
	return &api.DescribeCreateAccountStatusOutput{CreateAccountStatus: succeededStatus(account)}, nil
}

func (s *Service) describeAccount(
	ctx context.Context, _ *operation.Call, in *api.DescribeAccountInput,
) (*api.DescribeAccountOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	m, err := o.member(ctx, *in.AccountId)
	if err != nil {
		return nil, err
	}
	return &api.DescribeAccountOutput{Account: new(o.renderAccount(m))}, nil
}

// accounts returns a page of accounts.
func (o *organization) accounts(ctx context.Context, token *string, size *int32) ([]types.Account, *string, error) {
	members, err := o.members(ctx)
	members, next := page(members, func(m member) string { return m.ID }, token, size)

	accounts := []types.Account{}
	for _, m := range members {
		accounts = append(accounts, o.renderAccount(m))
	}
	return accounts, next, err
}

func (s *Service) listAccounts(
	ctx context.Context, _ *operation.Call, in *api.ListAccountsInput,
) (*api.ListAccountsOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	accounts, next, err := o.accounts(ctx, in.NextToken, in.MaxResults)
	return &api.ListAccountsOutput{Accounts: accounts, NextToken: next}, err
}

func (s *Service) listAccountsForParent(
	ctx context.Context, _ *operation.Call, in *api.ListAccountsForParentInput,
) (*api.ListAccountsForParentOutput, error) {
	o, err := s.readParent(ctx, *in.ParentId)
	if err != nil {
		return nil, err
	}

	accounts, next, err := o.accounts(ctx, in.NextToken, in.MaxResults)
	return &api.ListAccountsForParentOutput{Accounts: accounts, NextToken: next}, err
}

func (s *Service) listChildren(
	ctx context.Context, _ *operation.Call, in *api.ListChildrenInput,
) (*api.ListChildrenOutput, error) {
	out := &api.ListChildrenOutput{Children: []types.Child{}}
	o, err := s.readParent(ctx, *in.ParentId)
	if err != nil || in.ChildType != types.ChildTypeAccount {
		return out, err
	}

	accounts, next, err := o.accounts(ctx, in.NextToken, in.MaxResults)
	for _, a := range accounts {
		out.Children = append(out.Children, types.Child{Id: a.Id, Type: types.ChildTypeAccount})
	}
	out.NextToken = next
	return out, err
}

func (s *Service) listParents(
	ctx context.Context, _ *operation.Call, in *api.ListParentsInput,
) (*api.ListParentsOutput, error) {
	o, err := s.read(ctx)
	if err != nil {
		return nil, err
	}

	if _, err := o.Account(ctx, *in.ChildId); err != nil {
		return nil, orNotFound(err, errChildNotFound)
	}
	return &api.ListParentsOutput{Parents: []types.Parent{{Id: &o.rootID, Type: types.ParentTypeRoot}}}, nil
}

func (s *Service) closeAccount(ctx context.Context, c *operation.Call, in *api.CloseAccountInput) (*operation.Void, error) {
	return nil, s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		m, err := o.member(ctx, *in.AccountId)
		switch {
		case err != nil:
			return err
		case m.ID == o.management:
			return errCloseManagement
		case !m.target.Closed.IsZero():
			return errAlreadyClosed
		}

		m.target.Closed = s.now()
		c.Event.Share(m.ID, uuid.NewString)
		return tx.PutTarget(m.target)
	})
}

// Reopen undoes CloseAccount. At AWS, only the support team can do that, so it is not part of the API.
func (s *Service) Reopen(ctx context.Context, c *operation.Call, accountID string) error {
	return s.change(ctx, c, func(o *organization, tx identity.Tx) error {
		m, err := o.member(ctx, accountID)
		if err != nil {
			return err
		}
		if m.target.Closed.IsZero() {
			return fault.New("ConflictException", "Account %s is not closed.", m.ID)
		}

		m.target.Closed = time.Time{}
		m.target.Reopened = s.now()
		c.Event.Share(m.ID, uuid.NewString)
		return tx.PutTarget(m.target)
	})
}
