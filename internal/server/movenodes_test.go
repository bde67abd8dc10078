//go:build long

package server

import (
	"context"
	"errors"
	"path/filepath"
	"testing"

	"keyward/internal/backup"
	"keyward/internal/installation"
	"keyward/internal/storage/postgrestest"
)

// TestNodesBecomeUp restores a backup of `keyward serve` into a directory. `keyward up` has an access key there, and keeps the account and the
// Region.
func TestNodesBecomeUp(t *testing.T) {
	nodes := nodeConfig(t, postgrestest.Database(t, ""))
	nodes.Account, nodes.Region = "444455556666", "eu-west-1"
	n, err := openNode(t.Context(), nodes)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.close(); err != nil {
		t.Fatal(err)
	}
	key, err := installation.RecoverNodes(t.Context(), dataOf(nodes), installation.RecoveryRequest{})
	if err != nil {
		t.Fatal(err)
	}
	request := backup.Request{
		Config: dataOf(nodes), To: filepath.Join(t.TempDir(), "nodes.kwb"), AccessKeyID: "another installation's",
		Call: func(context.Context, string, any, any) error { return nil },
	}
	if _, err := backup.Write(t.Context(), request); !errors.Is(err, backup.ErrOtherDatabase) {
		t.Errorf("a backup that calls nodes with another database: %v", err)
	}
	request.AccessKeyID = key.AccessKeyID
	if _, err := backup.Write(t.Context(), request); err != nil {
		t.Fatal(err)
	}

	up := testConfig(t)
	up.Data, up.SealKey = filepath.Join(t.TempDir(), "up"), nodes.SealKey
	if _, err := backup.Restore(t.Context(), backup.Restoration{File: request.To, Data: up.Data, SealConfig: up.SealConfig, Progress: up.Progress}); err != nil {
		t.Fatal(err)
	}
	i, err := start(t, up)
	if err != nil {
		t.Fatal(err)
	}
	if i.accessKeyID == "" || i.data.Home.Account != nodes.Account || i.data.Home.Region != nodes.Region {
		t.Errorf("the access key %q, and the home %v", i.accessKeyID, i.data.Home)
	}
	if err := i.close(); err != nil {
		t.Error(err)
	}
}
