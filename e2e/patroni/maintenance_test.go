//go:build long

package patroni

import (
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// maintainStandby takes the standby offline twice: within the slot's WAL limit, and beyond it.
func (s *sites) maintainStandby(standby, primary *machine) {
	goOffline := func() {
		s.follow(primary, "suspend")
		standby.run("systemctl stop postgresql@15-main")
		primary.run(`for n in 1 2 3; do sudo -iu postgres psql -c 'SELECT pg_switch_wal()' -c CHECKPOINT; done`)
		standby.run("systemctl start postgresql@15-main")
	}
	checkCommits := func() { must.Value(s.newKey(s.t.Context(), primary, &kms.CreateKeyInput{}))(s.t) }

	goOffline()
	s.follow(primary, "synchronous")
	checkCommits()

	keywardtest.WantTexts(s.t, primary.run(`sudo -iu postgres psql -c 'SHOW max_slot_wal_keep_size'`), "10GB")
	primary.run(`sudo -iu postgres psql -c "ALTER SYSTEM SET max_slot_wal_keep_size = '16MB'"`)
	goOffline()

	keywardtest.WantTexts(s.t, primary.run(siteCommands(s.t, "slot-status")), "lost")
	for _, step := range []string{"synchronous", "stop"} {
		script := "step() {\n" + siteCommands(s.t, step) + "}\nfails step"
		keywardtest.WantTexts(s.t, primary.run(script), "the standby has not caught up")
		checkCommits()
	}

	standby.run("systemctl stop postgresql@15-main")
	s.createStandby(standby, primary)
	checkCommits()
}
