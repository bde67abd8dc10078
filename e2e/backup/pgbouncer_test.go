//go:build long

package backup

import (
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/storage/postgrestest"
)

// TestPgBouncer moves a key from `keyward up` to `keyward serve`. All commands reach their databases through PgBouncer in session mode.
func TestPgBouncer(t *testing.T) {
	t.Parallel()
	server := postgrestest.Start(t)
	first, second := server.Pooler(t, server.Database(t, ""), "session"), server.Pooler(t, server.Database(t, ""), "session")
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--database", first}})
	sealed := apitest.EncryptText(t, i, apitest.CreateKey(t, i))
	b := backups{t: t, i: i, dir: t.TempDir()}
	b.write("passphrase", "correct horse battery staple")
	i.Shell(b.dir, `keyward admin backup --data "$KEYWARD_DATA" --to original.kwb --passphrase-file passphrase
		keyward admin restore original.kwb --database '`+second+`' --passphrase-file passphrase --seal-key nodes.key`, "")
	i.Stop()
	node := keywardtest.Nodes(t, second, 1, keywardtest.Options{Seal: b.path("nodes.key")})[0]
	apitest.CheckDecrypts(t, node, sealed)
	apitest.CheckDecrypts(t, node, apitest.EncryptText(t, node, apitest.CreateKey(t, node)))
}
