package installation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/base/secret"
	"keyward/internal/services/identity"
	"keyward/internal/storage/sqlstore"
)

// Names of settings in the database. The settings of a service are in its package, and secrets in package sealedsetting.
const (
	// FirstAccountSetting and RegionSetting have Installation.Home.
	FirstAccountSetting = "first account"
	RegionSetting       = "first region"
	// UserSetting has the command that uses a PostgreSQL database: UsedByUp or UsedByServe.
	UserSetting = sqlstore.UserSetting
	// RootKeySetting has the sealed root key of a shared database.
	RootKeySetting = sqlstore.RootKeySetting
	// SpareSetting has a spare of the root key. Releases up to 0.4.0, and nodes up to 0.7.0, neither write nor update it.
	SpareSetting = sqlstore.SpareSetting
	// OffsetSetting keeps the clock's offset across restarts: time that has passed in a rehearsal stays passed.
	OffsetSetting = "clock.offset"
	// HorizonSetting has the time up to which data may be destroyed, a clock.Horizon.
	HorizonSetting = "clock.horizon"
	// ClosedSetting has the time at which the installation was closed. It is missing while the installation is open.
	ClosedSetting = "closed"
	// DiskSetting has measurements of the free space in the data directory, or in the directories of all nodes.
	DiskSetting = "disk space"
	// RestoreSetting has a random name of the restore that created the installation.
	RestoreSetting = "restore"
	// restoredBackupSetting has the date of the backup of that restore, as a restoredBackup in JSON.
	restoredBackupSetting = "restored backup"
	// RestoredKeysSetting has the cluster whose keys were restored last. Other nodes take inventories when it is stored.
	RestoredKeysSetting = "restored keys"
	// CheckRoundSetting has a number. When it changes, all nodes try their seals.
	CheckRoundSetting = "trial round"
	// LossesSetting has the changes that the nodes' database has lost. It is missing before the first loss.
	LossesSetting = "lost changes"
	// EnclaveRootsSetting has the roots that are trusted for attestation documents, in DER. It is missing if there are none.
	EnclaveRootsSetting = "enclave roots"
	// recordedSealsSetting has the seals that the audit trail knows. It is missing before their first change.
	recordedSealsSetting = "recorded seals"
	// lastBackupSetting has the time of the last backup or restore, or backedUpElsewhere. It is missing before the first one.
	lastBackupSetting = "last backup"
	// lastFileSetting has the seals of the last backup, as a diagnosis.LastFile in JSON. Earlier releases change only lastBackupSetting.
	lastFileSetting = "last backup file"
	// lostKeysSetting has a list of diagnosis.AccountLoss in JSON.
	lostKeysSetting = lastBackupSetting + "/lost keys"
	// damageSetting has a diagnosis.Damage in JSON. It is missing unless a backup has found damage.
	damageSetting = "damage"
	// backupFilesSetting has the IDs of the installation's backup files, oldest first and separated by spaces.
	backupFilesSetting = "backup files"
	// filePlacesSetting says where these files were written, as a list of operator.BackupFile in JSON. Releases up to 0.4.0 do not update it.
	filePlacesSetting = "backup file places"
)

