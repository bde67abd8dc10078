package drill

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"

	"keyward/internal/storage/sqlite"
)

// damagePassword overwrites the password of kmsuser that KMS has in its database, as a disk failure could.
func damagePassword(ctx context.Context, s *Site) (err error) {
	db, err := sql.Open("sqlite", sqlite.URI(filepath.Join(s.Data, "keyward.db"), "mode=rw&_pragma=busy_timeout(10000)"))
	if err != nil {
		return fmt.Errorf("opening the database: %w", err)
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	if _, err := db.ExecContext(ctx, `UPDATE key_store SET password = zeroblob(length(password)) WHERE id = ?`, s.Before.Store); err != nil {
		return fmt.Errorf("corrupting the stored password: %w", err)
	}
	return nil
}
