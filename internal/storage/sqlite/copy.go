package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
)

// using opens the database at path, without migrations or a journal of events.
func using(path, parameters string, do func(*sql.DB) error) error {
	db, err := sql.Open("sqlite", URI(path, "_pragma=busy_timeout(10000)&"+overwriting+"&"+parameters))
	if err == nil {
		db.SetMaxOpenConns(1) // attached databases belong to the connection
		err = errors.Join(do(db), db.Close())
	}
	if err != nil {
		return fmt.Errorf("copying the database: %w", explain(err))
	}
	return nil
}

// Renew adds newer backups of clusters to a copy of the database at from. It also copies the key stores again, for the passwords
// with which they log in to their clusters. It copies only whole rows, so that their proofs stay valid.
//
// It reports whether the caller must repeat it with newer backups: if a password had changed, the
// backups may be older than the password, and a checkpoint or interim backup may have been replaced already.
func Renew(ctx context.Context, path, from string, backups []string) (stale bool, err error) {
	err = using(path, ignoreChecks, func(db *sql.DB) error {
		if err := attachOrigin(ctx, db, from); err != nil {
			return err
		}
		tx, err := db.BeginTx(ctx, nil)
		if err != nil {
			return err
		}
		defer func() { _ = tx.Rollback() }() // without effect after the commit
		if err := tx.QueryRowContext(ctx, changedPasswords).Scan(&stale); err != nil {
			return err
		}
		for _, id := range backups {
			var ready bool
			if err := tx.QueryRowContext(ctx, `SELECT EXISTS (`+readyBackup+`)`, id).Scan(&ready); err != nil {
				return err
			}
			if !ready { // the copy keeps what it has of this backup, because it never gets the one that has replaced it
				stale = true
				continue
			}
			for _, table := range []string{"backup", "backup_part"} {
				if _, err := tx.ExecContext(ctx, `REPLACE INTO main.`+table+` SELECT * FROM origin.`+table+` WHERE id = ?`, id); err != nil {
					return err
				}
			}
		}
		if err := renewCopies(ctx, tx, backups); err != nil {
			return err
		}
		if err := renewKeyStores(ctx, tx); err != nil {
			return err
		}
		return tx.Commit()
	})
	return stale, err
}

// renewKeyStores fails if REPLACE has removed a store because another one has its name by now.
func renewKeyStores(ctx context.Context, tx *sql.Tx) error {
	const count = `SELECT count(*) FROM main.key_store`
	var before, after int
	err := tx.QueryRowContext(ctx, count).Scan(&before)
	if err == nil {
		_, err = tx.ExecContext(ctx, replaceKeyStores)
	}
	if err == nil {
		err = tx.QueryRowContext(ctx, count).Scan(&after)
	}
	if err == nil && after != before {
		err = errors.New("key stores were renamed during the backup: repeat the backup")
	}
	return err
}

// renewCopies updates the table cluster_copy.
func renewCopies(ctx context.Context, tx *sql.Tx, backups []string) error {
	for _, id := range backups {
		if _, err := tx.ExecContext(ctx, `REPLACE INTO main.cluster_copy SELECT * FROM origin.cluster_copy WHERE id = ?`, id); err != nil {
			return err
		}
	}
	_, err := tx.ExecContext(ctx, updateSerials)
	return err
}

const (
	// Backups of earlier releases get their serial numbers together with the next backup. Without them, they would count as newer.
	updateSerials = `REPLACE INTO main.cluster_copy SELECT * FROM origin.cluster_copy
		WHERE serial <> 0 AND id IN (SELECT id FROM main.backup) AND id NOT IN (SELECT id FROM main.cluster_copy WHERE serial <> 0)`
	readyBackup = `SELECT 1 FROM origin.backup WHERE id = ? AND iif(json_valid(body), body ->> '$.state', '') = 'READY'`
	// An external key store has no cluster. It stays as it was copied, because its secret belongs to the access key ID of that moment.
	changedPasswords = `SELECT EXISTS (SELECT 1 FROM main.key_store c JOIN origin.key_store o USING (id)
		WHERE c.cluster_id <> '' AND (o.cluster_id, o.password, o.candidate) <> (c.cluster_id, c.password, c.candidate))`
	replaceKeyStores = `REPLACE INTO main.key_store SELECT * FROM origin.key_store WHERE id IN (SELECT id FROM main.key_store WHERE cluster_id <> '')`
)

// Check returns an error if a copy is damaged.
func Check(ctx context.Context, path string) error {
	return using(path, "mode=ro", func(db *sql.DB) error {
		var found string
		err := db.QueryRowContext(ctx, `PRAGMA integrity_check(1)`).Scan(&found)
		if err == nil && found != "ok" {
			err = fmt.Errorf("the copy is corrupted: %s", found)
		}
		return err
	})
}

// ReadSetting returns the value of a setting in a copy, or nil if the copy lacks it.
func ReadSetting(ctx context.Context, path, name string) (value []byte, err error) {
	err = Read(path, func(db *sql.DB) error {
		err := db.QueryRowContext(ctx, `SELECT value FROM setting WHERE name = ?`, name).Scan(&value)
		if errors.Is(err, sql.ErrNoRows) {
			return nil
		}
		return err
	})
	return value, err
}
