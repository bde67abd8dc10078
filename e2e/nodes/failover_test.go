//go:build long

package nodes

import (
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestReplacedPrimary promotes the standby of a database while one node still uses the old primary, which does not know that it was
// replaced. That node must soon refuse all calls.
func TestReplacedPrimary(t *testing.T) {
	// Nodes must wait for the standby although this setting says otherwise.
	old := postgrestest.Start(t, "synchronous_commit=local")
	database := old.Database(t, "")
	standby := old.Standby(t)
	proxy := postgrestest.NewProxy(t, database, nil)
	nodes := keywardtest.NodesAt(t, []string{proxy.URL, database}, keywardtest.Options{Args: []string{"--audit", "relaxed"}})
	moved, left := nodes[0], nodes[1]
	made, err := moved.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{})
	if err != nil {
		t.Fatal(err)
	}
	id := made.KeyMetadata.KeyId
	use := permission{use: encrypt(t, moved.Config().Credentials, *id)}
	if _, refusal := use.try(t, left); refusal != nil {
		t.Fatal(refusal)
	}
	standby.Promote(t)
	promoted := time.Now()
	proxy.Redirect(t, standby.Same(t, database))
	last := promoted
	for time.Since(promoted) < 4*bound {
		if began := time.Now(); use.use(left) == nil {
			last = began
		}
	}
	t.Logf("the node served for %v", last.Sub(promoted))
	if last.Sub(promoted) > bound {
		t.Errorf("the node served for %v", last.Sub(promoted))
	}
	moved.Await("the other node to disable the key", func() bool {
		_, err := moved.KMS().DisableKey(t.Context(), &kms.DisableKeyInput{KeyId: id})
		return err == nil
	})
	if use.use(left) == nil {
		t.Error("the node uses a disabled key")
	}
	// Let the node store its events and stop.
	old.Execute(t, "ALTER SYSTEM RESET synchronous_standby_names")
	old.Execute(t, "SELECT pg_reload_conf()")
}
