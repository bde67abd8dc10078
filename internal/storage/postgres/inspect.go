package postgres

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"net"
)

// Inspection describes a database server as seen from this host.
type Inspection struct {
	Loopback bool     // the connection does not reveal an address that other hosts can reach
	Warnings []string // about an unsupported version, and settings that can lose acknowledged changes
}

// Inspect examines a server without writing to it. The database may be empty.
func Inspect(ctx context.Context, url string) (found Inspection, err error) {
	ctx, cancel := context.WithTimeout(ctx, defaultConnectTime)
	defer cancel()

	config, err := parseURL(url)
	if err != nil {
		return found, err
	}
	conn, err := anyServer{config: config}.open(ctx)
	if err != nil {
		return found, err
	}
	defer func() { err = errors.Join(err, conn.Close(ctx)) }()

	local, isTCP := conn.PgConn().Conn().LocalAddr().(*net.TCPAddr)
	found.Loopback = !isTCP || local.IP.IsLoopback()

	var version int
	if err := conn.QueryRow(ctx, `SELECT `+majorVersion).Scan(&version); err != nil {
		return found, fmt.Errorf("reading the server's version: %w", err)
	}
	if warning := versionAdvice(version).Warning; warning != "" {
		found.Warnings = append(found.Warnings, warning)
	}

	for _, risk := range risks {
		var value string
		if err := conn.QueryRow(ctx, `SELECT current_setting($1)`, risk.setting).Scan(&value); err != nil {
			return found, fmt.Errorf("reading the setting %s: %w", risk.setting, err)
		}
		if value == risk.value {
			found.Warnings = append(found.Warnings, risk.consequence+"; "+risk.repair)
		}
	}
	return found, nil
}

// ProbeCommit commits a transaction that leaves nothing behind. Unlike a rollback, a commit waits
// for the synchronous standby.
func ProbeCommit(ctx context.Context, url string) error {
	ctx, cancel := context.WithTimeout(ctx, defaultConnectTime)
	defer cancel()

	return Target{URL: url}.change(ctx, func(tx *sql.Tx, _ *sql.Conn) error {
		if _, err := tx.ExecContext(ctx, `CREATE TABLE keyward_probe ()`); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `DROP TABLE keyward_probe`)
		return err
	})
}
