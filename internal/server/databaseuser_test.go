//go:build long

package server

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/storage/postgrestest"
)

// nodeConfig returns the configuration of a node whose seal key exists.
func nodeConfig(t *testing.T, database string) NodeConfig {
	t.Helper()
	c := NodeConfig{Common: testCommon(t.Output()), Database: database}
	c.SealKey = filepath.Join(t.TempDir(), "seal.key")
	if err := os.WriteFile(c.SealKey, make([]byte, 32), 0o600); err != nil {
		t.Fatal(err)
	}
	return c
}

// dataOf names the installation of a node.
func dataOf(c NodeConfig) installation.Config {
	return installation.Config{Database: c.Database, SealConfig: c.SealConfig, Log: c.Log, Progress: c.Progress}
}

// TestDatabaseHasOneUser starts `keyward serve` on a database of `keyward up`, and the other way round. Neither must change anything.
func TestDatabaseHasOneUser(t *testing.T) {
	serve := func(c NodeConfig) error {
		n, err := openNode(t.Context(), c)
		if err != nil {
			return err
		}
		return n.close()
	}
	up := testConfig(t)
	up.Database = postgrestest.Database(t, "")
	unsealed := nodeConfig(t, up.Database)
	unsealed.SealKey = t.TempDir()
	if err := serve(unsealed); err == nil {
		t.Error("keyward serve starts with a folder as seal")
	}
	wantStart(t, "keyward up", up, nil) // the failed start has not claimed the database
	if err := serve(nodeConfig(t, up.Database)); !errors.Is(err, installation.ErrUsedByUp) {
		t.Errorf("keyward serve on its database: %v", err)
	}
	wantStart(t, "keyward up again", up, nil)

	node := nodeConfig(t, postgrestest.Database(t, ""))
	if _, err := installation.RecoverNodes(t.Context(), dataOf(node), installation.RecoveryRequest{}); !errors.Is(err, installation.ErrNeverServed) {
		t.Errorf("an access key before the first start: %v", err)
	}
	if err := serve(node); err != nil {
		t.Fatal(err)
	}
	other := testConfig(t)
	other.Database = node.Database
	wantStart(t, "keyward up on a database of keyward serve", other, installation.ErrUsedByServe)
	if err := serve(node); err != nil {
		t.Errorf("keyward serve again: %v", err)
	}
	key, err := installation.RecoverNodes(t.Context(), dataOf(node), installation.RecoveryRequest{})
	if err != nil || key.AccessKeyID == "" || key.Region != installation.DefaultRegion {
		t.Errorf("an access key: %q in %q, %v", key.AccessKeyID, key.Region, err)
	}
	node.Region = "eu-west-1"
	if err := serve(node); err != nil {
		t.Errorf("another Region: %v", err)
	}
}
