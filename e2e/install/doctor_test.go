//go:build long

package install

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
)

// TestDoctorExaminesTheService checks what only the service's host shows, and runs the printed
// repairs in their order.
func TestDoctorExaminesTheService(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), "")
	h.sh(writePaper + "echo KEYWARD_OPTIONS=--empty >/etc/default/keyward; systemctl enable --now keyward")

	h.fails(3, `install -d /etc/keyward
		head -c 32 /dev/urandom | install -m 0400 -o keyward /dev/stdin /etc/keyward/other.key
		echo 'KEYWARD_SEAL_OPTIONS="--seal-key /etc/keyward/other.key"' >/etc/keyward/seal-options
		keyward doctor`, "! start", "Do not restart keyward")
	h.sh("rm /etc/keyward/seal-options; keyward doctor", "✓ start")

	h.wantRisks("", "TLS", "alerts", "recovery", "timer", "nightly", "seal", "events", "access")
	h.followRepairs()
	h.wantRisks("", "alerts")

	h.wantRisks("systemctl stop keyward-backup.timer", "timer", "alerts")
	h.followRepairs()

	h.wantRisks("chmod 0500 /var/backups/keyward; fails systemctl start keyward-backup", "timer", "alerts")
	h.fails(3, "keyward doctor --json", `"timer"`, "systemctl start keyward-backup")
	h.sh("chmod 0700 /var/backups/keyward")
	h.followRepairs()
	h.sh("keyward doctor")

	h.wantRisks("umount /var/backups/keyward", "storage", "alerts")
}

// followRepairs runs the commands of doctor --production. Flags answer the questions of setup.
func (h host) followRepairs() {
	h.t.Helper()
	var report diagnosis.Report
	printed := h.fails(3, "keyward doctor --production --json 2>/dev/null")
	must.Do(h.t, json.Unmarshal([]byte(printed), &report))

	var done []string
	for _, check := range report.Installation {
		for _, step := range check.Repair {
			if step.Command != "" && !slices.Contains(done, step.Command) {
				h.sh(strings.Replace(step.Command, "keyward setup", "keyward setup --yes --passphrase-file paper", 1))
				done = append(done, step.Command)
			}
		}
	}
}
