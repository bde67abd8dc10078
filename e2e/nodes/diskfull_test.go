//go:build long

package nodes

import (
	"errors"
	"net/http"
	"os"
	"os/user"
	"strconv"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/base/durable/disktest"
	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// diskForTables mounts a file system with 64 MiB on which PostgreSQL can keep tables.
func diskForTables(t *testing.T) (dir string) {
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
	disktest.Mount(t, dir, 64<<20)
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

// TestAFullDatabaseDisk fills the disk with the database's tables. Calls must be refused, and the event of each answered call must be there
// afterwards.
func TestAFullDatabaseDisk(t *testing.T) {
	t.Parallel()
	disk := diskForTables(t)
	server, folders := postgrestest.Start(t), t.TempDir() // the server ends before its disk
	server.Execute(t, "CREATE TABLESPACE small LOCATION '"+disk+"'")
	node := keywardtest.Nodes(t, server.Database(t, "TABLESPACE small"), 1, keywardtest.Options{Trails: folders})[0]
	var answered []string
	call := func() error {
		out, err := node.KMS().ListKeys(t.Context(), &kms.ListKeysInput{})
		if err == nil {
			id, _ := middleware.GetRequestIDMetadata(out.ResultMetadata)
			answered = append(answered, id)
		}
		return err
	}
	ready := func() bool {
		answer, err := http.Get(node.Endpoint + "/readyz")
		return err == nil && answer.Body.Close() == nil && answer.StatusCode == http.StatusOK
	}
	for range 2 {
		release := disktest.Fill(t, disk)
		node.Await("a call to be refused", func() bool {
			for range 100 {
				if call() != nil {
					return true
				}
			}
			return false
		})
		node.Await("the node to fail its health check", func() bool { return call() != nil && !ready() })
		release()
		node.Await("the node to be ready without a call", ready)
		node.Await("a call to succeed again", func() bool { return call() == nil })
	}
	if !strings.Contains(node.Log(), "the database server's disk is full") {
		t.Error("the log does not name the cause")
	}
	deliver(t, node)
	events := map[string]int{}
	for _, r := range keywardtest.TrailRecords(t, folders) {
		events[r.RequestID]++
	}
	for _, id := range answered {
		if events[id] != 1 {
			t.Errorf("%d events of the answered call %s", events[id], id)
		}
	}
	t.Logf("%d answered calls", len(answered))
}
