//go:build long

package postgres

import (
	"context"
	"errors"
	"testing"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/storage/postgrestest"
)

// TestCancelledWaitForTheStandby cancels commits that wait for a standby, and ends their connections. Neither may be acknowledged, whatever the
// server's default is.
func TestCancelledWaitForTheStandby(t *testing.T) {
	server := postgrestest.Start(t, "synchronous_commit=off")
	up, node := open(t, server.Database(t, "")), join(t, server.Database(t, ""))
	setStandby := func(name string) {
		server.Execute(t, "ALTER SYSTEM SET synchronous_standby_names = '"+name+"'")
		server.Execute(t, "SELECT pg_reload_conf()")
	}
	changeNode := func(ctx context.Context) error { return node.PutSetting(ctx, "a", []byte("b")) }
	changeUp := func(ctx context.Context) error { return up.PutSetting(ctx, "a", []byte("b")) }
	// acknowledged calls all functions at the same time, and returns the names of the functions that succeed although their commits are interrupted.
	acknowledged := func(how string, writes map[string]func(context.Context) error) (names []string) {
		type result struct {
			name string
			err  error
		}
		results := make(chan result)
		for name, write := range writes {
			go func() { results <- result{name, write(t.Context())} }()
		}
		for range writes {
			for ended := false; !ended; {
				select {
				case r := <-results:
					if ended = true; r.err == nil {
						names = append(names, r.name)
					}
				default:
					server.Execute(t, "SELECT "+how+"(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
				}
			}
		}
		return names
	}

	setStandby("missing")
	for began := time.Now(); ; { // commits wait only after the server has read its configuration again
		if len(acknowledged("pg_cancel_backend", map[string]func(context.Context) error{"": changeNode})) == 0 {
			break
		}
		if time.Since(began) > 30*time.Second {
			t.Fatal("a setting is acknowledged that the standby does not have")
		}
	}
	for _, how := range []string{"pg_cancel_backend", "pg_terminate_backend"} {
		names := acknowledged(how, map[string]func(context.Context) error{
			"a change of keyward up": changeUp,
			"an event":               func(ctx context.Context) error { return node.Record(ctx, &audit.Event{ID: "e", Name: "Test"}) },
			"a poll": func(ctx context.Context) error {
				_, err := node.ChangeLog().Poll(ctx, true)
				return err
			},
		})
		if len(names) > 0 {
			t.Errorf("after %s, the standby lacks what is acknowledged: %q", how, names)
		}
	}
	setStandby("")
	if err := errors.Join(changeNode(t.Context()), changeUp(t.Context())); err != nil {
		t.Errorf("without a standby: %v", err)
	}
}

// TestOtherWarnings changes tables for which the server warns, as it does before its transaction numbers run out.
func TestOtherWarnings(t *testing.T) {
	url := postgrestest.Database(t, "")
	node := join(t, url)
	_, err := node.engine.control.Exec(`
		CREATE FUNCTION warn() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE WARNING $$vacuum$$; RETURN NEW; END';
		CREATE TRIGGER warn BEFORE INSERT OR UPDATE ON setting EXECUTE FUNCTION warn();
		CREATE TRIGGER warn BEFORE INSERT OR UPDATE ON node EXECUTE FUNCTION warn()`)
	if err != nil {
		t.Fatal(err)
	}
	if err := node.PutSetting(t.Context(), "a", []byte("b")); err != nil {
		t.Errorf("a change: %v", err)
	}
	if _, err := node.ChangeLog().Poll(t.Context(), true); err != nil {
		t.Errorf("a poll: %v", err)
	}
}
