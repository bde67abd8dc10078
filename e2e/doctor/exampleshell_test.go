//go:build long

package doctor

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/provision"
)

// exampleShell runs a script in which STORE and CLUSTER identify the example key store, and
// hsm_cli runs CloudHSM CLI on its cluster.
func exampleShell(t testing.TB, i *keywardtest.Installation, dir, script string) string {
	t.Helper()

	store := exampletest.StoreNamed(t, i, provision.ExampleName)
	prelude := fmt.Sprintf(`STORE=%s CLUSTER=%s; hsm_cli() { keyward cloudhsm-cli --cluster-id $CLUSTER "$@"; }`,
		aws.ToString(store.CustomKeyStoreId), aws.ToString(store.CloudHsmClusterId))
	return strings.TrimSpace(i.Shell(dir, prelude+"\n"+script, ""))
}
