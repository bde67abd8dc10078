//go:build long

package access

import (
	"os"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
)

// TestAuditingTools repeats the first calls of four tools as a role with the policies that they document.
func TestAuditingTools(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	key, err := i.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{}, func(o *kms.Options) { o.Region = "eu-west-1" })
	if err != nil {
		t.Fatal(err)
	}
	script, err := os.ReadFile("testdata/auditors.sh")
	if err != nil {
		t.Fatal(err)
	}
	const want = "arn:aws:sts::111122223333:assumed-role/auditor/audit opt-in-not-required shop-test 17 " +
		"eu-west-1 1 CUSTOMER False 0 default 0 0 True All AccessDeniedException"
	out := i.Shell(t.TempDir(), "KEY="+*key.KeyMetadata.KeyId+"\n"+string(script), "")
	if got := strings.Join(strings.Fields(out), " "); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
