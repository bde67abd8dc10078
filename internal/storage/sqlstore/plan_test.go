package sqlstore_test

import (
	"database/sql"
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlstore"
)

// TestQueriesAreServedByIndexes checks that the queries of API calls and background work use an index, without scanning a table
// or sorting.
func TestQueriesAreServedByIndexes(t *testing.T) {
	db := schema(t)
	granted := sqlstore.ListGrants(keys.GrantFilter{Grantee: "g", After: "a"})
	for _, c := range []struct{ query, search string }{
		{sqlstore.SelectKey, "kms_key USING INDEX sqlite_autoindex_kms_key_1 (account=? AND region=? AND id=?)"},
		{sqlstore.SelectRelated, "kms_key USING INDEX kms_key_id (id=?)"},
		{sqlstore.SelectTagged, "kms_key USING INDEX sqlite_autoindex_kms_key_1 (account=? AND region=? AND id>?)"},
		{sqlstore.SelectAlias, "kms_alias USING PRIMARY KEY (account=? AND region=? AND name=?)"},
		{sqlstore.SelectAliases, "kms_alias USING PRIMARY KEY (account=? AND region=? AND name>?)"},
		{sqlstore.AliasesOfKey, "kms_alias USING INDEX kms_alias_key (account=? AND region=? AND key_id=? AND name>?)"},
		{sqlstore.CountAliases, "kms_alias USING COVERING INDEX kms_alias_key (account=? AND region=? AND key_id=?)"},
		{sqlstore.KeysPendingDeletion, "kms_key USING COVERING INDEX kms_key_deletion (deletion_ms>?)"},
		{sqlstore.DeletionsOf, "kms_key USING INDEX kms_key_deletion (deletion_ms>? AND deletion_ms<?)"},
		{sqlstore.ExpiriesOf, "kms_key USING INDEX kms_key_expiry (due_ms>? AND due_ms<?)"},
		{sqlstore.WaitingPrimaries, "kms_key USING INDEX sqlite_autoindex_kms_key_1 (account=? AND region=? AND id>? AND id<?)"},
		{sqlstore.GrantsTo, "kms_grant USING INDEX kms_grant_grantee (account=? AND region=? AND key_id=? AND grantee=?)"},
		{granted, "kms_grant USING INDEX kms_grant_grantee (account=? AND region=? AND key_id=? AND grantee=? AND id>?)"},
		{sqlstore.KeyStoreHasKeys, "kms_key USING INDEX kms_key_store (store_id=?)"},
		{sqlstore.DayTotal, "kms_key_use USING PRIMARY KEY (day=? AND account=? AND region=?)"},
		{sqlstore.SelectMinutes, "trail_minute USING PRIMARY KEY (account=? AND region=? AND minute>? AND minute<?)"},
		{sqlstore.ExpiredSegments, "s USING INDEX trail_segment_age (last_ms<?)"},
		{sqlstore.SearchSegments, "t USING PRIMARY KEY (term=? AND last_ms>? AND (last_ms,segment)<(?,?))"},
		{sqlstore.SelectListed, "iam_entity USING INDEX sqlite_autoindex_iam_entity_1 (id=?)"},
		{sqlstore.ListLength, "iam_list_length USING PRIMARY KEY (account=? AND list=? AND name=?)"},
		{sqlstore.SelectLengths, "iam_list_length USING PRIMARY KEY (account=? AND list=?)"},
		{sqlstore.LongSegments, "s USING INDEX trail_segment_long (last_ms>?)"},
		{sqlstore.MediumSegments, "s USING INDEX trail_segment_medium (last_ms>? AND last_ms<?)"},
		{sqlstore.SegmentsWithID, "s USING INDEX trail_segment_ids (last_ms>?)"},
		{sqlstore.DeferredSegments, "s USING INDEX trail_segment_ids (last_ms>?)"},
		{sqlstore.DeleteTerms(&sqlite.Dialect), "trail_term USING PRIMARY KEY (term=? AND last_ms=? AND segment=?)"},
		{sqlstore.SweepTerms(&sqlite.Dialect), "trail_term USING PRIMARY KEY (term=? AND last_ms<?)"},
		{sqlstore.SmallSegments, "s USING INDEX trail_segment_small (file=? AND account=? AND region=?)"},
		{sqlstore.Successors, "trail_segment USING COVERING INDEX trail_segment_file (file=? AND account=? AND region=? AND seq>?)"},
		{sqlstore.TrailAccounts, "f USING COVERING INDEX trail_file_scope (account>?)"},
		{sqlstore.ListLogs, "trail_file USING INDEX trail_file_digest (digest=?)"},
		{sqlstore.Undigested, "trail_file USING INDEX trail_file_digest (digest=?)"},
	} {
		args := make([]any, strings.Count(c.query, "?"))
		for i := range args {
			args[i] = 1
		}
		steps, err := explain(db, c.query, args)
		if err != nil {
			t.Fatalf("%s: %v", c.query, err)
		}
		plan := strings.Join(steps, "\n")
		// Sorting the last term sorts only keys that end in the same millisecond.
		few := slices.Contains([]string{sqlstore.SelectRelated, sqlstore.SelectListed, sqlstore.Undigested}, c.query) // the Regions of a key, a group, the log files of an hour
		sorts := strings.Contains(strings.ReplaceAll(plan, "TEMP B-TREE FOR LAST TERM", ""), "TEMP B-TREE") && !few
		if !strings.Contains(plan, "SEARCH "+c.search) || strings.Contains(plan, "SCAN k") || sorts {
			t.Errorf("%s\n%s", c.query, plan)
		}
	}
}

// schema returns an SQLite database with all tables.
func schema(t *testing.T) *sql.DB {
	t.Helper()
	path := filepath.Join(t.TempDir(), "keyward.db")
	created, err := sqlite.Open(t.Context(), path, sqlite.Options{Create: true})
	if err == nil {
		err = created.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	db, err := sql.Open("sqlite", sqlite.URI(path, ""))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := db.Close(); err != nil {
			t.Error(err)
		}
	})
	return db
}

// explain returns the steps in which SQLite processes a query.
func explain(db *sql.DB, query string, args []any) (steps []string, err error) {
	rows, err := db.Query("EXPLAIN QUERY PLAN "+query, args...)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, rows.Close()) }()
	for rows.Next() {
		var ignored any
		var step string
		if err := rows.Scan(&ignored, &ignored, &ignored, &step); err != nil {
			return nil, err
		}
		steps = append(steps, step)
	}
	return steps, rows.Err()
}
