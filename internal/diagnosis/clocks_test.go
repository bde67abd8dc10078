package diagnosis_test

import (
	"slices"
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
			w.DeleteMaterial()
			f := w.Facts()
			s := &f.Stores[0]
			at := s.Backups.Value[0].CreateTimestamp.Add(c.connected)
			s.Events.Value = []diagnosis.Event{{Name: "ConnectCustomKeyStore", Time: at}}
			s.Log.Value = []diagnosis.LogEntry{{HsmId: "hsm-0", Opcode: hsmproto.AuditChangePswd, Time: at.Add(hsmClock)}}
			all := show(diagnosis.Diagnose(f).KeyStores[0].Repair)
			if !strings.Contains(all, "--cloud-hsm-cluster-id") || strings.Contains(all, "change-password") != c.want {
				t.Errorf("%s, the HSMs' clock differs by %v:\n%s", c.name, hsmClock, all)
			}
		}
	}
}

// A login on one HSM does not hide failures on another, whichever clock is ahead.
func TestFailedLoginsOfEachHsm(t *testing.T) {
	failed := func(hsm string) diagnosis.LogEntry {
		return diagnosis.LogEntry{HsmId: hsm, Opcode: hsmproto.AuditLogin, Failed: 3}
	}
	a, b, login := failed("hsm-0"), failed("hsm-1"), diagnosis.LogEntry{HsmId: "hsm-1", Opcode: hsmproto.AuditLogin}
	for _, log := range [][]diagnosis.LogEntry{{a, b, login}, {b, login, a}} {
		f := diagnosistest.Healthy(t).Facts()
		f.Stores[0].Log.Value = log
		if got := ids(diagnosis.Diagnose(f).KeyStores[0]); !slices.Equal(got, []string{"near-lock-out"}) {
			t.Errorf("%+v: %v", log, got)
		}
	}
}
