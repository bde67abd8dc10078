package sqlstore

import (
	"context"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/events"
)

// lostUsesSetting holds the time of the last NoteLostUses.
const lostUsesSetting = "lost uses"

// saveMostUses saves sorted uses in short transactions, until the rest fits into the caller's.
//
// Unlike the index, last uses are never deferred beyond the packing of their events. Policies depend
// on them, and neither a backup without events nor an earlier release could compute them again.
func (db *DB) saveMostUses(ctx context.Context, uses events.UseList) (rest events.UseList, err error) {
	for ; len(uses) > rowsPerStep && err == nil; uses = uses[rowsPerStep:] {
		err = db.change(ctx, nil, func(tx transaction) error { return tx.saveUses(uses[:rowsPerStep]) })
	}
	return uses, err
}

func (t transaction) saveUses(uses events.UseList) error {
	for some := range slices.Chunk(uses, rowsPerStatement) {
		text, err := some.JSON()
		if err == nil {
			err = t.exec(t.db.dialect.SaveUses, string(text))
		}
		if err != nil {
			return fmt.Errorf("saving the last uses of keys: %w", err)
		}
	}
	return nil
}

// restartTracking notes that a key's earlier uses are unknown. The row has no operation, so earlier
// releases do not report it as a use. The key's next use replaces it.
func (t transaction) restartTracking(k *keys.Key, now time.Time) error {
	return t.exec(`INSERT INTO kms_last_usage (account, region, key_id, operation, used_ms, event_id, request_id)
		VALUES (?, ?, ?, '', ?, '', '') ON CONFLICT DO NOTHING`, k.Scope.Account, k.Scope.Region, k.ID, millis(now))
}

// LastUse implements keys.Store. It reads the saved use last, because uses are saved at any time.
func (s *kmsStore) LastUse(ctx context.Context, scope arn.Scope, id string) (last keys.LastUse, tracked time.Time, err error) {
	unsaved, err := s.db.events.LastUse(ctx, audit.Use{Scope: scope, KeyID: id})
	if err != nil {
		return last, tracked, err
	}
	var started, used, created int64
	err = s.db.read.QueryRowContext(ctx, `SELECT coalesce((SELECT max(started_ms) FROM kms_usage_tracking), 0), coalesce(created_ms, -1),
		coalesce(u.operation, ''), coalesce(u.used_ms, 0), coalesce(u.event_id, ''), coalesce(u.request_id, '')
		FROM (SELECT 1) AS one LEFT JOIN kms_key k ON k.account = ?1 AND k.region = ?2 AND k.id = ?3
		LEFT JOIN kms_last_usage u ON u.account = ?1 AND u.region = ?2 AND u.key_id = ?3`,
		scope.Account, scope.Region, id).Scan(&started, &created, &last.Operation, &used, &last.EventID, &last.RequestID)
	if err != nil {
		return last, tracked, err
	}
	if last.Operation == "" { // see restartTracking
		started = max(started, used)
	} else {
		last.Time = fromMillis(used)
	}
	// A replica key may have the ID of one that was deleted. Uses before its creation belong to that one.
	if there := created >= 0; there && unsaved.Time.UnixMilli() >= max(created, used) {
		last = unsaved
	}

	tracked = fromMillis(started)
	lost, err := s.db.timeSetting(ctx, lostUsesSetting)
	if lost.After(tracked) {
		tracked = lost
	}
	return last, tracked, err
}

// LastUses implements keys.Store.
func (s *kmsStore) LastUses(ctx context.Context, scope arn.Scope, ids []string) (map[string]keys.LastUse, error) {
	all := make(map[string]keys.LastUse)
	rows, err := s.db.read.QueryContext(ctx, `SELECT key_id, operation, used_ms, event_id, request_id FROM kms_last_usage
		WHERE account = ? AND region = ? AND key_id IN (`+s.db.dialect.Texts+`)`, scope.Account, scope.Region, asJSON(&ids))
	_, err = collect(rows, err, func(row scanner) (struct{}, error) {
		var id string
		var last keys.LastUse
		err := row.Scan(&id, &last.Operation, asMillis(&last.Time), &last.EventID, &last.RequestID)
		all[id] = last
		return struct{}{}, err
	})
	return all, err
}

// NoteLostUses stores that uses of keys before now may be missing.
func (db *DB) NoteLostUses(ctx context.Context, now time.Time) error {
	return db.PutSetting(ctx, lostUsesSetting, []byte(now.UTC().Truncate(time.Millisecond).Format(time.RFC3339Nano)))
}

// LostUntil implements cloudtrail.Store.
func (t Trail) LostUntil(ctx context.Context) (time.Time, error) {
	return t.timeSetting(ctx, lostUsesSetting)
}

// AwaitUses implements keys.Store.
func (s *kmsStore) AwaitUses(ctx context.Context) (knownSince time.Time, err error) {
	if err := s.db.events.AwaitDelivery(ctx); err != nil {
		return knownSince, err
	}

	const tracking = `SELECT coalesce(max(started_ms), 0) FROM kms_usage_tracking`
	if err := s.db.read.QueryRowContext(ctx, tracking).Scan(asMillis(&knownSince)); err != nil {
		return knownSince, err
	}

	lost, err := s.db.timeSetting(ctx, lostUsesSetting)
	if lost.After(knownSince) {
		knownSince = lost
	}
	return knownSince, err
}
