//go:build long

package postgres

import (
	"context"
	"errors"
	"net"
	"net/url"
	"strings"
	"testing"

	"keyward/internal/base/fault"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlstore"
)

// TestSilentServer uses a database whose first server accepts connections and never answers.
func TestSilentServer(t *testing.T) {
	database := postgrestest.Database(t, "")
	silent := postgrestest.NewProxy(t, database, nil)
	silent.Cut()
	node := join(t, withServer(t, database, silent.URL))
	if tokens, err := node.Leases().Take(t.Context(), []string{"work"}); err != nil || len(tokens) != 1 {
		t.Errorf("took %v, %v", tokens, err)
	}
	if _, err := node.Setting(t.Context(), "missing"); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("reading: %v", err)
	}
	if err := node.PutSetting(t.Context(), "new", []byte("x")); err != nil {
		t.Errorf("writing: %v", err)
	}
	if _, err := node.ChangeLog().Poll(t.Context(), true); err != nil {
		t.Errorf("polling: %v", err)
	}
}

// withServer returns the URL of a database with the server of another URL before its own.
func withServer(t *testing.T, database, other string) string {
	t.Helper()
	u, err := url.Parse(other)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Replace(database, "&host=", "&host="+u.Query().Get("host")+",", 1)
}

// TestOnlyStandby connects to the servers of a URL while only a standby is there. Its data may be old.
func TestOnlyStandby(t *testing.T) {
	primary := postgrestest.Start(t)
	database := primary.Database(t, "")
	both := withServer(t, database, primary.Standby(t).Same(t, database))
	if _, err := OpenReadOnly(t.Context(), both); !errors.Is(err, sqlstore.ErrEmpty) {
		t.Errorf("with the primary: %v", err)
	}
	primary.Kill(t)
	if _, err := OpenReadOnly(t.Context(), both); err == nil || !strings.Contains(err.Error(), "read only connection") {
		t.Errorf("without the primary: %v", err)
	}
}

// TestUnreachableServer connects while packets to 192.0.2.1 are dropped, and while the lookup of the name "unknown" does not end.
func TestUnreachableServer(t *testing.T) {
	socket := postgrestest.Shared(t).Socket()
	for servers, addresses := range map[string][]string{
		"192.0.2.1,192.0.2.2": nil,
		"unknown,192.0.2.2":   nil,
		"database":            {"192.0.2.1", "192.0.2.2"},
	} {
		t.Run(servers, func(t *testing.T) {
			config, err := parseURL("postgres://postgres@" + servers + "/postgres?sslmode=disable")
			if err != nil {
				t.Fatal(err)
			}
			config.LookupFunc = func(ctx context.Context, name string) ([]string, error) {
				switch name {
				case "database":
					return addresses, nil
				case "unknown":
					<-ctx.Done()
					return nil, ctx.Err()
				default:
					return []string{name}, nil
				}
			}
			config.DialFunc = func(ctx context.Context, _, address string) (net.Conn, error) {
				if address == "192.0.2.1:5432" {
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return new(net.Dialer).DialContext(ctx, "unix", socket)
			}
			ctx, cancel := context.WithTimeout(t.Context(), defaultConnectTime/2)
			defer cancel()
			conn, err := anyServer{config: config}.open(ctx)
			if err != nil {
				t.Fatal(err)
			}
			if err := conn.Close(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
}

// TestNoServer returns the errors of all servers.
func TestNoServer(t *testing.T) {
	config, err := parseURL("postgres://postgres@127.0.0.1,127.0.0.2/postgres?port=1")
	if err != nil {
		t.Fatal(err)
	}
	_, err = anyServer{config: config}.open(t.Context())
	if err == nil || !strings.Contains(err.Error(), "127.0.0.1:1") || !strings.Contains(err.Error(), "127.0.0.2:1") {
		t.Error(err)
	}
	t.Log(err)
}
