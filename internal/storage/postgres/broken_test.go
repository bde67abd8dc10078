//go:build long

package postgres

import (
	"errors"
	"testing"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/storage/postgrestest"
)

// TestBrokenConnections breaks all connections, as a restart of the server does. Nothing may fail because the pool still has them.
func TestBrokenConnections(t *testing.T) {
	url := postgrestest.Database(t, "")
	proxy := postgrestest.NewProxy(t, url, nil)
	db := join(t, proxy.URL)
	for range 10 {
		err := db.PutSetting(t.Context(), "name", []byte{1})
		_, read := db.Setting(t.Context(), "name")
		if _, prepared := db.KMS().Key(t.Context(), arn.Scope{}, "none"); !errors.Is(prepared, fault.ErrNotFound) {
			t.Fatal(prepared)
		}
		if err := errors.Join(err, read, db.Record(t.Context(), &audit.Event{ID: "e", Name: "Test"})); err != nil {
			t.Fatal(err)
		}
		proxy.Redirect(t, url)
	}
}
