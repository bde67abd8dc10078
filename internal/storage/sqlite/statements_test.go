package sqlite

import (
	"fmt"
	"path/filepath"
	"testing"

	"keyward/internal/keywardtest/must"
)

func TestCachedStatements(t *testing.T) {
	ctx := t.Context()
	db := must.Value(openPool(URI(filepath.Join(t.TempDir(), "test.db"), "")))(t)
	defer func() { must.Do(t, db.Close()) }()
	conn := must.Value(db.Conn(ctx))(t)
	defer func() { must.Do(t, conn.Close()) }()

	first := func(query string, args ...any) (n int) {
		t.Helper()
		must.Do(t, conn.QueryRowContext(ctx, query, args...).Scan(&n))
		return n
	}
	const from = `SELECT n FROM t WHERE n >= ? ORDER BY n`
	must.Value(conn.ExecContext(ctx, `CREATE TABLE t (n INTEGER PRIMARY KEY); INSERT INTO t VALUES (1), (2), (3)`))(t)
	first(from, 0)

	// Open rows are disturbed neither by the same query nor by evictions.
	rows := must.Value(conn.QueryContext(ctx, from, 1))(t)
	defer func() { must.Do(t, rows.Close()) }()

	for want := 1; want <= 3; want++ {
		var got int
		if !rows.Next() || rows.Scan(&got) != nil || got != want || first(from, 3) != 3 {
			t.Fatalf("row %d is %d: %v", want, got, rows.Err())
		}
		for n := range 2 * maxStatements {
			first(fmt.Sprint("SELECT ", n))
		}
	}
	must.Do(t, rows.Close())

	// A statement works after it has failed, and after the schema has changed.
	const insert = `INSERT INTO t (n) VALUES (?)`
	if _, err := conn.ExecContext(ctx, insert, 1); !IsConstraint(err) {
		t.Errorf("inserting a duplicate: %v", err)
	}
	must.Value(conn.ExecContext(ctx, `ALTER TABLE t ADD COLUMN more TEXT`))(t)
	must.Value(conn.ExecContext(ctx, insert, 4))(t)

	if got := first(from, 4); got != 4 {
		t.Errorf("got %d", got)
	}
}
