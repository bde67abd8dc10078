//go:build long

package nodes

import (
	"path/filepath"
	"strconv"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

// deliver makes a node deliver the files of the trail.
func deliver(t *testing.T, node *keywardtest.Installation) {
	t.Helper()
	if err := operatorclient.New(node.Config()).Call(t.Context(), "DeliverTrail", &operator.DeliverTrailInput{}, nil); err != nil {
		t.Fatal(err)
	}
}

// TestEachFolderGetsAllFiles lets two nodes deliver the trail to folders of their own, and verifies both with the command. Meanwhile, the
// installation is closed and reopened.
func TestEachFolderGetsAllFiles(t *testing.T) {
	t.Parallel()
	folders := t.TempDir()
	database := postgrestest.Database(t, "")
	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{Trails: folders})
	for range 2 {
		for _, node := range nodes {
			if _, err := node.KMS().ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil {
				t.Fatal(err)
			}
			deliver(t, node)
		}
	}
	closeAndReopen(t, database, nodes)
	deliver(t, nodes[1])
	deliver(t, nodes[0])
	for n := range nodes {
		verify(t, nodes[0], filepath.Join(folders, strconv.Itoa(n)))
	}
}
