//go:build long

package outage

import (
	"errors"
	"os"
	"os/user"
	"strconv"
	"testing"

	"github.com/jackc/pgx/v5"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
)

// TestCallsOutlastAFullDatabase fills the disk that has the database's table of events. Polls still commit, so the node is not even in grace.
func TestCallsOutlastAFullDatabase(t *testing.T) {
	t.Parallel()
	disk := diskOfPostgres(t)
	w := newWorld(t, setup{grace: longGrace}) // the server ends before its disk
	n := w.nodes[0]
	w.primary.Execute(t, "CREATE TABLESPACE small LOCATION '"+disk+"'")
	conn, err := pgx.Connect(t.Context(), w.database)
	if err == nil {
		_, err = conn.Exec(t.Context(), "ALTER TABLE audit_batch SET TABLESPACE small")
		err = errors.Join(err, conn.Close(t.Context()))
	}
	if err != nil {
		t.Fatal(err)
	}
	c := w.startClients([]string{n.createKey()})
	defer c.stop()
	c.phase.Store("full")
	release := disktest.Fill(t, disk)
	n.Await("events in the journal", func() bool { return n.metric("keyward_outage_journal_bytes") > 20_000 || t.Failed() })
	c.awaitRounds()
	release()
	n.Await("an empty journal", func() bool { return n.metric("keyward_outage_journal_bytes") == 0 })
}

// TestDoctorNamesFullOutageDir asks a node about the outage directory of another one.
func TestDoctorNamesFullOutageDir(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	disktest.Mount(t, dir, 16<<20)
	w := newWorld(t, setup{shared: true})
	asked := w.nodes[0]
	asked.Join(w.database, keywardtest.Options{Args: []string{"--outage-grace", "1m", "--outage-dir", dir}})
	release := disktest.Fill(t, dir)
	keywardtest.WantTexts(t, asked.outputOf("keyward doctor --json"), dir, "This is the --outage-dir", "status 3")
	release()
	asked.Shell(t.TempDir(), "keyward doctor", "")
}

// diskOfPostgres mounts a small file system on which PostgreSQL can keep tables.
func diskOfPostgres(t *testing.T) (dir string) {
	t.Helper()
	dir, err := os.MkdirTemp("", "disk") // PostgreSQL's user cannot reach t.TempDir
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := os.Remove(dir); err != nil {
			t.Error(err)
		}
	})
	disktest.Mount(t, dir, 16<<20)
	account, err := user.Lookup("postgres")
	if err != nil {
		t.Skip(err)
	}
	uid, err := strconv.Atoi(account.Uid)
	if err == nil {
		err = errors.Join(os.Chown(dir, uid, -1), os.Chmod(dir, 0o755))
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}
