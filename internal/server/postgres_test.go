//go:build long

package server

import (
	"context"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/postgrestest"
)

func TestPostgreSQL(t *testing.T) {
	config := testConfig(t)
	config.Database = postgrestest.Database(t, "")
	running, err := start(t, config)
	if err != nil {
		t.Fatal(err)
	}
	copied := testConfig(t)
	for _, name := range []string{"root.key", "seal.key", installation.URLFile} {
		content, err := os.ReadFile(config.path(name))
		if err := errors.Join(err, os.WriteFile(copied.path(name), content, 0o600)); err != nil {
			t.Error(err)
		}
	}
	wantStart(t, "a copy of the folder", copied, postgres.ErrInUse)
	if err := running.close(); err != nil {
		t.Fatal(err)
	}
	other := testConfig(t)
	other.Database = config.Database
	wantStart(t, "another folder", other, installation.ErrForeignDatabase)
	other.Database = postgrestest.Database(t, "")
	wantStart(t, "another folder with a database of its own", other, nil)

	later := config
	later.Database = "" // the directory names it
	if id := wantStart(t, "a later start", later, nil); id != running.accessKeyID {
		t.Errorf("the access key changed from %s to %s", running.accessKeyID, id)
	}
	if _, err := installation.Recover(t.Context(), installation.Config{Data: config.Data, Log: config.Log}, installation.RecoveryRequest{}); err != nil {
		t.Errorf("recovering access: %v", err)
	}
	if _, err := installation.VerifyTrail(t.Context(), installation.TrailFiles{Config: installation.Config{Data: config.Data}}); err != nil {
		t.Errorf("verifying the trail: %v", err)
	}
	later.Database = postgrestest.Database(t, "")
	wantStart(t, "an empty database", later, installation.ErrDatabaseLost)

	for _, name := range []string{"root.key", installation.URLFile} {
		if err := os.Remove(config.path(name)); err != nil {
			t.Error(err)
		}
	}
	if _, err := start(t, config); err == nil || !strings.Contains(err.Error(), "root.key is missing") {
		t.Errorf("a start without the root key: %v", err)
	}
	if there, err := installation.Exists(config.path("root.key")); there || err != nil {
		t.Errorf("a start without the root key made one: %v", err)
	}
}

// TestLostConnectionEndsTheInstallation breaks the connection that keeps other installations out of the database.
func TestLostConnectionEndsTheInstallation(t *testing.T) {
	config := testConfig(t)
	config.Database = postgrestest.Database(t, "")
	i, err := start(t, config)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	conn, err := pgx.Connect(ctx, config.Database)
	if err == nil {
		_, err = conn.Exec(ctx, `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND database =
			(SELECT oid FROM pg_database WHERE datname = current_database())`)
		err = errors.Join(err, conn.Close(ctx))
	}
	if err != nil {
		t.Fatal(err)
	}
	select {
	case <-i.failed:
	case <-ctx.Done():
		t.Error("the installation goes on")
	}
	if err := i.close(); err != nil {
		t.Logf("closing it: %v", err)
	}
}
