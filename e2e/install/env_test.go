//go:build long

package install

import "testing"

// awsAsNobody stands in for a user who has root's permissions only through sudo. The AWS CLI may be
// installed only for root, so it is replaced by a command that reads the same variables.
const awsAsNobody = `cd /srv; umask 022
sudo() { "$@"; }
aws() { HOME=/srv setpriv --reuid=65534 --regid=65534 --clear-groups keyward wait hsms; }
`

func TestLoadingCredentials(t *testing.T) {
	h := newQuickHost(t, newNetwork(t), "")
	for _, options := range []string{"--empty", "--empty --tls-self-signed"} {
		h.sh("systemctl stop keyward; echo KEYWARD_OPTIONS=" + options + " >/etc/default/keyward")
		h.sh(awsAsNobody + typed(t, "start-package"))
	}

	// The printed commands must not run what the service appends to its files.
	for command, account := range map[string]string{
		"recover --exports": "111122223333",
		"create-account --exports --account 444455556666": "444455556666",
	} {
		h.sh(`load=$(keyward admin `+command+`)
			echo 'exit 9' | runuser -u keyward -- tee --append /var/lib/keyward/env*
			eval "$load"; aws sts get-caller-identity`, "::"+account+":")
	}
}
