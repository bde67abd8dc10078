package sqlstore

import (
	"context"
	"time"
)

// BusiestAccount returns the account whose events since a time take the most space, and its share.
// It returns "" if there are no events.
func (t Trail) BusiestAccount(ctx context.Context, since time.Time) (account string, percent int, _ error) {
	const query = `SELECT account, sum(length(data)) AS size FROM trail_segment WHERE last_ms >= ?
		GROUP BY account ORDER BY size DESC, account`

	type volume struct {
		account string
		size    int
	}
	all, err := queryAll(ctx, t.read, func(row scanner) (v volume, err error) {
		err = row.Scan(&v.account, &v.size)
		return v, err
	}, query, millis(since))
	if err != nil || len(all) == 0 {
		return "", 0, err
	}

	var total int
	for _, v := range all {
		total += v.size
	}
	return all[0].account, 100 * all[0].size / max(total, 1), nil
}
