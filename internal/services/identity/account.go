package identity

import (
	"context"
	"errors"
	"fmt"

	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
)

// administrator is the name of each account's first user.
const administrator = "admin"

// CreateAdministrator creates the account if it does not exist, and its user "admin" with all permissions and one new
// access key. It is the only function that returns the key's secret. It deletes the user's previous access keys,
// because only an interrupted first start, which did not show them, can have made them.
func (s *Service) CreateAdministrator(ctx context.Context, account string) (AccessKey, secret.Bytes, error) {
	var k AccessKey
	var plain secret.Bytes
	err := s.Change(ctx, nil, func(tx Tx) error {
		if err := s.insertFirstAccount(tx, account); err != nil && !errors.Is(err, fault.ErrExists) {
			return err
		}
		user, err := s.ensureAdministrator(ctx, tx, account)
		if err != nil {
			return err
		}
		k, plain, err = s.insertKey(tx, account, user.ID)
		return err
	})
	if err != nil {
		return AccessKey{}, secret.Bytes{}, fmt.Errorf("making the administrator of account %s: %w", account, err)
	}
	return k, plain, nil
}

// CreateFirstAccount creates the account with a user "admin" that has all permissions and no access key, unless the account exists.
func (s *Service) CreateFirstAccount(ctx context.Context, account string) error {
	err := s.Change(ctx, nil, func(tx Tx) error {
		err := s.insertFirstAccount(tx, account)
		if err == nil {
			_, err = s.ensureAdministrator(ctx, tx, account)
		}
		return err
	})
	if err != nil && !errors.Is(err, fault.ErrExists) {
		return fmt.Errorf("making account %s: %w", account, err)
	}
	return nil
}

// insertFirstAccount creates the first account and the organization.
func (s *Service) insertFirstAccount(tx Tx, id string) error {
	if err := tx.InsertAccount(&Account{ID: id, Created: s.Now()}); err != nil {
		return err
	}
	return tx.SetOrganization(NewOrganization())
}

// ensureAdministrator returns the user without access keys. It creates a missing one.
func (s *Service) ensureAdministrator(ctx context.Context, tx Tx, account string) (*Entity, error) {
	user, err := tx.Entity(ctx, account, User, administrator)
	if errors.Is(err, fault.ErrNotFound) {
		user = &Entity{
			Account: account, Kind: User, Name: administrator, ID: NewID(UserPrefix), Path: "/", Created: s.Now(),
			Attached: []string{AdministratorAccess},
		}
		return user, tx.InsertEntity(user)
	}
	if err != nil {
		return nil, err
	}
	_, err = deleteAccessKeys(ctx, tx, account, user.ID)
	return user, err
}

// deleteAccessKeys deletes all access keys of a principal and returns their IDs.
func deleteAccessKeys(ctx context.Context, tx Tx, account, principalID string) (ids []string, err error) {
	keys, err := tx.AccessKeys(ctx, account, principalID)
	for _, k := range keys {
		ids, err = append(ids, k.AccessKeyID), errors.Join(err, tx.DeleteAccessKey(k))
	}
	return ids, err
}

// ErrAccountExists is returned if the account already exists.
var ErrAccountExists = errors.New("the account exists already")

// CreateAccount creates an account with a user "admin" that has all permissions in it. It sets a.Created and returns an
// access key of the user, or of the account's root user if asRoot is set. The new account gets a copy of the call's event,
// which may be nil. The error is ErrAccountExists if the account exists.
func (s *Service) CreateAccount(ctx context.Context, event *audit.Event, a *Account, asRoot bool) (AccessKey, secret.Bytes, error) {
	var k AccessKey
	var plain secret.Bytes
	a.Created = s.Now()
	err := s.Change(ctx, event, func(tx Tx) error {
		err := tx.InsertAccount(a)
		if errors.Is(err, fault.ErrExists) {
			return ErrAccountExists
		}
		if err != nil {
			return err
		}
		user, err := s.ensureAdministrator(ctx, tx, a.ID)
		if err != nil {
			return err
		}
		owner := user.ID
		if asRoot {
			owner = a.ID
		}
		k, plain, err = s.insertKey(tx, a.ID, owner)
		if event != nil {
			event.Response = audit.Members{{Name: "account", Value: audit.Members{
				{Name: "accountId", Value: a.ID}, {Name: "created", Value: a.Created},
			}}, {Name: "accessKey", Value: audit.Members{{Name: "accessKeyId", Value: k.AccessKeyID}}}}
			event.Share(a.ID, uuid.NewString)
		}
		return err
	})
	if err != nil && event != nil {
		event.Copies, event.SharedID = nil, "" // the account was not created, so it has no copy
	}
	return k, plain, err
}

// CreateRootAccessKey returns a new access key of an account's root user, for operators who have none left. With replace, it
// deletes all others of the root user and returns their IDs. The quota of access keys does not apply. The error is
// fault.ErrNotFound if the account does not exist.
func (s *Service) CreateRootAccessKey(
	ctx context.Context, event *audit.Event, account string, replace bool,
) (k AccessKey, plain secret.Bytes, deleted []string, err error) {
	err = s.Change(ctx, event, func(tx Tx) error {
		_, err := tx.Account(ctx, account)
		if err != nil {
			return err
		}
		if replace {
			if deleted, err = deleteAccessKeys(ctx, tx, account, account); err != nil {
				return err
			}
		}
		k, plain, err = s.insertKey(tx, account, account)
		event.Details.Add("accessKeyId", k.AccessKeyID)
		if len(deleted) > 0 {
			event.Details.Add("deletedAccessKeyIds", deleted)
		}
		return err
	})
	return k, plain, deleted, err
}
