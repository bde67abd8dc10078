package sqlstore

import (
	"context"

	"keyward/internal/base/arn"
)

// KeyCounts returns the number of KMS keys in each account and Region that has a key, a key store, a
// cluster or a cluster backup. It does not verify rows, so that a corrupted one cannot hide its scope.
func (db *DB) KeyCounts(ctx context.Context) (map[arn.Scope]int64, error) {
	const query = `SELECT account, region, keys FROM kms_key_count WHERE keys > 0
		UNION SELECT account, region, 0 FROM key_store
		UNION SELECT account, region, 0 FROM cluster
		UNION SELECT account, region, 0 FROM backup`

	type count struct {
		arn.Scope
		keys int64
	}
	rows, err := queryAll(ctx, db.read, func(row scanner) (c count, err error) {
		return c, row.Scan(&c.Account, &c.Region, &c.keys)
	}, query)

	counts := make(map[arn.Scope]int64)
	for _, row := range rows {
		counts[row.Scope] += row.keys
	}
	return counts, err
}

// CalledRegions returns up to limit Regions in which an account has made cryptographic calls. It skips
// from one Region to the next, because SELECT DISTINCT would read a row for each minute.
func (db *DB) CalledRegions(ctx context.Context, account string, limit int) (regions []string, _ error) {
	const query = `SELECT region FROM trail_minute WHERE account = ? AND region > ? ORDER BY region LIMIT 1`

	for last := ""; len(regions) < limit; {
		next, err := queryAll(ctx, db.read, scanValue[string], query, account, last)
		if err != nil || len(next) == 0 {
			return regions, err
		}

		last = next[0]
		regions = append(regions, last)
	}
	return regions, nil
}
