package diagnosis_test

import (
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/diagnosis/diagnosistest"
	"keyward/internal/hsm/hsmproto"
)

// KMS changes the password of kmsuser when it connects, so a move to an older backup needs a new one. The HSMs' clocks do not matter.
func TestPasswordOfABackup(t *testing.T) {
	for _, c := range []struct {
		name      string
		connected time.Duration // after the backup
		want      bool
	}{
		{"connected after the backup", time.Minute, true},
		{"in the same second", -time.Second / 2, true},
		{"perhaps still connecting", -time.Minute, true},
		{"long before", -time.Hour, false},
	} {
		for _, hsmClock := range []time.Duration{-25 * time.Hour, 0, 25 * time.Hour} {
			w := diagnosistest.Healthy(t)
			f := w.Facts()
			s := &f.Stores[0]
			s.Entry.ConnectionState = "DISCONNECTED" // a working store always gets a new password
			s.Network.Value.Subnets = s.Network.Value.Subnets[:2]
			s.Keys.Value = nil
			at := s.Backups.Value[0].CreateTimestamp.Add(c.connected)
			s.Events.Value = []diagnosis.Event{{Name: "ConnectCustomKeyStore", Time: at}}
			s.Log.Value = []diagnosis.LogEntry{{HsmId: "hsm-0", Opcode: hsmproto.AuditChangePswd, Time: at.Add(hsmClock)}}
			all := show(diagnosis.Diagnose(f).KeyStores[0].Repair)
			if !strings.Contains(all, "key-store move") || strings.Contains(all, "--keep-password") == c.want {
				t.Errorf("%s, the HSMs' clock differs by %v:\n%s", c.name, hsmClock, all)
			}
		}
	}
}
