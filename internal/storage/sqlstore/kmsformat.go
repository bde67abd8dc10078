package sqlstore

import (
	"context"
	"slices"

	"keyward/internal/services/kms/keys"
)

// CountCompactKeys implements keys.Store. Its conditions match keys.Key.HasFormat. JSON escapes the
// quotes in strings, so a description cannot imitate the member of keyDetails.
func (s *kmsStore) CountCompactKeys(ctx context.Context) (n int, err error) {
	const query = `SELECT count(*) FROM kms_key
		WHERE ciphertext_format = ? AND spec = 'SYMMETRIC_DEFAULT' AND details NOT LIKE '%"managed":true%'`

	err = s.db.read.QueryRowContext(ctx, query, int64(keys.FormatCompact)).Scan(&n)
	return n, err
}

// formatMigration added the column ciphertext_format, in both databases.
const formatMigration = 45

// keysWithoutFormat returns the layout of keyTable for a database that is not migrated yet. It selects
// the column's default, which integrity tags omit.
func keysWithoutFormat() *layout {
	l := *keyTable.layout
	l.columns = slices.Clone(l.columns)
	l.columns[slices.Index(l.columns, "ciphertext_format")] = "0"
	return &l
}
