package sqlstore

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
)

// Databases keep deleted rows in their files. So each transaction that deletes key material also adds a mark to the table "remains", through a
// trigger. Only a table's finished purge removes its marks.

// WholeFile stands for all tables of an SQLite database in a mark.
const WholeFile = ""

// Remains describes the deleted data that the database's files may still have.
type Remains struct {
	Material bool // of keys in the default store
	Backups  bool // backups and checkpoints of clusters, or keys from them
}

// Remains returns the kinds of data that were deleted, but not purged yet.
func (db *DB) Remains(ctx context.Context) (r Remains, err error) {
	tables, err := markedTables(ctx, db.read)
	for _, table := range tables {
		r.Material = r.Material || table == WholeFile || table == "kms_key"
		r.Backups = r.Backups || table != "kms_key"
	}
	return r, err
}

// LeavesPieces reports whether small pieces of deleted backups of clusters can outlast a purge.
func (db *DB) LeavesPieces() bool { return db.pieces }

// markedTables returns the table of keys first, so that a failure with the much larger backups does not delay its purge.
func markedTables(ctx context.Context, from queryer) ([]string, error) {
	return queryAll(ctx, from, scanValue[string], `SELECT DISTINCT source FROM remains ORDER BY source DESC`)
}

// Purge removes the key material that has been deleted so far from the database's files. Other changes may have to wait for it.
func (db *DB) Purge(ctx context.Context) error {
	db.purging.Lock()
	defer db.purging.Unlock()
	tables, err := markedTables(ctx, db.read)
	if err != nil || len(tables) == 0 {
		return err
	}
	id := rand.Text()
	err = db.change(ctx, nil, func(t transaction) (err error) {
		if tables, err = markedTables(ctx, t); err != nil {
			return err
		}
		return t.exec(`UPDATE remains SET purge = ?`, id)
	})
	for i := 0; i < len(tables) && err == nil; i++ {
		err = db.purgeTable(ctx, tables[i], id)
	}
	if err != nil {
		return fmt.Errorf("removing deleted keys from the database's files: %w", db.engine.Explain(err))
	}
	return nil
}

// purgeTable removes the table's marks at once. Otherwise a lasting failure with another table would repeat the work at each attempt.
func (db *DB) purgeTable(ctx context.Context, table, id string) error {
	if err := db.purge(ctx, table); err != nil {
		return err
	}
	return db.change(ctx, nil, func(t transaction) error {
		return t.exec(`DELETE FROM remains WHERE purge = ? AND source = ?`, id, table)
	})
}

// ShrinkTrail returns the space of pruned events to the file system, for which the database copies the remaining rows. The free space of a
// PostgreSQL server is unknown, so it copies only a small rest.
func (db *DB) ShrinkTrail(ctx context.Context) error {
	if db.dialect.SegmentWriters == "" { // SQLite
		return db.purge(ctx, WholeFile)
	}
	var large bool
	const isLarge = `SELECT count(*) > 1000 OR coalesce(sum(length(data)), 0) > 4000000 FROM (SELECT data FROM trail_segment LIMIT 1001) AS rest`
	if err := db.read.QueryRowContext(ctx, isLarge).Scan(&large); err != nil || large {
		return cmp.Or(err, errors.New("VACUUM FULL trail_segment, trail_term needs room for a copy of the remaining events"))
	}
	return errors.Join(db.purge(ctx, "trail_term"), db.purge(ctx, "trail_segment"))
}
