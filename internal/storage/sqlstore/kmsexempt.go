package sqlstore

import (
	"context"
	"slices"

	"keyward/internal/services/kms/keys"
)

// KeysWithIAMConditions implements keys.Store.
func (s *kmsStore) KeysWithIAMConditions(ctx context.Context, account string) ([]keys.KeyRef, error) {
	where, args := "TRUE", []any{}
	if account != "" {
		where, args = "account = ?", []any{account}
	}

	// The first pattern spares most policies the two slower ones.
	where += ` AND policy ` + s.db.dialect.LikeAnyCase + ` '%:resource%'`
	rows, err := s.db.read.QueryContext(ctx, `SELECT account, region, id FROM kms_key WHERE `+where+`
		AND (lower(policy) LIKE '%:resourcetag%' OR lower(policy) LIKE '%:resourcealiases%') ORDER BY account, region, id`, args...)
	return collect(rows, err, func(row scanner) (k keys.KeyRef, err error) {
		err = row.Scan(&k.Scope.Account, &k.Scope.Region, &k.ID)
		return k, err
	})
}

// ExemptGrants implements keys.Store.
func (s *kmsStore) ExemptGrants(ctx context.Context, account string) ([]keys.Grant, error) {
	q := grantTable.by("", ` AND (account = ? OR grantee_arn LIKE ?)
		AND grantee_arn NOT LIKE 'arn:aws:___::' || account || ':%' AND terms NOT LIKE '%"needsIam":true%' ORDER BY account, region, key_id, id`)
	all, err := byValue(q.proved(ctx, s.db.read, account, "arn:aws:___::"+account+"%")) // without an account, the pattern matches all grantees
	return slices.DeleteFunc(all, func(g keys.Grant) bool { return !g.Foreign() }), err
}
