//go:build long

package backup

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// TestClosedHSMs moves an installation while a program generates keys in its HSMs. Each acknowledged key must move. The HSMs refuse keys
// until the installation is reopened, even after their restart and replacement.
func TestClosedHSMs(t *testing.T) {
	t.Parallel()
	i, dir := keywardtest.Start(t, keywardtest.Options{}), t.TempDir()
	const program = `export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=web:password1
generate() { keyward cloudhsm-cli key generate-symmetric aes --key-length-bytes 32 --label "$@"; }
`
	const refusal = "because the installation is closed"
	cluster := exampletest.Cluster(t, i)
	said := i.Shell(dir, `keyward cloudhsm-cli configure-cli -a `+*cluster.Hsms[0].EniIp+` --hsm-ca-cert "$KEYWARD_DATA/ExampleKeyStore/customerCA.crt"
CLOUDHSM_ROLE=admin CLOUDHSM_PIN="admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")" \
  keyward cloudhsm-cli user create --username web --role crypto-user --password password1
(umask 077; echo 'correct horse battery staple' >passphrase)
`+program+`generate first; echo first >acknowledged
(n=0; until [ -e closed ]; do n=$((n+1)); if generate key$n >/dev/null; then echo key$n >>acknowledged; fi; done) &
keyward admin backup --to move.kwb --passphrase-file passphrase --close || true
touch closed; wait
keyward admin restore move.kwb --data new --passphrase-file passphrase
generate temporary --session
generate late || true`, "")
	if !strings.Contains(said, refusal) {
		t.Fatalf("a key after the backup: %s", said)
	}

	// One HSM restarts. The other one hangs, and is replaced.
	old := i.HSMs()
	if err := errors.Join(syscall.Kill(old[0].PID, syscall.SIGKILL), syscall.Kill(old[1].PID, syscall.SIGSTOP)); err != nil {
		t.Fatal(err)
	}
	i.Await("new processes", func() bool { now := i.HSMs(); return !slices.Contains(now, old[0]) && !slices.Contains(now, old[1]) })
	for _, h := range cluster.Hsms {
		i.Await("a refusal by "+*h.HsmId, func() bool {
			said := i.Shell(dir, program+`generate late --disable-key-availability-check -a `+*h.EniIp+`:2223 || true`, "")
			if strings.Contains(said, `"error_code": 0`) {
				t.Fatalf("%s accepts a key", *h.HsmId)
			}
			return strings.Contains(said, refusal)
		})
	}
	i.Shell(dir, `keyward admin reopen --data "$KEYWARD_DATA"`, "")
	i.Await("both HSMs", func() bool { return exampletest.ActiveHSMs(exampletest.Cluster(t, i)) == 2 })
	i.Shell(dir, program+"generate reopened", "")
	i.Stop()

	moved := keywardtest.Start(t, keywardtest.Options{Data: filepath.Join(dir, "new")})
	moved.Await("the HSMs", func() bool { return exampletest.ActiveHSMs(exampletest.Cluster(t, moved)) == 2 })
	missing := moved.Shell(dir, program+`keyward cloudhsm-cli key list --max-items 16666 >keys
for label in $(cat acknowledged); do grep -q "\"$label\"" keys || echo $label; done`, "")
	if missing != "" {
		t.Errorf("these keys have not moved: %s", missing)
	}
}