// readJSON decodes a setting into value. If the setting is missing, value stays as it is.
func (i *Installation) readJSON(ctx context.Context, name string, value any) error {
	text, err := i.DB.Setting(ctx, name)
	if errors.Is(err, fault.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return json.Unmarshal(text, value)
}

// storedHome returns the home of an installation whose first start was completed.
func (i *Installation) storedHome(ctx context.Context) (arn.Scope, error) {
	account, err := i.DB.Setting(ctx, FirstAccountSetting)
	if err != nil {
		return arn.Scope{}, err
	}
	region, err := i.DB.Setting(ctx, RegionSetting)
	return arn.Scope{Account: string(account), Region: string(region)}, err
}

// errNoFirstAccount is returned instead of choosing an account, which would get the powers of the installation.
var errNoFirstAccount = errors.New(`the row "first account" of the table setting is missing: insert it with the account's ID as its value, ` +
	`and accept it with keyward admin records`)

// ClaimFirstAccount makes the account of i.Home the first one. If an earlier start has chosen one, i.Home gets that.
func (i *Installation) ClaimFirstAccount(ctx context.Context) error {
	accounts, err := i.DB.Identity().Accounts(sqlstore.WithoutChecks(ctx)) // first, because a concurrent first start stores the setting before
	if err != nil {
		return err
	}
	account, err := i.DB.Setting(ctx, FirstAccountSetting)
	if errors.Is(err, fault.ErrNotFound) {
		if len(accounts) > 0 && i.DB.DemandsProofs() {
			return errNoFirstAccount
		}
		account, err = i.DB.InitSetting(ctx, FirstAccountSetting, []byte(i.Home.Account))
	}
	i.Home.Account = string(account)
	return err
}

// ReadFirstAccount sets the account of i.Home. In installations of builds before FirstAccountSetting, it is the oldest account.
func (i *Installation) ReadFirstAccount(ctx context.Context, accounts *identity.Service) error {
	stored, err := i.DB.Setting(ctx, FirstAccountSetting)
	if !errors.Is(err, fault.ErrNotFound) {
		i.Home.Account = string(stored)
		return err
	}
	if i.DB.DemandsProofs() {
		return errNoFirstAccount
	}
	all, err := accounts.Accounts(ctx)
	if err != nil || len(all) == 0 {
		return errors.Join(err, errors.New("the database has no account"))
	}
	i.Home.Account = slices.MinFunc(all, func(a, b *identity.Account) int { return a.Created.Compare(b.Created) }).ID
	return i.DB.PutSetting(ctx, FirstAccountSetting, []byte(i.Home.Account))
}

// ClockOffset returns how far the installation's clock is ahead of the machine's.
func (i *Installation) ClockOffset(ctx context.Context) (time.Duration, error) {
	text, err := i.DB.Setting(ctx, OffsetSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	return time.ParseDuration(string(text))
}

// ClosedSince returns the value of ClosedSetting, or "".
func (i *Installation) ClosedSince(ctx context.Context) (string, error) {
	since, err := i.DB.Setting(ctx, ClosedSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return "", nil
	}
	return string(since), err
}

// storedKey is the content of sealedsetting.AdministratorKey.
type storedKey struct {
	AccessKeyID string `json:"accessKeyId"`
	Secret      []byte `json:"secret"`
}

// AdministratorKey returns the access key for EnvFile, or fault.ErrNotFound.
func (i *Installation) AdministratorKey(ctx context.Context) (accessKeyID string, secretKey secret.Bytes, err error) {
	var k storedKey
	sealed, err := i.DB.Setting(ctx, sealedsetting.AdministratorKey)
	if err != nil {
		return "", secret.Bytes{}, err
	}
	if err := openJSON(i.Root, sealedsetting.AdministratorKey, sealed, &k); err != nil {
		return "", secret.Bytes{}, fmt.Errorf("reading the administrator's access key: %w", err)
	}
	return k.AccessKeyID, secret.New(k.Secret), nil
}

// SetAdministratorKey stores the access key for EnvFile.
func (i *Installation) SetAdministratorKey(ctx context.Context, accessKeyID string, secretKey secret.Bytes) error {
	sealed, err := sealJSON(i.Root, sealedsetting.AdministratorKey, storedKey{accessKeyID, secretKey.Expose()})
	if err != nil {
		return err
	}
	return i.DB.PutSetting(ctx, sealedsetting.AdministratorKey, sealed)
}

func sealJSON(key rootkey.Key, purpose string, value any) ([]byte, error) {
	plain, err := json.Marshal(value)
	if err != nil {
		return nil, err
	}
	defer clear(plain)
	return key.Seal(purpose, plain)
}

func openJSON(key rootkey.Key, purpose string, sealed []byte, value any) error {
	plain, err := key.Open(purpose, sealed)
	if err != nil {
		return err
	}
	defer clear(plain)
	return json.Unmarshal(plain, value)
}
