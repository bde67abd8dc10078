package installation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/base/secret"
	"keyward/internal/nodes/follow"
	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

// RecoveryRequest says which access key to create.
type RecoveryRequest struct {
	Account string `json:"account"` // 12 digits; empty for the first account
	Replace bool   `json:"replace"` // delete all other access keys of the account's root user
}

// recovered is the access key of an account's root user.
type recovered struct {
	Account     string
	First       bool // the account is the installation's first
	AccessKeyID string
	Secret      secret.Bytes
	Deleted     []string // IDs of the access keys that it replaces
}

// Recover helps operators who deleted their last access key and cannot call the API. Only the owner of the data directory can use
// it, and only with the seal of the root key. It creates an access key of an account's root user and writes it to a file for
// shells: DIR/env for the first account, DIR/env-ACCOUNT for others. It returns the file's path.
//
// Only one process may write to the data directory. If `keyward up` runs, Recover sends it a request (socket.go).
func Recover(ctx context.Context, c Config, r RecoveryRequest) (path string, err error) {
	var k *recovered
	i, err := Open(ctx, c, Options{Mode: Change})
	if running, ok := errors.AsType[*runningError](err); ok {
		k, err = running.recover(ctx, r)
	} else if err == nil {
		k, err = i.recoverAlone(ctx, r)
		err = errors.Join(err, i.Close())
	}
	if err != nil {
		return "", err
	}
	k.log(c.Log)
	dir := Dir(c.Data)
	e, err := dir.environment()
	if err != nil {
		return "", err
	}
	if e.Endpoint == "" {
		c.Log.Warn("the endpoint is not known, because the file env is missing: correct it in the new file, or restart keyward", "assumed", "http://"+DefaultListen)
	}
	e.AccessKeyID, e.SecretKey, e.Data = k.AccessKeyID, k.Secret, c.Data
	e.Region, e.Endpoint = cmp.Or(e.Region, DefaultRegion), cmp.Or(e.Endpoint, "http://"+DefaultListen) // the next start writes the file again
	path = dir.Path(EnvFile)
	if !k.First {
		path += "-" + k.Account
	}
	return path, e.Write(path)
}

// RecoverNodes is Recover for a shared database, whether or not nodes run. There is no file for the access key, so it returns it.
func RecoverNodes(ctx context.Context, c Config, r RecoveryRequest) (_ Environment, err error) {
	i, err := Open(ctx, c, Options{Mode: Change})
	if err != nil {
		return Environment{}, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	k, err := i.recoverAlone(ctx, r)
	if err != nil {
		return Environment{}, err
	}
	k.log(c.Log)
	if r.Replace {
		i.warnOfSilentNodes(ctx, c.Log)
	}
	return Environment{AccessKeyID: k.AccessKeyID, SecretKey: k.Secret, Region: i.Home.Region}, nil
}

// warnOfSilentNodes logs the nodes that may go on without a change that was just committed.
func (i *Installation) warnOfSilentNodes(ctx context.Context, log *slog.Logger) {
	if i.Node == nil {
		return
	}
	silent, err := i.Node.AwaitGracedNodes(ctx)
	if err != nil {
		log.Warn(follow.Unconfirmed, "error", err)
	}
	for _, n := range silent {
		log.Warn(n.Warning())
	}
}

// CreateAdministratorKey creates the access key for EnvFile, unless the installation has one. It reports whether it did.
func (i *Installation) CreateAdministratorKey(ctx context.Context) (created bool, err error) {
	if _, err := i.DB.Setting(ctx, sealedsetting.AdministratorKey); !errors.Is(err, fault.ErrNotFound) {
		return false, err
	}
	_, err = i.recoverAlone(ctx, RecoveryRequest{})
	return err == nil, err
}

// recoverAlone is recover in a process that is not a server.
func (i *Installation) recoverAlone(ctx context.Context, r RecoveryRequest) (*recovered, error) {
	accounts, err := i.openAccounts(sqlstore.WithoutChecks(ctx))
	if err != nil {
		return nil, err
	}
	return i.recover(ctx, accounts, r)
}

// openAccounts opens the accounts in a process that is not a server, and reads the first one into i.Home.
func (i *Installation) openAccounts(ctx context.Context) (*identity.Service, error) {
	accounts := identity.New(identity.Config{Store: i.DB.Identity(), Sealer: i.Root, Now: time.Now})
	return accounts, i.ReadFirstAccount(ctx, accounts)
}

// recover creates an access key of the account's root user. In a data directory, a key of the first account also replaces the one for
// EnvFile. It works whatever the proofs of other records are, and stores none of them.
func (i *Installation) recover(ctx context.Context, accounts *identity.Service, r RecoveryRequest) (*recovered, error) {
	ctx = sqlstore.WithoutChecks(ctx)
	account := cmp.Or(r.Account, i.Home.Account)
	if err := CheckAccount(account); err != nil {
		return nil, err
	}
	event := i.Event("RecoverAccess")
	event.Caller.Account = account
	k, plain, deleted, err := accounts.CreateRootAccessKey(ctx, event, account, r.Replace)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fmt.Errorf("account %s does not exist", account)
	}
	first := account == i.Home.Account
	if err == nil && first && i.Dir != "" {
		err = i.SetAdministratorKey(ctx, k.AccessKeyID, plain)
	}
	if err != nil {
		return nil, err
	}
	return &recovered{account, first, k.AccessKeyID, plain, deleted}, nil
}

// log reports the deleted access keys.
func (k *recovered) log(log *slog.Logger) {
	for _, id := range k.Deleted {
		log.Info("deleted an access key of the root user", "account", k.Account, "accessKeyID", id)
	}
}

// CheckAccount returns an error unless number is an account's number. The error has the value to write instead, if that can be known.
func CheckAccount(number string) error {
	if arn.IsAccount(number) {
		return nil
	}
	digits := strings.NewReplacer("-", "", " ", "").Replace(number) // as AWS's console shows it
	if missing := 12 - len(digits); missing > 0 && missing <= 3 {
		digits = strings.Repeat("0", missing) + digits // a spreadsheet or YAML took it for a number
	}
	if arn.IsAccount(digits) {
		return fmt.Errorf("account %q is not 12 digits: write %s", number, digits)
	}
	return fmt.Errorf("account %q is not 12 digits", number)
}
