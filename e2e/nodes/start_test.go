//go:build long

package nodes

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/jackc/pgx/v5"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestFirstStartTogether starts five nodes on an empty database at the same time. They must agree on everything that a first start makes.
func TestFirstStartTogether(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	nodes := keywardtest.Nodes(t, url, 5, keywardtest.Options{})
	conn, err := pgx.Connect(t.Context(), url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := conn.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	for what, query := range map[string]string{
		"accounts":            `SELECT count(*) FROM account`,
		"administrators":      `SELECT count(*) FROM iam_entity`,
		"hardware roots":      `SELECT count(*) FROM setting WHERE name = 'cloudhsm/authority'`,
		"runs of a migration": `SELECT max(runs) FROM (SELECT count(*) AS runs FROM goose_db_version GROUP BY version_id) AS all_versions`,
	} {
		var count int
		if err := conn.QueryRow(t.Context(), query).Scan(&count); err != nil || count != 1 {
			t.Errorf("%d %s, %v", count, what, err)
		}
	}
	made, err := nodes[0].KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	for n, node := range nodes {
		box, err := node.KMS().Encrypt(t.Context(), &kms.EncryptInput{KeyId: made.KeyMetadata.KeyId, Plaintext: []byte("x")})
		if err == nil {
			_, err = nodes[(n+1)%len(nodes)].KMS().Decrypt(t.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
		}
		if err != nil {
			t.Errorf("from node %d to the next: %v", n, err)
		}
	}
}

// TestMissingSeal starts nodes without a seal, and types what they print. Only a new database gets a new seal, and no file is overwritten.
func TestMissingSeal(t *testing.T) {
	t.Parallel()
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{})[0]
	node.Shell(t.TempDir(), `
for file in seal.key missing.key; do
	seal=$([ $file = seal.key ] || echo --seal-key $file)
	fails keyward serve --database "$DATABASE" $seal 2> used
	grep -q "^hint: every node needs a copy of the same seal file" used
	fails keyward serve --database '`+postgrestest.Database(t, "")+`' $seal 2> new
	hint=$(sed -n 's/^hint: \((.*)\), then start every node with --seal-key '$file' .*/\1/p' new)
	eval "$hint"
	cp $file first
	fails eval "$hint"
	cmp $file first
done`, "")
}

// readOnly runs a command with read-only file systems. Only /proc, /sys and /dev stay writable, but not /dev/shm.
const readOnly = `#!/bin/sh
exec unshare --mount sh -ec '
	awk "\$2 !~ /^\/(dev|proc|sys)/ || \$2 ~ /^\/dev\/shm/ {print \$2}" /proc/mounts | while read -r at; do mount -o remount,bind,ro "$at"; done
	if touch "$0" 2>/dev/null; then echo "the disk is writable" >&2; exit 1; fi
	exec "$@"' "$0" %s "$@"
`

// TestReadOnlyDisk runs a node that can write no file. Its audit trail is in the database.
func TestReadOnlyDisk(t *testing.T) {
	if os.Getuid() != 0 {
		t.Skip("only root can mount file systems")
	}
	program := filepath.Join(t.TempDir(), "keyward")
	if err := os.WriteFile(program, fmt.Appendf(nil, readOnly, keywardtest.Binary(t)), 0o700); err != nil {
		t.Fatal(err)
	}
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Binary: program})[0]
	client := node.KMS()
	made, err := client.CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err == nil {
		_, err = client.Encrypt(t.Context(), &kms.EncryptInput{KeyId: made.KeyMetadata.KeyId, Plaintext: []byte("x")})
	}
	if err != nil {
		t.Error(err)
	}
	if files, err := os.ReadDir(node.Data); len(files) > 0 || errors.Is(err, os.ErrPermission) {
		t.Errorf("files %v, %v", files, err)
	}
}
