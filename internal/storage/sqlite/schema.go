package sqlite

import (
	"context"
	"database/sql"
	_ "embed" // for the schema
	"errors"
	"fmt"
)

// newestSchema is the result of all migrations. Executing it is several times faster than replaying
// them. TestNewestSchema generates it.
//
//go:embed schema.sql
var newestSchema string

// createSchema fills a database that has no tables.
func createSchema(ctx context.Context, db *sql.DB) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return fmt.Errorf("creating the database's schema: %w", err)
	}

	if _, err = tx.ExecContext(ctx, newestSchema); err == nil {
		err = tx.Commit()
	} else {
		err = errors.Join(err, tx.Rollback())
	}
	if err != nil {
		return fmt.Errorf("creating the database's schema: %w", err)
	}
	return nil
}
