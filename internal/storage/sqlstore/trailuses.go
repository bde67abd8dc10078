package sqlstore

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/services/cloudtrail"
)

// rowsPerStatement limits a JSON parameter. The encoder and the driver copy it several times, and
// keep their largest buffers.
const rowsPerStatement = 4000

// useRow is a row of kms_key_use.
type useRow struct {
	Account string `json:"account"`
	Region  string `json:"region"`
	cloudtrail.KeyUse
}

type useKey struct {
	scope                       arn.Scope
	day                         int64
	keyID, principal, operation string
}

// useSums adds up the uses of several segments.
type useSums map[useKey]*useRow

func (sums useSums) add(s *cloudtrail.Segment) {
	for _, use := range s.Uses {
		sums.addUse(s.Scope, use)
	}
}

func (sums useSums) addUse(scope arn.Scope, use cloudtrail.KeyUse) {
	key := useKey{scope, use.Day, use.KeyID, use.Principal, use.Operation}
	sum := sums[key]
	if sum == nil {
		sums[key] = &useRow{scope.Account, scope.Region, use}
		return
	}

	sum.Succeeded += use.Succeeded
	sum.Refused += use.Refused
	sum.Last = max(sum.Last, use.Last)
}

// sorted returns the rows by key ID, and then the newest day first. A fixed order also avoids
// deadlocks between nodes.
func (sums useSums) sorted() []*useRow {
	return slices.SortedFunc(maps.Values(sums), func(a, b *useRow) int {
		if order := strings.Compare(a.KeyID, b.KeyID); order != 0 {
			return order
		}
		return cmp.Or(
			cmp.Compare(b.Day, a.Day),
			strings.Compare(a.Principal, b.Principal),
			strings.Compare(a.Operation, b.Operation),
			strings.Compare(a.Account, b.Account),
			strings.Compare(a.Region, b.Region),
		)
	})
}

func (t transaction) countUses(segments ...*cloudtrail.Segment) error {
	sums := useSums{}
	for _, s := range segments {
		sums.add(s)
	}
	return t.addUses(sums.sorted())
}

func (t transaction) addUses(rows []*useRow) error {
	for some := range slices.Chunk(rows, rowsPerStatement) {
		text, err := json.Marshal(some)
		if err == nil {
			err = t.exec(t.db.dialect.CountUses, string(text))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// KeyUses implements cloudtrail.Store.
func (t Trail) KeyUses(
	ctx context.Context, scope arn.Scope, keyID string, first, last int64,
) (all []cloudtrail.KeyUse, err error) {
	sums := useSums{}
	addDeferred := func(s *cloudtrail.Segment) {
		for _, use := range s.Uses {
			if use.KeyID == keyID && first <= use.Day && use.Day <= last {
				sums.addUse(scope, use)
			}
		}
	}

	err = t.read.snapshot(ctx, func(s *snapshot) error {
		counted, err := s.keyUses(scope, keyID, first, last)
		if err != nil {
			return err
		}
		for _, use := range counted {
			sums.addUse(scope, use)
		}
		return s.deferred(addDeferred, ofScope+t.dialect.summaryContains(1),
			scope.Account, scope.Region, []byte(keyID))
	})

	for _, row := range sums.sorted() {
		all = append(all, row.KeyUse)
	}
	return all, err
}

// keyUses reads kms_key_use. It lists all days, because they come first in the table's key.
func (s *snapshot) keyUses(scope arn.Scope, keyID string, first, last int64) ([]cloudtrail.KeyUse, error) {
	defer s.limited()()

	days := []string{"NULL"}
	for day := first; day <= last; day++ {
		days = append(days, strconv.FormatInt(day, 10))
	}

	scan := func(row scanner) (u cloudtrail.KeyUse, err error) {
		err = row.Scan(&u.KeyID, &u.Day, &u.Principal, &u.Operation, &u.Succeeded, &u.Refused, &u.Last)
		return u, err
	}
	query := `SELECT key_id, day, principal, operation, succeeded, refused, last_ms FROM kms_key_use
		WHERE day IN (` + strings.Join(days, ", ") + `) AND account = ? AND region = ? AND key_id = ?`
	return queryAll(s.ctx, s.transaction, scan, query, scope.Account, scope.Region, keyID)
}

const dayUses = `SELECT key_id, succeeded, refused FROM kms_key_use
	WHERE day = ? AND account = ? AND region = ?`

// DayTotal implements cloudtrail.Store.
func (t Trail) DayTotal(ctx context.Context, scope arn.Scope, day int64) (cloudtrail.DayTotal, error) {
	total := cloudtrail.DayTotal{Day: day}
	usedKeys := make(map[string]bool)

	add := func(use cloudtrail.KeyUse) {
		total.Succeeded += use.Succeeded
		total.Refused += use.Refused
		if use.Succeeded > 0 {
			usedKeys[use.KeyID] = true
		}
	}
	addDeferred := func(s *cloudtrail.Segment) {
		for _, use := range s.Uses {
			if use.Day == day {
				add(use)
			}
		}
	}

	err := t.read.snapshot(ctx, func(s *snapshot) error {
		start, end := cloudtrail.DayRange(day)
		err := s.deferred(addDeferred, ofScope+during, scope.Account, scope.Region, start, end)
		if err != nil {
			return err
		}
		if len(usedKeys) == 0 {
			return s.sumDay(scope, &total)
		}

		err = s.scanDay(scope, day, add) // a key may be in both places
		total.Keys = int64(len(usedKeys))
		return err
	})
	return total, err
}

const dayTotal = `SELECT count(CASE WHEN s > 0 THEN 1 END),
	CAST(coalesce(sum(s), 0) AS BIGINT), CAST(coalesce(sum(r), 0) AS BIGINT)
	FROM (SELECT sum(succeeded) AS s, sum(refused) AS r FROM (` + dayUses + `) AS uses GROUP BY key_id) AS by_key`

// sumDay adds a day's rows to a total that has no keys yet.
func (s *snapshot) sumDay(scope arn.Scope, total *cloudtrail.DayTotal) error {
	defer s.limited()()

	var refused int64
	row := s.transaction.QueryRowContext(s.ctx, dayTotal, total.Day, scope.Account, scope.Region)
	err := row.Scan(&total.Keys, &total.Succeeded, &refused)
	total.Refused += refused
	return err
}

func (s *snapshot) scanDay(scope arn.Scope, day int64, yield func(cloudtrail.KeyUse)) error {
	defer s.limitedTo(summaryTime)()

	var use cloudtrail.KeyUse
	scan := func(row scanner) (struct{}, error) {
		err := row.Scan(&use.KeyID, &use.Succeeded, &use.Refused)
		yield(use)
		return struct{}{}, err
	}
	_, err := queryAll(s.ctx, s.transaction, scan, dayUses, day, scope.Account, scope.Region)
	return err
}
