//go:build long

package backup

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlitetest"
)

// TestMoveThroughPostgres backs up an installation with a PostgreSQL database while clients use it and a key store gets new passwords. The file
// becomes an installation of `keyward serve`, whose backup becomes one in a folder. Its rows must be those of the original. Restores are killed
// before.
func TestMoveThroughPostgres(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--database", server.Database(t, "")}})
	plain := apitest.CreateKey(t, i)
	sealed, sealedByHSM := apitest.EncryptText(t, i, plain), apitest.EncryptText(t, i, exampletest.CreateKey(t, i))
	b := backups{t: t, i: i, dir: t.TempDir()}
	b.write("passphrase", "correct horse battery staple")
	stop := apitest.Load(t, i, *plain, 2)
	reconnected := make(chan struct{})
	go func() {
		defer close(reconnected)
		reconnect(t, i, 3)
	}()
	i.Shell(b.dir, `keyward admin backup --data "$KEYWARD_DATA" --to original.kwb --passphrase-file passphrase`, "")
	<-reconnected
	stop()

	database := b.restoreForNodes(server)
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{Seal: b.path("nodes.key")})[0]
	apitest.CheckDecrypts(t, node, sealed)
	stop = apitest.Load(t, node, *plain, 2)
	for range 2 {
		node.Shell(b.dir, `KEYWARD_DATABASE=$DATABASE keyward admin backup --database-from-env --seal-key "$SEAL_KEY" --to .`, "")
	}
	stop()
	if made := b.complete(); len(made) != 2 {
		t.Errorf("two backups of nodes have left %q", made)
	}
	b.compareRows(b.complete()[0])

	copied := keywardtest.Start(t, keywardtest.Options{Data: b.restoreWithDatabase(server)})
	finishReconnecting(t, copied)
	apitest.CheckDecrypts(t, copied, sealed)
	apitest.CheckDecrypts(t, copied, sealedByHSM)
}

// finishReconnecting completes a round of reconnect that was under way when the backup was made.
func finishReconnecting(t *testing.T, i *keywardtest.Installation) {
	t.Helper()

	var state types.ConnectionStateType
	i.Await("the key store to settle", func() bool {
		state = exampletest.Store(t, i).ConnectionState
		return state != types.ConnectionStateTypeConnecting && state != types.ConnectionStateTypeDisconnecting
	})

	if state == types.ConnectionStateTypeDisconnected {
		exampletest.NewOwner(t, i).Connect(types.ConnectionStateTypeConnected, "")
	}
}

// hasTables reports whether any table is in a database.
func hasTables(t *testing.T, database string) (has bool) {
	t.Helper()
	query(t, database, `SELECT EXISTS (SELECT FROM pg_tables WHERE schemaname = 'public')`, &has)
	return has
}

func query(t *testing.T, database, text string, result any) {
	t.Helper()
	ctx := context.WithoutCancel(t.Context())
	conn, err := pgx.Connect(ctx, database)
	if err == nil {
		err = errors.Join(conn.QueryRow(ctx, text).Scan(result), conn.Close(ctx))
	}
	if err != nil {
		t.Fatal(err)
	}
}

// restoreForNodes restores the original for `keyward serve` and returns the database.
func (b backups) restoreForNodes(server *postgrestest.Server) (database string) {
	b.t.Helper()
	restore := func(database string) []string {
		return []string{"admin", "restore", "original.kwb", "--database", database, "--passphrase-file", "passphrase", "--seal-key", "nodes.key"}
	}
	for _, statement := range []string{"CREATE INDEX", "SELECT setval("} { // the second when the tables are filled
		database := server.Database(b.t, "")
		b.killAtStatement(statement, database, restore)
		if hasTables(b.t, database) {
			b.t.Errorf("a restore that was killed at %q has left tables", statement)
		}
	}
	database = server.Database(b.t, "")
	said := b.i.Shell(b.dir, "keyward '"+strings.Join(restore(database), "' '")+"' 2>&1", "")
	if !strings.Contains(said, "the key store ExampleKeyStore") {
		b.t.Errorf("the restore does not name the key store that cannot be used: %s", said)
	}
	return database
}

// killAtStatement runs a command, and kills it while a proxy holds back a statement on its way to the database.
func (b backups) killAtStatement(statement, database string, args func(database string) []string) {
	b.t.Helper()
	var reached atomic.Bool
	killed := make(chan struct{})
	defer close(killed)
	proxy := postgrestest.NewProxy(b.t, database, func(sent []byte) ([]byte, postgrestest.Fate) {
		if !bytes.Contains(sent, []byte(statement)) {
			return sent, postgrestest.Deliver
		}
		reached.Store(true)
		<-killed
		return nil, postgrestest.Lose
	})
	b.killWhen(reached.Load, args(proxy.URL)...)
	if !reached.Load() {
		b.t.Fatalf("the command has ended without sending %q", statement)
	}
}

// restoreWithDatabase restores the original for `keyward up --database` and returns the folder.
func (b backups) restoreWithDatabase(server *postgrestest.Server) (data string) {
	b.t.Helper()
	database := server.Database(b.t, "")
	restore := []string{
		"admin", "restore", "original.kwb", "--data", "copied", "--database", database,
		"--passphrase-file", "passphrase",
		"--allow-revoked-access", // the key store is disconnected in the nodes' newer backups
	}
	steps := []func() bool{
		func() bool { return exists(b.path("copied/keyward.db")) },
		func() bool { return exists(b.path("copied/root.key")) },
		func() bool { return hasTables(b.t, database) },
	}
	for n, step := range steps {
		b.killWhen(step, restore...)
		if !exists(b.path("copied/restoring")) {
			b.t.Logf("the restore was complete before it was killed at step %d", n)
			return b.path("copied")
		}
		if said := b.i.Shell(b.dir, "fails keyward up --data copied --listen 127.0.0.1:0 2>&1", ""); !strings.Contains(said, "keyward admin restore") {
			b.t.Errorf("a start after a restore that was killed at step %d: %s", n, said)
		}
	}
	b.i.Shell(b.dir, "keyward '"+strings.Join(restore, "' '")+"'", "")
	return b.path("copied")
}

func exists(path string) bool {
	_, err := os.Stat(path)
	return err == nil
}

// compareRows restores the original and a later backup into folders. All their rows must be equal, except those that restores and calls
// change.
func (b backups) compareRows(later string) {
	b.t.Helper()

	// The move to nodes has disconnected the key store, which the original may reconnect.
	b.i.Shell(b.dir, `keyward admin restore original.kwb --data first --passphrase-file passphrase --allow-revoked-access
		keyward admin restore "`+later+`" --data last --seal-key nodes.key`, "")
	changed := []string{
		"audit_batch", "audit_packed", "trail_segment", "trail_term", "trail_file", "sqlite_sequence", "kms_last_usage", "kms_key_use", "trail_minute", // events
		"setting", "session", "access_key", // of the root user
		"cluster", "key_store", "network_interface", "security_group", // HSMs and connections to them
	}
	before, after := sqlitetest.Rows(b.t, filepath.Join(b.path("first"), "keyward.db")), sqlitetest.Rows(b.t, filepath.Join(b.path("last"), "keyward.db"))
	for table, rows := range before {
		if !slices.Contains(changed, table) && !slices.Equal(rows, after[table]) {
			b.t.Errorf("%s:\n%s\nbecame\n%s", table, strings.Join(rows, "\n"), strings.Join(after[table], "\n"))
		}
	}
}
