//go:build long

package bench

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// BenchmarkGrace starts a node with a grace and one without on a database with 100,000 keys. It prints the time until each is ready and
// its memory, and compares Encrypt. The budget is 0.97 of the rate without a grace.
func BenchmarkGrace(b *testing.B) {
	const keys, connections = 100_000, 16
	database := postgrestest.Start(b, "fsync=on").Database(b, "")
	first := keywardtest.Nodes(b, database, 1, keywardtest.Options{})[0]
	key := createKey(b, first, false)
	if _, err := first.KMS().PutKeyPolicy(b.Context(), &kms.PutKeyPolicyInput{KeyId: &key, Policy: aws.String(teamPolicy)}); err != nil {
		b.Fatal(err)
	}
	first.Stop()
	if err := copyKey(b, database, keys-1); err != nil {
		b.Fatal(err)
	}
	first.AcceptRecords()
	start := func(name string, args ...string) *target {
		began := time.Now()
		node := first.Join(database, keywardtest.Options{Args: args})
		b.Logf("%s: ready after %.1f s and %.1f s of CPU time, with %d MiB", name, time.Since(began).Seconds(),
			keywardtest.CPUTime(b, node.PID()).Seconds(), keywardtest.ResidentMemory(b, node.PID()).Now>>20)
		return newTarget(b, node, false)
	}
	without, with := start("no grace"), start("grace", "--outage-grace", "2m", "--outage-dir", b.TempDir())
	if metrics := with.Shell(b.TempDir(), `curl -sf "$AWS_ENDPOINT_URL/metrics"`, ""); !strings.Contains(metrics, "\nkeyward_outage_keys_left_out 0") {
		b.Fatal("the node has not loaded all keys")
	}
	reference := without.side(b, "no grace", connections)
	compare(b, reference, with.side(b, "grace", connections, reference))
	b.Logf("most memory under load: %d MiB without a grace, %d MiB with one",
		keywardtest.ResidentMemory(b, without.PID()).Peak>>20, keywardtest.ResidentMemory(b, with.PID()).Peak>>20)
}

// copyKey adds n copies of the only key's record. That takes seconds, and creating keys would take minutes. A node loads a copy like any key,
// but cannot use it, because material is bound to its key's ID.
func copyKey(b *testing.B, database string, n int) error {
	conn, err := pgx.Connect(b.Context(), database)
	if err != nil {
		return err
	}
	_, err = conn.Exec(b.Context(), fmt.Sprintf(`CREATE TEMPORARY TABLE copies AS SELECT kms_key.* FROM kms_key, generate_series(1, %d);
		UPDATE copies SET id = gen_random_uuid();
		INSERT INTO kms_key SELECT * FROM copies;
		ANALYZE kms_key`, n))
	return errors.Join(err, conn.Close(b.Context()))
}
