//go:build long

package nodes

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"
	"github.com/jackc/pgx/v5"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
)

// closeAndReopen closes two nodes while a call to the second waits for the database. Afterwards no node serves calls until the installation is
// reopened.
func closeAndReopen(t *testing.T, database string, nodes []*keywardtest.Installation) {
	t.Helper()
	conn, err := pgx.Connect(t.Context(), database)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := conn.Close(context.Background()); err != nil {
			t.Error(err)
		}
	}()
	count := func(rows string) (n int) {
		if err := conn.QueryRow(t.Context(), "SELECT count(*) FROM "+rows).Scan(&n); err != nil {
			t.Fatal(err)
		}
		return n
	}

	called, closed := make(chan error, 1), make(chan error, 1)
	release := lockKey(t, conn, nodes[1], called)
	nodes[1].Await("the call to wait", func() bool {
		// In a transaction, pg_stat_activity lacks the connections that were opened after its first use.
		return count("pg_locks WHERE pg_backend_pid() = ANY (pg_blocking_pids(pid))") > 0
	})
	go func() {
		closed <- operatorclient.New(nodes[0].Config()).Call(t.Context(), "BeginBackup", &operator.BeginBackupInput{Close: aws.Bool(true)}, nil)
	}()
	nodes[0].Await("the first node to close", func() bool { return count("node WHERE closed <> ''") == 1 })
	select {
	case err := <-closed:
		t.Fatalf("the installation was closed while a call was in progress, %v", err)
	default:
	}
	release()
	if err := errors.Join(<-called, <-closed); err != nil {
		t.Fatal(err)
	}
	if n := count("audit_batch"); n > 0 {
		t.Errorf("%d batches of events are not in the trail", n)
	}

	for n, node := range nodes {
		_, err := node.KMS().ListKeys(t.Context(), &kms.ListKeysInput{})
		if why, ok := errors.AsType[smithy.APIError](err); !ok || why.ErrorCode() != "ServiceUnavailable" {
			t.Errorf("a call to the closed node %d: %v", n, err)
		}
	}
	said := nodes[0].Shell(t.TempDir(), `fails keyward serve --database "$DATABASE" --seal-key "$SEAL_KEY" --listen 127.0.0.1:0 2>&1`, "")
	if !strings.Contains(said, "keyward admin reopen --database") {
		t.Errorf("a start of another node: %s", said)
	}
	nodes[0].Shell(t.TempDir(), `keyward admin reopen --database "$DATABASE" --seal-key "$SEAL_KEY"`, "")
	for _, node := range nodes {
		node.Await("a node to serve calls again", func() bool {
			_, err := node.KMS().ListKeys(t.Context(), &kms.ListKeysInput{})
			return err == nil
		})
	}
}

// lockKey begins a call that changes a key, and cannot end before release is called. Its error is sent to called.
func lockKey(t *testing.T, conn *pgx.Conn, node *keywardtest.Installation, called chan<- error) (release func()) {
	t.Helper()
	made, err := node.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	id := made.KeyMetadata.KeyId
	tx, err := conn.Begin(t.Context())
	if err == nil {
		_, err = tx.Exec(t.Context(), "SELECT FROM kms_key WHERE id = $1 FOR UPDATE", *id)
	}
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		_, err := node.KMS().UpdateKeyDescription(t.Context(), &kms.UpdateKeyDescriptionInput{KeyId: id, Description: aws.String("the last change")})
		called <- err
	}()
	return func() {
		if err := tx.Rollback(t.Context()); err != nil {
			t.Error(err)
		}
	}
}
