//go:build long

package doctor

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
)

// endings returns the kinds and states of `doctor --expirations`, such as "way-back at risk".
func endings(t *testing.T, i *keywardtest.Installation, variables ...string) (all []string) {
	t.Helper()
	out, _ := run(t, i, variables, "doctor", "--expirations", "--json")
	var report diagnosis.Report
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, e := range report.Endings {
		all = append(all, e.Kind+" "+e.State)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// TestEndings schedules a deletion, enforces mTLS, and lets the backup from before that grow old.
func TestEndings(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--dev"}})
	metrics := func() string { return i.Shell("", `curl -fsS "$AWS_ENDPOINT_URL/metrics"`, "") }
	if got := endings(t, i); !slices.Equal(got, []string{"cluster-certificate well", "hsm-certificate well"}) || strings.Contains(metrics(), `state="due"}`) {
		t.Errorf("a new installation has the endings %q, or one is due", got)
	}

	key := strings.TrimSpace(i.Shell("", `key=$(aws kms create-key --query KeyMetadata.KeyId --output text)
aws kms schedule-key-deletion --key-id $key > /dev/null; echo $key`, ""))
	if out, status := run(t, i, nil, "doctor"); status != 0 || strings.Count(keywardtest.Unwrap(out), "deletion waiting period") != 1 || !strings.Contains(out, key) {
		t.Errorf("with a scheduled deletion, status %d:\n%s", status, out)
	}
	keywardtest.WantTexts(t, metrics(), `keyward_ending_remaining_seconds{account="111122223333",kind="key-deletion",state="due"} 2.59`)
	_, blind := user(t, i, "blind", fmt.Sprintf(everythingBut, "kms:DescribeKey"))
	if out, _ := run(t, i, blind, "doctor", "--expirations"); strings.Contains(out, key) {
		t.Errorf("a user sees a key without permission:\n%s", out)
	}
	tenant := i.Shell("", `account=$(keyward admin create-account --account 444455556666)
		eval "$account"; keyward doctor --expirations`, "")
	if strings.Contains(tenant, "expirations") {
		t.Errorf("another account sees:\n%s", tenant)
	}

	used := i.Shell("", `key=$(aws kms create-key --query KeyMetadata.KeyId --output text)
aws kms create-alias --alias-name alias/billing --target-key-id $key
aws kms encrypt --key-id $key --plaintext aGk= > /dev/null
aws kms schedule-key-deletion --key-id $key > /dev/null; printf %s $key`, "")
	i.Await("a warning about the recently used key", func() bool {
		out, status := run(t, i, nil, "doctor")
		warning := "! deletion warning: KMS key " + strings.TrimSpace(used) + " (alias/billing)"
		return status == 0 && strings.Contains(strings.Join(strings.Fields(out), " "), warning)
	})
	_, noAliases := user(t, i, "noaliases", fmt.Sprintf(everythingBut, "kms:ListAliases"))
	if out, _ := run(t, i, noAliases, "doctor"); strings.Contains(out, "alias/billing") {
		t.Errorf("a user sees an alias without permission:\n%s", out)
	}

	var backup string
	i.Await("a backup", func() bool {
		backup = i.Shell("", `aws cloudhsmv2 describe-backups --filters states=READY --query 'Backups[].BackupId' --output text`, "")
		return strings.Contains(backup, "backup-")
	})
	dir := anchorOfAge(t, i, 0)
	if out, _ := run(t, i, nil, "doctor"); strings.Contains(keywardtest.Unwrap(out), "The mTLS trust anchor") {
		t.Errorf("the doctor warns about a new trust anchor:\n%s", out)
	}
	enforce(i, dir)
	i.Shell(dir, `openssl x509 -req -in client.csr -CA ca30.crt -CAkey ca30.key -days -1 -out ended.crt
keyward cloudhsm-cli configure-cli --client-cert-hsm-tls-file client30.crt --client-key-hsm-tls-file client.key; keyward clock advance 85d`, "")
	if got := endings(t, i); !slices.Contains(got, "way-back at risk") || !slices.Contains(got, "client-certificate well") || !slices.Contains(got, "mtls-anchor well") {
		t.Errorf("85 days after the enforcement: %q", got)
	}
	keywardtest.WantTexts(t, metrics(), `,kind="way-back",state="due"}`, `,kind="mtls-anchor",state="later"}`)
	i.Shell("", `for id in `+strings.Join(strings.Fields(backup), " ")+`; do aws cloudhsmv2 modify-backup-attributes --never-expires --backup-id $id; done`, "")
	i.Shell(dir, "cat ended.crt > client30.crt", "")
	if got := endings(t, i); slices.Contains(got, "way-back at risk") || !slices.Contains(got, "client-certificate at risk") {
		t.Errorf("with a kept backup and an expired client certificate: %q", got)
	}
	keywardtest.WantTexts(t, i.Shell("", "keyward pkcs11 check || true", ""), "client30.crt expired on")
	keywardtest.WantTexts(t, i.Shell("", "fails keyward pkcs11 check --fail-on-expiry", ""), "✗ mTLS")
}
