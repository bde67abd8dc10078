//go:build long

package nodes

import (
	"database/sql"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// TestGuardSeesUsesOfAKilledNode uses an old key at a node that dies at once. A guard of keys in use must hold at the other node.
func TestGuardSeesUsesOfAKilledNode(t *testing.T) {
	t.Parallel()
	database := postgrestest.Database(t, "")
	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{})
	guarded := &kms.CreateKeyInput{Policy: new(`{"Statement":[{"Effect":"Allow","Principal":"*","Action":"kms:*","Resource":"*"},
		{"Effect":"Deny","Principal":"*","Action":"kms:DisableKey","Resource":"*",
		"Condition":{"NumericLessThan":{"kms:TrailingDaysWithoutKeyUsage":30}}}]}`)}
	busy := must.Value(nodes[0].KMS().CreateKey(t.Context(), guarded))(t).KeyMetadata.KeyId
	idle := must.Value(nodes[0].KMS().CreateKey(t.Context(), guarded))(t).KeyMetadata.KeyId
	nodes[1].Kill() // so that it has not cached the keys
	db := must.Value(sql.Open("pgx", database))(t)
	must.Value(db.Exec(`UPDATE kms_key SET created_ms = created_ms - 31 * 86400000::bigint`))(t)
	must.Do(t, db.Close())
	nodes[0].AcceptRecords()
	nodes[1].Up()

	apitest.EncryptText(t, nodes[0], busy)
	nodes[0].Kill()
	if _, err := nodes[1].KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: busy}); apitest.ErrorCode(t, err) != "AccessDeniedException" {
		t.Errorf("disabling a key in use: %v", err)
	}
	must.Value(nodes[1].KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: idle}))(t)
}
