package sqlite_test

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
	"keyward/internal/storage/sqlitetest"
)

// fillHistory adds 100 MB of old rows with ten terms. Their events are not valid, which a copy would
// report if it examined them.
const fillHistory = `
	CREATE TEMP TABLE n AS WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 30000) SELECT i FROM n;
	INSERT INTO trail_segment (account, region, first_ms, last_ms, count, file, ids, data)
		SELECT '1', 'r', i, i, 1, 0, x'', zeroblob(3000) FROM n;
	INSERT INTO trail_term SELECT term.i, n.i, n.i FROM n, n term WHERE term.i <= 10;
	INSERT INTO kms_key_use SELECT 0, '1', 'r', i, hex(zeroblob(50)), 'Encrypt', 1, 0, i FROM n`

func TestCopyOfRecentEventsSkipsTheHistory(t *testing.T) {
	origin := sqlitetest.Create(t, t.TempDir())
	execute(t, origin, fillHistory)
	whole := must.Get(os.Stat(origin)).Size()

	before := bytesRead()
	since := must.Value(sqlite.Fitting(t.Context(), origin, 100_000))(t)
	if kept := 30_001 - since.UnixMilli(); kept < 20 || kept > 33 {
		t.Errorf("%d segments of 3,000 bytes fit into 100,000", kept)
	}
	size := must.Value(sqlite.Size(t.Context(), origin, whole, time.Now()))(t)
	damage := must.Value(sqlite.CopyRecent(t.Context(), origin, filepath.Join(t.TempDir(), "copy.db"), time.Now()))(t)

	if read := bytesRead() - before; read > 2<<20 || size > 2<<20 || len(damage.Tables) > 0 {
		t.Errorf("read %d bytes, reserved %d, and found damage in %v", read, size, damage.Tables)
	}

	damage = must.Value(sqlite.CopyRecent(t.Context(), origin, filepath.Join(t.TempDir(), "copy.db"), since))(t)
	if len(damage.Missing) == 0 {
		t.Error("the copy did not report the damage among the recent events")
	}
}

func TestFreePagesNeedNoTemporarySpace(t *testing.T) {
	origin := sqlitetest.Create(t, t.TempDir())
	execute(t, origin, fillHistory+`; DELETE FROM trail_segment; DELETE FROM trail_term; DELETE FROM kms_key_use`)
	whole := must.Get(os.Stat(origin)).Size()

	since := must.Value(sqlite.Fitting(t.Context(), origin, 1))(t)
	if size := must.Value(sqlite.Size(t.Context(), origin, whole, since))(t); !since.IsZero() || size > whole/20 {
		t.Errorf("the events since %v need %d of %d bytes", since, size, whole)
	}
}
