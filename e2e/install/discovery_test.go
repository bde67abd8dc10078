//go:build long

package install

import (
	"strings"
	"testing"

	"keyward/internal/keywardtest"
)

// runEverydayCommands runs each command in a new root shell, with files in /root.
func (h host) runEverydayCommands(unit string) {
	h.t.Helper()
	for _, command := range []string{
		"doctor", "console", "clock", "admin ready", "admin list-accounts", "admin cluster-copies", "admin sign-in list",
		"admin create-account --account 222233334444", "admin records check", "admin rotate-root-key",
		"admin seal add --new-seal-passphrase-file paper", "admin seal add --new-seal-key spare.key",
		"admin seal list --seal-key spare.key", "admin seal list --json", "admin reopen",
		"admin trail deliver", "admin trail keys >keys.json", "admin trail verify --keys keys.json",
		"admin trail follow --once --position position", "admin backup --passphrase-file paper",
		"admin backup --to here.kwb --check --passphrase-file paper",
	} {
		shell := newShell
		if strings.HasPrefix(command, "admin seal add") { // otherwise it asks for confirmation
			shell += "KEYWARD_SERVICE=" + unit + " "
		}

		out, err := h.command(shell + "keyward " + command).CombinedOutput()
		if err != nil || strings.Count(string(out), "Using "+unit) != 1 {
			h.t.Errorf("keyward %s: %v\n%s", command, err, out)
		}
	}

	h.sh(`keyward doctor --all
		keyward doctor --account 222233334444 --fix
		keyward admin open-session --account 222233334444 >session`)
	if unit == "keyward.service" { // the node's host name is not in DNS
		h.sh("source session; keyward doctor --json", `"account": "222233334444"`)
	}

	h.sh("keyward admin restore --check here.kwb --passphrase-file paper", "all verified")
	h.sh(`keyward admin trail follow --once --start oldest >events
		grep '"eventName":"RotateRootKey"' events | grep '"userName":"host:'
		grep '"command":"keyward admin seal add"' events | grep '"hostUser"'
		grep '"recipientAccountId":"222233334444"' events | grep '"userName":"operator:host:'`)
}

func TestCommandsFindTheService(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	h := newQuickHost(t, newNetwork(t), "")
	h.sh(writePaper + oldGuideSeal + "systemctl enable --now keyward")

	h.fails(1, "keyward admin transfer-admin alice --to alice.env", "requires confirmation")
	handOver := h.onTerminal("keyward admin transfer-admin alice --to alice.env")
	handOver.answer("[y/N]", "yes")
	keywardtest.WantTexts(t, handOver.finish(), "is inactive")
	h.fails(1, "grep ACCESS_KEY /var/lib/keyward/env")

	h.runEverydayCommands("keyward.service")
	h.sh("keyward doctor --data /var/lib/keyward; source /var/lib/keyward/env; keyward admin list-accounts")
	h.sh(asAlice + "keyward admin create-key-store Second --to second")
	h.sh("keyward key-store reset-password Second --force --yes --password-file second/admin-password")
	h.fails(1, "keyward key-store exec Second --yes -- key list", "requires confirmation")
	h.sh(`install -d -o keyward -g adm /var/log/keyward
		keyward admin trail follow --once --output /var/log/keyward/events.json
		stat -c %U:%G /var/log/keyward/events.json`, "keyward:adm")
	h.fails(1, "cd /; runuser -u nobody -- keyward admin list-accounts", "hint: sudo keyward admin list-accounts")
	for _, command := range []string{"list-accounts", "rotate-root-key", "backup"} {
		h.fails(1, asAlice+"AWS_ACCESS_KEY_ID=AKIAAAAAAAAAAAAAAAAA keyward admin "+command, "UnrecognizedClient")
	}

	h.fails(1, "keyward admin trail repair", "hint: systemctl stop keyward")
	h.fails(1, "systemctl stop keyward; keyward admin list-accounts", "hint: systemctl start keyward")
	h.sh(`coproc { exec keyward up --data /var/lib/keyward --seal-key /etc/keyward/seal.key; }
		read -r ready <&"${COPROC[0]}"; kill $!; wait; keyward admin recover`)
	if left := h.sh("find /var/lib/keyward ! -user keyward; find /run /var/tmp -name 'keyward-shared-*'"); left != "" {
		t.Errorf("root has left files behind:\n%s", left)
	}

	h.sh(createDatabase + wildcardCertificate + `
		printf '%s\n' "KEYWARD_DATABASE=$KEYWARD_DATABASE" 'KEYWARD_OPTIONS="--trail /var/lib/keyward/node-trail"' |
			install -m 0600 /dev/stdin /etc/keyward/node
		touch /etc/keyward/node-backup; systemctl enable --now keyward-node`)
	h.fails(1, "keyward admin seal list", "KEYWARD_SERVICE=keyward-node")
	h.sh("systemctl disable keyward; rm here.kwb position*")
	h.runEverydayCommands("keyward-node.service")

	h.fails(1, `printf '[Service]\nExecStart=\nExecStart=/bin/true\n' |
		install -D -m 0644 /dev/stdin /etc/systemd/system/keyward-node.service.d/custom.conf
		systemctl daemon-reload; keyward admin seal list`, "custom.conf replaces ExecStart")
}
