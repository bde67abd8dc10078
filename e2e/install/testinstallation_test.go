//go:build long

package install

import "testing"

func TestSetupRejectsATestInstallation(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), "")
	h.sh(writePaper + `echo KEYWARD_OPTIONS=--dev >/etc/default/keyward
		systemctl enable --now keyward
		echo KEYWARD_OPTIONS= >/etc/default/keyward`)

	h.fails(1, unattendedSetup, "test installation", "Nothing was changed")
	h.sh("systemctl stop keyward; mkdir old; mv /var/lib/keyward/* old/\n" + unattendedSetup)
}
