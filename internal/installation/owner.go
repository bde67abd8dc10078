package installation

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/fault"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
)

// People rotate and delete their access keys, and the installation's own work must go on: seeds, backups and the reader of events. Whoever has
// the data and a seal can get a key of the root user anyway (Recover). So that work gets a session of the root user, which ends by itself.

// ownerSessionLength is short, because no IAM policy can restrict the root user. OwnerCredentials
// serves longer work.
const ownerSessionLength = time.Hour

// OwnerSession returns a session of the first account's root user. It needs a seal. `keyward up` must be running.
func OwnerSession(ctx context.Context, c Config) (session aws.Credentials, err error) {
	if c.Database != "" {
		return ownerSessionOfNodes(ctx, c)
	}
	seals, err := ReadSeals(ctx, c)
	if err != nil {
		return session, err
	}
	request, err := sealJSON(seals.Key(), forOwner, c.User)
	if err != nil {
		return session, err
	}
	reply, err := ask(ctx, Dir(c.Data), request)
	if err == nil {
		err = openJSON(seals.Key(), forSession, reply.Sealed, &session)
	}
	return session, err
}

func ownerSessionOfNodes(ctx context.Context, c Config) (session aws.Credentials, err error) {
	i, err := Open(ctx, c, Options{Mode: Change})
	if err != nil {
		return session, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	accounts, err := i.openAccounts(ctx)
	if err != nil {
		return session, err
	}
	return i.OwnerSession(ctx, accounts, c.User)
}

// OwnerSession is the function OwnerSession for a process that has the installation open.
func (i *Installation) OwnerSession(ctx context.Context, accounts *identity.Service, user HostUser) (aws.Credentials, error) {
	now := accounts.Now()
	s := &identity.Session{
		AccessKeyID: identity.NewID(identity.SessionPrefix), Account: i.Home.Account, PrincipalID: i.Home.Account,
		Created: now, Expires: now.Add(ownerSessionLength), SessionFacts: identity.SessionFacts{Kind: identity.OwnerSession},
	}
	s.Name = user.sessionName()

	event := i.Event("CreateOwnerSession")
	event.Additional = user.members()
	plain, token, err := accounts.InsertSession(ctx, event, s, func(identity.Tx) error { return nil })
	return aws.Credentials{AccessKeyID: s.AccessKeyID, SecretAccessKey: string(plain.Expose()), SessionToken: string(token.Expose())}, err
}

// ActiveAdministratorKey is AdministratorKey, but returns an empty ID if somebody has deactivated or deleted that key.
func (i *Installation) ActiveAdministratorKey(ctx context.Context, accounts *identity.Service) (string, secret.Bytes, error) {
	id, plain, err := i.AdministratorKey(ctx)
	if err != nil {
		return "", secret.Bytes{}, err
	}
	if valid, unknown := accounts.IsValid(ctx, id, plain); !valid && unknown == nil { // damage in IAM must not prevent the start
		return "", secret.Bytes{}, nil
	}
	return id, plain, nil
}

// FirstKeys returns the active access keys that no person has as their own: the one for EnvFile, and those of the first account's root user.
func (i *Installation) FirstKeys(ctx context.Context) (active []string, err error) {
	stored, _, err := i.AdministratorKey(ctx)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return nil, err
	}
	all, err := i.DB.AllAccessKeys(ctx)
	for _, k := range all {
		if k.Status == identity.Active && (k.AccessKeyID == stored || k.PrincipalID == i.Home.Account) {
			active = append(active, k.AccessKeyID)
		}
	}
	return active, err
}
