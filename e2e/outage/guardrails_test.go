//go:build long

package outage

import (
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
)

func TestGuardrailsHoldInGrace(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{grace: longGrace})
	n, ctx := w.nodes[0], t.Context()
	team := kms.NewFromConfig(keywardtest.CreateTeam(t, n.Config(), partnerAccount))

	var key *kms.CreateKeyOutput
	n.Await("a key", func() bool {
		key, _ = team.CreateKey(ctx, nil)
		return key != nil
	})
	encrypt := func() error {
		return errorOf(team.Encrypt(ctx, &kms.EncryptInput{KeyId: key.KeyMetadata.Arn, Plaintext: []byte("text")}))
	}
	n.Await("the key to work", func() bool { return encrypt() == nil })

	own := n.createKey()
	keywardtest.AttachGuardrail(t, n.Config(), partnerAccount, keywardtest.Freeze)
	n.Await("a poll after the change", func() bool {
		err := encrypt()
		return errorOf(n.KMS().ListKeys(ctx, nil)) == nil && n.encrypt(own) == nil &&
			err != nil && strings.Contains(err.Error(), "AccessDenied")
	})

	n.cutOff()
	if err := n.encrypt(own); err != nil {
		t.Errorf("the node has no grace: %v", err)
	}
	if encrypt() == nil {
		t.Error("a frozen team can use its key during the grace")
	}
	n.reconnect()
}
