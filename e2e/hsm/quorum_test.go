//go:build long

package hsm

import (
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// TestQuorumPage types the admins' part of docs/hsms/quorum-mfa-mtls.md. Afterwards the key store must still connect, for which it changes its own password.
func TestQuorumPage(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{})
	l := exampletest.NewTerminal(t, i, t.TempDir())
	store := l.Describe(exampletest.CreateKey(t, i)).CustomKeyStoreId
	as := func(name, step string) string {
		return `cloudhsm-cli() { keyward cloudhsm-cli "$@"; }
export CLOUDHSM_ROLE=admin NAME=` + name + " CLOUDHSM_PIN=" + name + ":password1\n" +
			keywardtest.Script(keywardtest.Blocks(t, "../../docs/hsms/quorum-mfa-mtls.md", step, "sh")) + "true"
	}
	for _, name := range []string{"ann", "ben"} {
		l.Run("admin cloudhsm-cli user create --role admin --password password1 --username " + name + "\n" + as(name, "register"))
	}
	l.Expect(as("ann", "values"), `"user": 2`, `"quorum": 2`, `"cluster": 2`)
	l.Run(as("ann", "generate"))
	l.Expect(as("ann", "sign"), "cluster: "+l.ClusterID+"\nservice: user\nrequester: ann\n")
	const passwords = "exec <<<$'password1\\npassword1'\n"
	l.Expect(passwords+as("ann", "spend"), "currently 1 approvals, but 2 approvals required")
	l.Run(as("ben", "sign"))
	l.Expect(passwords+as("ben", "spend"), "The token belongs to another user")
	l.Expect(passwords+as("ann", "spend"), `"username": "alice"`)

	_, err := l.KMS().DisconnectCustomKeyStore(t.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: store})
	l.AwaitConnection(types.ConnectionStateTypeDisconnected, err)
	_, err = l.KMS().ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: store})
	l.AwaitConnection(types.ConnectionStateTypeConnected, err)
}
