package installation

import (
	"context"
	"errors"

	"keyward/internal/base/fault"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

// A PostgreSQL database belongs either to `keyward up`, which has a directory beside it, or to the nodes of `keyward serve`. The first start
// decides.

var (
	// ErrUsedByUp is returned if the database belongs to `keyward up`.
	ErrUsedByUp = errors.New("the database belongs to keyward up")
	// ErrUsedByServe is returned if the database belongs to `keyward serve`.
	ErrUsedByServe = errors.New("the database belongs to keyward serve")
)

// Values of UserSetting.
const (
	UsedByUp    = "up"
	UsedByServe = "serve"
)

// requireUser fails if another command uses the database. It changes nothing.
func requireUser(ctx context.Context, db *sqlstore.DB, command string) error {
	user, err := db.Setting(ctx, UserSetting)
	if errors.Is(err, fault.ErrNotFound) { // before the first start, or made by a build that had no `keyward serve`
		_, err = db.Setting(ctx, FirstAccountSetting)
		if errors.Is(err, fault.ErrNotFound) {
			return nil
		}
		user = []byte(UsedByUp)
	}
	if err != nil {
		return err
	}
	return compareUser(string(user), command)
}

// claimDatabase makes command the user of a new database. It fails if another command was faster.
func claimDatabase(ctx context.Context, db *sqlstore.DB, command string) error {
	user, err := db.InitSetting(ctx, UserSetting, []byte(command))
	if err != nil {
		return err
	}
	return compareUser(string(user), command)
}

func compareUser(user, command string) error {
	switch {
	case user == command:
		return nil
	case user == UsedByUp:
		return ErrUsedByUp
	case user == UsedByServe:
		return ErrUsedByServe
	default:
		return sqlstore.CorruptedSettingError(UserSetting, command)
	}
}

// readDatabase calls read with a database that other processes may use. It returns sqlstore.ErrEmpty for a database without tables.
func readDatabase(ctx context.Context, url string, read func(*sqlstore.DB) error) error {
	db, err := postgres.OpenReadOnly(ctx, url)
	if err != nil {
		return err
	}
	return errors.Join(read(db), db.Close())
}
