//go:build long

package drill

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

// TestExternalKeyStore repairs each situation of an external key store with the doctor's commands, and with drill stop.
func TestExternalKeyStore(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	p := xkstest.Start(t)
	s := start(t, append(p.Flags(t), "--empty")...)
	fails := func(want string, args ...string) {
		t.Helper()
		if stdout, stderr, status := s.drill(args...); status != 1 || !strings.Contains(stdout+stderr, want) {
			t.Fatalf("keyward drill %v ends with status %d, and does not say %q:\n%s%s", args, status, want, stdout, stderr)
		}
	}
	stops := func(want string) {
		t.Helper()
		if out := s.must("stop"); !strings.Contains(out, want) {
			t.Errorf("drill stop does not say %q:\n%s", want, out)
		}
	}
	// obey runs the commands with which the doctor repairs a finding.
	obey := func(finding string, args string) {
		t.Helper()
		out := s.Shell(t.TempDir(), "keyward doctor --json "+args+" || true", "")
		var r diagnosis.Report
		if err := json.Unmarshal([]byte(out), &r); err != nil || len(r.KeyStores[0].Findings) == 0 || r.KeyStores[0].Findings[0].Id != finding {
			t.Fatalf("the doctor does not find %s: %v\n%s", finding, err, out)
		}
		for _, step := range r.KeyStores[0].Repair {
			s.Shell(t.TempDir(), step.Command, "")
		}
	}

	store, err := s.KMS().CreateCustomKeyStore(t.Context(), xkstest.Store("external"))
	if err != nil {
		t.Fatal(err)
	}
	obey("disconnected", "")
	fails("requires a connected external key store with an enabled key", "start", "external-disconnected")
	if _, err := s.KMS().CreateKey(t.Context(), &kms.CreateKeyInput{
		Origin: types.OriginTypeExternalKeyStore, CustomKeyStoreId: store.CustomKeyStoreId, XksKeyId: aws.String("payroll"),
	}); err != nil {
		t.Fatal(err)
	}
	fails("requires the example key store", "start", "disconnected")

	for _, c := range []struct{ situation, finding, repair string }{
		{"external-disconnected", "disconnected", "keyward key-store connect"},
		{"external-kms-key-disabled", "key-disabled", "aws kms enable-key"},
	} {
		s.must("start", c.situation)
		fails("Not yet: Decrypt fails", "check")
		obey(c.finding, "--key alias/drill/shop")
		s.must("check")
		s.must("start", c.situation)
		stops(c.repair)
	}

	// An operator disconnects the key store, too, and then the proxy fails.
	s.must("start", "external-kms-key-disabled")
	s.Shell(t.TempDir(), "aws kms disconnect-custom-key-store --custom-key-store-id "+*store.CustomKeyStoreId, "")
	refuse := xkstest.Answer(&xks.Error{Name: xks.AuthenticationFailed})
	p.Misbehave(refuse)
	fails("FAILED INVALID_CREDENTIALS", "stop")
	p.Misbehave(nil)
	stops("aws kms enable-key")

	s.must("start", "external-kms-key-disabled")
	p.Misbehave(refuse)
	fails("cannot repair the proxy", "stop")
	p.Misbehave(nil)
	stops("Everything works again.")
	p.Misbehave(refuse)
	fails("the key store is not healthy", "start", "external-disconnected")
}
