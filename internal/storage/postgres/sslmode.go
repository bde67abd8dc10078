package postgres

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/jackc/pgservicefile"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
)

// Without an sslmode, pgx uses "prefer": it accepts any certificate, and falls back to plaintext.
// It has no option for another default, and does not reveal whether "prefer" was specified.

// applyDefaultSSLMode uses verify-full for each server on another host, unless an sslmode is specified.
func applyDefaultSSLMode(config *pgx.ConnConfig) {
	if specifiesSSLMode(config.ConnString()) {
		return
	}

	// pgx lists each server once with TLS and once without.
	primary := &pgconn.FallbackConfig{Host: config.Host, Port: config.Port, TLSConfig: config.TLSConfig}
	config.Fallbacks = slices.DeleteFunc(config.Fallbacks, func(way *pgconn.FallbackConfig) bool {
		return way.TLSConfig == nil && !isLocal(way.Host)
	})

	for _, way := range append([]*pgconn.FallbackConfig{primary}, config.Fallbacks...) {
		if !isLocal(way.Host) && way.TLSConfig != nil {
			// In place, because pgx finds the client certificate by this pointer.
			way.TLSConfig.InsecureSkipVerify = false
			way.TLSConfig.ServerName = way.Host
		}
	}
	config.LookupFunc = pinLocalhost(config.LookupFunc)
}

// isLocal does not resolve names, because DNS must not be able to turn off the verification.
func isLocal(host string) bool {
	return filepath.IsAbs(host) || isLocalhost(host) || isLoopback(host)
}

func isLocalhost(host string) bool { return strings.EqualFold(host, "localhost") }

func isLoopback(address string) bool {
	ip, err := netip.ParseAddr(address)
	return err == nil && ip.IsLoopback()
}

// pinLocalhost keeps "localhost" on this host. If /etc/hosts lacks the name, the resolver asks DNS.
func pinLocalhost(lookup pgconn.LookupFunc) pgconn.LookupFunc {
	return func(ctx context.Context, host string) ([]string, error) {
		addresses, err := lookup(ctx, host)

		elsewhere := slices.IndexFunc(addresses, func(address string) bool { return !isLoopback(address) })
		if isLocalhost(host) && elsewhere >= 0 {
			return nil, fmt.Errorf("localhost resolves to %s, which is not a loopback address: "+
				"use 127.0.0.1 or the server's name in the database URL", addresses[elsewhere])
		}
		return addresses, err
	}
}

// specifiesSSLMode follows libpq's precedence: the connection string, its service, and PGSSLMODE.
// An empty value, as from an unset variable in a template, specifies nothing.
func specifiesSSLMode(text string) bool {
	settings := connectionSettings(text)
	if mode, ok := settings["sslmode"]; ok {
		return mode != ""
	}
	if mode, ok := serviceSettings(settings)["sslmode"]; ok {
		return mode != ""
	}
	return os.Getenv("PGSSLMODE") != ""
}

// serviceSettings ignores errors, because pgx has reported them.
func serviceSettings(settings map[string]string) map[string]string {
	name := cmp.Or(settings["service"], os.Getenv("PGSERVICE"))
	if name == "" {
		return nil
	}

	home, _ := os.UserHomeDir()
	path := cmp.Or(settings["servicefile"], os.Getenv("PGSERVICEFILE"), filepath.Join(home, ".pg_service.conf"))
	file, err := pgservicefile.ReadServicefile(path)
	if err != nil {
		return nil
	}

	service, err := file.GetService(name)
	if err != nil {
		return nil
	}
	return service.Settings
}

// The syntax of the PostgreSQL documentation, "Connection Strings".
var (
	urlQuery       = regexp.MustCompile(`(?s)^postgres(?:ql)?://(?:[^@/]*@)?[^?]*\??(.*)`)
	keywordSetting = regexp.MustCompile(`(?s)([^\s=]+)\s*=\s*(?:'((?:\\.|[^'\\])*)'|((?:\\.|[^\s\\])*))`)
	escaped        = regexp.MustCompile(`(?s)\\(.)`)
)

// connectionSettings returns the named settings in a connection string that pgx has accepted.
func connectionSettings(text string) map[string]string {
	settings := make(map[string]string)

	query := urlQuery.FindStringSubmatch(text)
	if query == nil {
		for _, match := range keywordSetting.FindAllStringSubmatch(text, -1) {
			settings[match[1]] = escaped.ReplaceAllString(match[2]+match[3], "$1")
		}
		return settings
	}

	decode := func(part string) string {
		decoded, _ := url.PathUnescape(strings.Trim(part, " "))
		return decoded
	}
	for parameter := range strings.SplitSeq(query[1], "&") {
		name, value, _ := strings.Cut(parameter, "=")
		settings[decode(name)] = decode(value)
		if parameter == "ssl=true" { // JDBC's spelling
			settings["sslmode"] = "require"
		}
	}
	return settings
}
