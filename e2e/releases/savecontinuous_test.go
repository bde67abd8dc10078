//go:build long

package releases

import (
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	smithy "github.com/aws/smithy-go/middleware"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/sqlite"
)

// saveContinuous fills dir with a full backup, a later continuous backup, and the data directory
// after a crash. Only the continuous backup has a key in the HSMs and a key's newest material.
// The full backup and the data directory have events whose indexing is deferred. The continuous
// backup omits the only cluster backup that has a deleted key.
func saveContinuous(t *testing.T, dir string) {
	const backup = "keyward admin backup --to " + backupsDir + " --passphrase-file passphrase"
	f := filler{t: t, i: keywardtest.Start(t, keywardtest.Options{}), saved: new(results)}
	app := f.createUsed("before the full backup", nil)
	f.deleteBackedUpKey()

	keys := make([]string, 40) // the events of a few keys are indexed immediately
	for n := range keys {
		keys[n] = f.create("one of many", nil)
	}

	f.deferUses("GenerateDataKey", keys, true, func(key string) smithy.Metadata {
		in := &kms.GenerateDataKeyInput{KeyId: &key, KeySpec: "AES_256"}
		return must.Get(f.i.KMS().GenerateDataKey(t.Context(), in)).ResultMetadata
	})
	f.i.Shell(dir, "umask 077; openssl rand -hex 16 >passphrase; mkdir "+backupsDir+"; "+backup, "")

	f.createUsed("key store after the full backup", f.inStore())
	f.rotate(app)
	f.use("rotated after the full backup", "", app)
	f.i.Shell(dir, `coproc { exec `+backup+` --continuous; }
		trap 'kill $!; wait' EXIT
		read -r -t 150 file <&"${COPROC[0]}"`, "")
	requireOmitted(t, dir, f.saved.Restore.Backup)

	f.deferUses("Encrypt", keys, false, func(key string) smithy.Metadata {
		in := &kms.EncryptInput{KeyId: &key, Plaintext: message}
		return must.Get(f.i.KMS().Encrypt(t.Context(), in)).ResultMetadata
	})
	f.i.Kill()
	run(t, "cp", "-a", f.i.Data, filepath.Join(dir, "data"))

	for _, data := range []string{f.i.Data, restoreFrom(t, dir, onlyFile(t, dir, "*.kwb"))} {
		if deferredEvents(t, data) < len(keys) {
			t.Fatalf("the events in %s were indexed too early; try again on an idle host", data)
		}
	}

	write(t, filepath.Join(dir, "results.json"), must.Get(json.MarshalIndent(f.saved, "", " ")))
}

// deleteBackedUpKey deletes a key from the HSMs, and saves the cluster backup that still has it.
func (f *filler) deleteBackedUpKey() {
	folder := filepath.Join(f.i.Data, "ExampleKeyStore")
	cluster, admin := f.cluster(folder)
	f.createHsmUser(cluster, admin, "app")

	// This also makes a cluster backup.
	f.i.Shell(f.t.TempDir(), `umask 077; openssl rand -hex 16 >passphrase
		keyward admin backup --to first.kwb --passphrase-file passphrase`, "")
	backups := must.Get(f.i.CloudHSM().DescribeBackups(f.t.Context(), nil)).Backups
	newest := slices.MaxFunc(backups, func(a, b types.Backup) int {
		return a.CreateTimestamp.Compare(*b.CreateTimestamp)
	})
	f.call("", "ModifyBackupAttributes", members{"BackupId": newest.BackupId, "NeverExpires": true})

	asApp := func(line, want string) command {
		return command{cluster, "crypto-user", "app:password1", line, want, nil}
	}
	asApp("key delete --filter attr.label=kept", done).check(f.t, f.i, "")

	f.saved.Restore = restore{
		Backup:  *newest.BackupId,
		CA:      string(readFile(f.t, folder, "customerCA.crt")),
		command: asApp("key list --verbose", `"label": "kept"`),
	}
}

// requireOmitted fails unless the continuous backup relies on the full one for a cluster backup.
func requireOmitted(t *testing.T, dir, clusterBackup string) {
	t.Helper()
	alone := filepath.Join(t.TempDir(), "alone.kwb")
	run(t, "cp", onlyFile(t, dir, "continuous/*.kwb"), alone)

	out, err := exec.Command(keywardtest.Binary(t), "admin", "restore", alone, "--check", "--json",
		"--passphrase-file", filepath.Join(dir, "passphrase")).Output()
	var report struct{ Borrowed struct{ Missing []string } }
	if json.Unmarshal(out, &report) != nil || !slices.Contains(report.Borrowed.Missing, clusterBackup) {
		t.Fatalf("the continuous backup does not omit %s: %v\n%s", clusterBackup, err, out)
	}
}

// deferUses calls an operation with every key until a whole round of events is deferred.
// It saves the calls with the last key.
func (f *filler) deferUses(
	operation string, keys []string, inFullBackup bool, call func(key string) smithy.Metadata,
) {
	use := deferredUse{
		Key:          keys[len(keys)-1],
		Operation:    operation,
		Since:        time.Now().UTC(),
		InFullBackup: inFullBackup,
	}

	f.i.Await("deferred events", func() bool {
		use.lookUp(f.t, f.i) // a lookup stores the waiting events
		before := deferredEvents(f.t, f.i.Data)

		var last smithy.Metadata
		for _, key := range keys {
			last = call(key)
		}
		request, _ := middleware.GetRequestIDMetadata(last)
		use.Requests = append(use.Requests, request)

		use.lookUp(f.t, f.i)
		return deferredEvents(f.t, f.i.Data) >= before+len(keys)
	})

	f.saved.Deferred = append(f.saved.Deferred, use)
}

// deferredEvents counts the events in a data directory whose indexing is deferred.
func deferredEvents(t *testing.T, data string) (count int) {
	t.Helper()
	const query = `SELECT coalesce(sum(count), 0) FROM trail_segment
		WHERE indexed = 0 AND counted = -1`
	uri := sqlite.URI(filepath.Join(data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")

	must.Do(t, openSQL(t, "sqlite", uri).QueryRowContext(t.Context(), query).Scan(&count))
	return count
}
