//go:build long

package rotation

import (
	"database/sql"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/api/operatorclient"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

func finished(t *testing.T, i *keywardtest.Installation) int64 {
	var out operator.GetRootKeyRotationOutput
	must.Do(t, operatorclient.New(i.DrillConfig()).Call(t.Context(), "GetRootKeyRotation", &operator.GetRootKeyRotationInput{}, &out))
	return *out.Finished
}

// Gates are advisory locks, for which triggers wait.
const (
	progressGate = "1" // the first and the last change of a rotation
	rowGate      = "2" // covering an access key, after all KMS keys
	createGate   = "3" // CreateKey, after it has read the current secret

	gates = `CREATE FUNCTION gate() RETURNS trigger LANGUAGE plpgsql AS
			$$ BEGIN PERFORM pg_advisory_xact_lock_shared(TG_ARGV[0]::int); RETURN NEW; END $$;
		CREATE TRIGGER gate BEFORE INSERT ON setting FOR EACH ROW WHEN (NEW.name = 'root key rotation') EXECUTE FUNCTION gate(1);
		CREATE TRIGGER gate BEFORE UPDATE OF sealed_secret ON access_key FOR EACH ROW EXECUTE FUNCTION gate(2);
		CREATE TRIGGER gate BEFORE INSERT ON kms_key FOR EACH ROW EXECUTE FUNCTION gate(3)`
)

// TestNodes rotates the root key of two nodes with different seals. A passphrase on paper is a third one.
func TestNodes(t *testing.T) {
	t.Parallel()
	dir, url := t.TempDir(), postgrestest.Database(t, "")
	db := must.Get(sql.Open("pgx", url))
	db.SetMaxOpenConns(1) // which holds the gates
	defer func() { must.Do(t, db.Close()) }()
	exec := func(statement string) { must.Get(db.ExecContext(t.Context(), statement)) }
	exists := func(rows string) (found bool) {
		must.Do(t, db.QueryRowContext(t.Context(), "SELECT EXISTS (SELECT FROM "+rows+")").Scan(&found))
		return found
	}
	const waiting = "pg_stat_activity WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))"

	a := keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0]
	a.Shell(dir, `umask 077; echo correct horse battery staple >paper
keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal-key b.key
keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal-passphrase-file paper`, "")
	a.Await("the first node to have the lease", func() bool { return exists("lease WHERE name = 'root'") })
	b := a.Join(url, keywardtest.Options{Seal: filepath.Join(dir, "b.key")})
	var box []byte
	exec(gates)
	// rotating checks that a rotation leaves nothing that the root key from before opens.
	rotating := func(rotate func()) {
		t.Helper()
		var content []byte
		must.Do(t, db.QueryRowContext(t.Context(), "SELECT value FROM setting WHERE name = 'root key'").Scan(&content))
		old := must.Get(rootkey.Unseal(content, rootkey.KeyFile(filepath.Join(dir, "b.key"))))
		rotate()
		requireCovered(t, db, old)
		must.Get(kms.NewFromConfig(b.DrillConfig()).Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box}))
	}
	begin := func() int64 {
		var out operator.RotateRootKeyOutput
		must.Do(t, operatorclient.New(a.Config()).Call(t.Context(), "RotateRootKey", &operator.RotateRootKeyInput{}, &out))
		return *out.Secret
	}

	// A call that began before the rotation commits late. There is no other key yet, whose change would make PostgreSQL repeat the call.
	rotating(func() {
		exec("SELECT pg_advisory_lock(" + createGate + ")")
		created := make(chan error)
		go func() {
			_, err := b.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
			created <- err
		}()
		a.Await("CreateKey to wait", func() bool { return exists(waiting) })
		secret := begin()
		a.Await("the rotation to wait for it", func() bool {
			// In this order, because the call replaces the last query of the node's connection.
			return exists("pg_stat_activity WHERE query LIKE 'SELECT l.virtualxid%' AND datname = current_database()") || finished(t, a) == secret
		})
		exec("SELECT pg_advisory_unlock_all()")
		must.Do(t, <-created)
		a.Await("the rotation to finish", func() bool { return finished(t, a) == secret })
		box = encrypt(t, a, createKey(t, a))
	})
	rotating(func() {
		stop := load(t, a, b)
		b.Shell(dir, "keyward admin rotate-root-key", "")
		stop()
	})
	rotating(func() { // a node misses all of it
		resume := b.Pause()
		a.Shell(dir, "keyward admin rotate-root-key", "")
		resume()
		must.Get(kms.NewFromConfig(b.DrillConfig()).CreateKey(t.Context(), &kms.CreateKeyInput{}))
	})
	rotating(func() { // kill -9 before the secret is current, among the rows, and before the end
		exec("SELECT pg_advisory_lock(" + progressGate + ")")
		secret := begin()
		for _, next := range []string{rowGate, progressGate, ""} {
			a.Await("the rotation to reach the gate", func() bool { return exists(waiting) })
			a.Kill()
			b.Kill()
			exec("SELECT pg_advisory_unlock_all()")
			exec("UPDATE lease SET until = clock_timestamp()") // instead of waiting for that
			if next != "" {
				exec("SELECT pg_advisory_lock(" + next + ")")
			}
			b.Up()
		}
		a.Up()
		a.Await("the rotation to finish", func() bool { return finished(t, a) == secret })
	})
	a.Shell(dir, `keyward admin recover --database "$DATABASE" --seal-passphrase-file paper
keyward admin backup --database "$DATABASE" --seal-key b.key --to new.kwb
keyward admin restore --check new.kwb --passphrase-file paper`, "")
}
