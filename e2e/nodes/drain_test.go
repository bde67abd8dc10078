//go:build long

package nodes

import (
	"net/http"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestDraining ends a node. It still serves requests while load balancers notice that it is not ready.
func TestDraining(t *testing.T) {
	node := keywardtest.Nodes(t, postgrestest.Database(t, ""), 1, keywardtest.Options{Args: []string{"--drain", "3s"}})[0]
	ready := func() int {
		answer, err := http.Get(node.Endpoint + "/readyz")
		if err != nil {
			t.Fatal(err)
		}
		_ = answer.Body.Close() // only the status matters
		return answer.StatusCode
	}
	if status := ready(); status != http.StatusOK {
		t.Errorf("before: status %d", status)
	}
	node.Terminate()
	node.Await("the node to be drained", func() bool { return ready() == http.StatusServiceUnavailable })
	if _, err := node.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{}); err != nil {
		t.Errorf("a request while the node is drained: %v", err)
	}
	node.Wait()
}
