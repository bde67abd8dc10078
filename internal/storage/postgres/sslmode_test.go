package postgres

import (
	"context"
	"crypto/tls"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"

	require "keyward/internal/keywardtest/must"
)

// sslModes names the effective mode of each server.
func sslModes(config *pgx.ConnConfig) string {
	var modes []string
	for _, server := range eachServer(config) {
		modes = append(modes, sslMode(server.Host, server.TLSConfig, len(server.Fallbacks) > 0))
	}
	return strings.Join(modes, ",")
}

func sslMode(host string, config *tls.Config, fallsBack bool) string {
	switch {
	case fallsBack:
		return "prefer"
	case config == nil:
		return "disable"
	case !config.InsecureSkipVerify && config.ServerName == host:
		return "verify-full"
	default:
		return "require"
	}
}

func TestDefaultSSLMode(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)

	const services = "[plain]\nhost=db\n[chosen]\nhost=db\nsslmode=prefer\n[empty]\nhost=db\nsslmode=\n"
	require.Do(t, os.WriteFile(filepath.Join(home, ".pg_service.conf"), []byte(services), 0o600))
	other := filepath.Join(home, "other services")
	require.Do(t, os.WriteFile(other, []byte("[plain]\nhost=db\nsslmode=prefer\n"), 0o600))

	for _, test := range []struct{ url, variable, want string }{
		{"postgres://db/keys", "", "verify-full"},
		{"postgres://192.0.2.1/keys", "", "verify-full"},
		{"host=db", "", "verify-full"},
		{"postgres:///keys", "PGHOST=db", "verify-full"},
		{"postgres://db/keys?sslnegotiation=direct", "", "verify-full"},
		{"postgres://localhost.example.com/keys", "", "verify-full"},

		{"postgres://127.0.0.2,[::1],LocalHost/keys", "", "prefer,prefer,prefer"},
		{"host=/run/postgresql", "", "disable"},
		{"host=localhost,db,/run/db,db2", "", "prefer,verify-full,disable,verify-full"},
		{"host=db,127.0.0.1", "", "verify-full,prefer"},

		{"postgres://db/keys?sslmode=prefer", "", "prefer"},
		{"postgresql://u:a?b@db?connect_timeout=1&ssl%6dode=require", "", "require"},
		{"postgres://db/keys?ssl=true", "", "require"},
		{"postgres://db/keys?sslmode=disable", "PGSSLMODE=verify-full", "disable"},
		{"postgres://localhost/keys?sslmode=verify-full", "", "verify-full"},
		{`password='a\' b' host=db sslmode = 'prefer'`, "", "prefer"},
		{"host=db", "PGSSLMODE=prefer", "prefer"},

		{"service=plain", "", "verify-full"},
		{"service=plain", "PGSSLMODE=prefer", "prefer"},
		{"service=chosen", "", "prefer"},
		{"dbname=keys", "PGSERVICE=chosen", "prefer"},
		{"service=plain", "PGSERVICEFILE=" + other, "prefer"},
		{"service=plain servicefile='" + other + "'", "", "prefer"},

		// These do not specify a mode.
		{"postgres://db/keys?sslmode=", "PGSSLMODE=verify-full", "verify-full"},
		{"host=db sslmode=prefer sslmode=''", "", "verify-full"},
		{"service=empty", "PGSSLMODE=verify-full", "verify-full"},
		{"host=db", "PGSSLMODE= \n", "verify-full"},
		{"host=db password='a sslmode=prefer'", "", "verify-full"},
		{`host=db password=a\ sslmode=prefer`, "", "verify-full"},
		{"postgres://u:a?sslmode=prefer&@db/keys", "", "verify-full"},
	} {
		t.Run("", func(t *testing.T) {
			for _, name := range []string{"PGHOST", "PGSSLMODE", "PGSSLROOTCERT", "PGSERVICE", "PGSERVICEFILE"} {
				t.Setenv(name, "")
			}
			if name, value, ok := strings.Cut(test.variable, "="); ok {
				t.Setenv(name, value)
			}

			config := require.Value(readURL(test.url))(t)
			if got := sslModes(config); got != test.want {
				t.Errorf("%s %s: got %s, want %s", test.variable, test.url, got, test.want)
			}
		})
	}
}

func TestLocalhostStaysOnThisHost(t *testing.T) {
	for _, test := range []struct {
		host, address string
		allowed       bool
	}{
		{"localhost", "::1", true},
		{"localhost", "192.0.2.1", false},
		{"db", "192.0.2.1", true},
	} {
		lookup := pinLocalhost(func(context.Context, string) ([]string, error) {
			return []string{test.address}, nil
		})
		if _, err := lookup(t.Context(), test.host); (err == nil) != test.allowed {
			t.Errorf("%+v: %v", test, err)
		}
	}
}
