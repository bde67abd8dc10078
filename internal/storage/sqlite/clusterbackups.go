package sqlite

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
)

// A copy may omit the contents of cluster backups, which are their parts and their manifests. Their
// small records then travel in the file of SplitEvents. Earlier releases ignore them there, and so
// never restore a cluster backup without its contents.

const (
	selected = ` id IN (SELECT value FROM json_each(:ids))`

	dropClusterBackups = `DELETE FROM main.backup_part WHERE` + selected + `;
		DELETE FROM main.cluster_copy WHERE` + selected + `;
		DELETE FROM main.backup WHERE` + selected + `;`

	splitClusterBackups = `UPDATE main.cluster_copy SET manifest = x'' WHERE` + selected + `;
		CREATE TABLE events.backup AS SELECT * FROM main.backup WHERE` + selected + `;
		CREATE TABLE events.cluster_copy AS SELECT * FROM main.cluster_copy WHERE` + selected + `;` +
		dropClusterBackups

	joinClusterBackups = `INSERT INTO main.backup SELECT * FROM origin.backup WHERE` + selected + `;
		INSERT INTO main.cluster_copy SELECT * FROM origin.cluster_copy WHERE` + selected + `;`

	copyContents = `REPLACE INTO main.backup_part SELECT * FROM origin.backup_part
			WHERE` + selected + ` AND id IN (SELECT id FROM main.backup);
		UPDATE main.cluster_copy AS c
			SET manifest = coalesce((SELECT manifest FROM origin.cluster_copy o WHERE o.id = c.id), x'')
			WHERE` + selected + `;`
)

// selecting returns the argument for the condition selected.
func selecting(ids []string) sql.NamedArg {
	list, _ := json.Marshal(ids) // it cannot fail for strings
	return sql.Named("ids", string(list))
}

// JoinClusterBackups moves the records that SplitEvents has omitted back into a copy. Each of them
// then needs either CopyContents or DropClusterBackups.
func JoinClusterBackups(ctx context.Context, path, events string, ids []string) error {
	return changeClusterBackups(ctx, path, events, joinClusterBackups, ids)
}

// CopyContents gives cluster backups in a copy their contents from another database.
func CopyContents(ctx context.Context, path, from string, ids []string) error {
	return changeClusterBackups(ctx, path, from, copyContents, ids)
}

// DropClusterBackups removes cluster backups from a copy.
func DropClusterBackups(ctx context.Context, path string, ids []string) error {
	return changeClusterBackups(ctx, path, "", dropClusterBackups, ids)
}

// changeClusterBackups leaves the copy unchanged after an error. origin may be empty.
func changeClusterBackups(ctx context.Context, path, origin, script string, ids []string) error {
	if len(ids) == 0 {
		return nil
	}

	return using(path, "", func(db *sql.DB) error {
		if origin != "" {
			if err := attachOrigin(ctx, db, origin); err != nil {
				return err
			}
		}

		_, err := db.ExecContext(ctx, `BEGIN; `+script+` COMMIT`, selecting(ids)) // closing rolls back
		return err
	})
}

// canOmitContents reports whether copyWithoutContents applies to a table. An integrity check would
// read the omitted contents, so this only compares the rows with the index that the copy may use.
// If they differ, the table is checked and copied in full.
func (c *copier) canOmitContents(ctx context.Context, table string) bool {
	const agrees = `SELECT (SELECT count(%[2]s) || ' ' || total(rowid) FROM origin.%[1]s NOT INDEXED) =
		(SELECT count(%[2]s) || ' ' || total(rowid) FROM origin.%[1]s WHERE id >= '')`

	indexed, hasContents := map[string]string{"backup_part": "part", "cluster_copy": "serial"}[table]
	if !hasContents || len(c.omitted) == 0 {
		return false
	}

	var sound bool
	return c.conn.QueryRowContext(ctx, fmt.Sprintf(agrees, table, indexed)).Scan(&sound) == nil && sound
}

// copyWithoutContents is copyTable for backup_part and cluster_copy.
func (c *copier) copyWithoutContents(ctx context.Context, table, columns string) error {
	rows := columns + ` FROM origin.backup_part NOT INDEXED WHERE NOT` + selected
	if table == "cluster_copy" { // the other columns come from indexClusterCopies
		const manifest = `iif(` + selected + `, x'', (SELECT manifest FROM origin.cluster_copy WHERE rowid = c.rowid))`
		rows = strings.Replace(columns, `"manifest"`, manifest, 1) + ` FROM origin.cluster_copy c WHERE id >= ''`
	}

	_, err := c.conn.ExecContext(ctx, `INSERT INTO main.`+table+` (`+columns+`) SELECT `+rows, selecting(c.omitted))
	return err
}

// contentsSize reads only the lengths of the contents, unlike dbstat. It skips a table that is
// damaged, or that an earlier release lacks.
func contentsSize(ctx context.Context, db *sql.DB) (size int64) {
	for table, column := range map[string]string{"backup_part": "data", "cluster_copy": "manifest"} {
		var bytes int64
		_ = db.QueryRowContext(ctx, `SELECT coalesce(sum(length(`+column+`)), 0) FROM `+table).Scan(&bytes)
		size += bytes
	}
	return size
}
