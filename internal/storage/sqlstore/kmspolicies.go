package sqlstore

import (
	"cmp"
	"context"
	"hash/maphash"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
)

// KeysByPolicy implements keys.Store. It groups the rows as they arrive, because GROUP BY would sort
// all policies, and it keeps only a hash of each policy.
func (s *kmsStore) KeysByPolicy(ctx context.Context, account string, withPendingDeletion bool) ([][]keys.KeyRef, error) {
	query := `SELECT account, region, id, policy, details FROM kms_key WHERE 1 = 1`
	if !withPendingDeletion {
		query += ` AND state NOT IN ('PendingDeletion', 'PendingReplicaDeletion')`
	}

	var args []any
	if account != "" {
		query += ` AND account = ?`
		args = append(args, account)
	}

	type groupID struct {
		scope            arn.Scope
		policy, bindings uint64
	}
	groups := make(map[groupID][]keys.KeyRef)
	seed := maphash.MakeSeed()

	rows, err := s.db.read.QueryContext(ctx, query, args...)
	_, err = collect(rows, err, func(row scanner) (none struct{}, _ error) {
		var key keys.KeyRef
		var policy, details string
		if err := row.Scan(&key.Scope.Account, &key.Scope.Region, &key.ID, &policy, &details); err != nil {
			return none, err
		}

		id := groupID{key.Scope, maphash.String(seed, policy), maphash.String(seed, bindingsText(details))}
		groups[id] = append(groups[id], key)
		return none, nil
	})
	if err != nil {
		return nil, err
	}

	return slices.SortedFunc(maps.Values(groups), func(a, b []keys.KeyRef) int {
		return cmp.Or(
			cmp.Compare(a[0].Scope.Account, b[0].Scope.Account),
			cmp.Compare(a[0].Scope.Region, b[0].Scope.Region),
			cmp.Compare(a[0].ID, b[0].ID),
		)
	}), nil
}

// bindingsText returns the text of keyDetails.Bound, which is faster than decoding all details.
// JSON escapes the quotes in strings, so a description cannot imitate the member.
func bindingsText(details string) string {
	_, rest, _ := strings.Cut(details, `"bound":{`)
	bindings, _, _ := strings.Cut(rest, `"}`)
	return bindings
}
