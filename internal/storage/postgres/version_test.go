//go:build long

package postgres

import (
	"errors"
	"slices"
	"testing"

	"github.com/jackc/pgx/v5"

	"keyward/internal/storage/postgrestest"
)

// claimVersion14 takes effect if pg_catalog is last in the search path.
const claimVersion14 = `CREATE FUNCTION public.current_setting(name text) RETURNS text
	RETURN CASE name WHEN 'server_version_num' THEN '140012' ELSE pg_catalog.current_setting(name) END`

func TestOldServerIsReportedButUsed(t *testing.T) {
	ctx := t.Context()
	url := postgrestest.Database(t, "") + "&search_path=public,pg_catalog"
	conn, err := pgx.Connect(ctx, url)
	if err != nil {
		t.Fatal(err)
	}
	_, err = conn.Exec(ctx, claimVersion14)
	if err := errors.Join(err, conn.Close(ctx)); err != nil {
		t.Fatal(err)
	}

	advice, err := join(t, url).Advice(ctx)
	n := slices.IndexFunc(advice, func(a Advice) bool { return a.Setting == "server_version" })
	if n < 0 || advice[n].Warning == "" {
		t.Fatalf("the node does not report the version: %v, %v", advice, err)
	}

	if found, err := Inspect(ctx, url); !slices.Contains(found.Warnings, advice[n].Warning) {
		t.Errorf("the inspection does not report the version: %v, %v", found.Warnings, err)
	}
}
