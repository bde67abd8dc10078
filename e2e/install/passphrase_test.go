//go:build long

package install

import (
	"bytes"
	"io"
	"os"
	"strings"
	"testing"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

const (
	writeNewPaper  = "(umask 077; openssl rand -hex 16 >new-paper)\n"
	scriptedChange = "keyward setup --change-passphrase --yes --passphrase-file new-paper"
	newestBackup   = `"$(ls -t /var/backups/keyward/*.kwb | head -1)"`
	emptySetup     = "echo 'empty: true' >>settings.yaml; " + scriptedSetup + " --config settings.yaml"
)

func passphraseGuide(t *testing.T, name string) string {
	t.Helper()
	return keywardtest.Script(keywardtest.Blocks(t, "../../docs/operations/seals.md", name, "sh"))
}

// wantNewPassphrase requires that new-paper unlocks the installation and its newest backup, and that
// paper does not.
func (h host) wantNewPassphrase() {
	h.t.Helper()
	for _, command := range []string{
		"keyward admin seal list --seal-passphrase-file ",
		"keyward admin restore --check " + newestBackup + " --passphrase-file ",
	} {
		h.sh(command + "new-paper")
		h.fails(1, command+"paper")
	}
}

// stolenKeyDecrypts reports whether the root key in stolen.kwb decrypts the newest backup.
func (h host) stolenKeyDecrypts() bool {
	h.sh("cp " + newestBackup + " newest.kwb")
	read := func(name string) io.Reader {
		return bytes.NewReader(must.Get(os.ReadFile(h.files + "/root/" + name)))
	}

	paper := must.Get(rootkey.ChooseSealer("", h.files+"/root/paper"))
	stolen, _, err := backupfile.Open(read("stolen.kwb"), paper)
	must.Do(h.t, err)

	content, err := backupfile.OpenWithKey(read("newest.kwb"), stolen.Key())
	if err == nil {
		_, err = io.ReadAll(content)
	}
	return err == nil
}

// TestChangePassphrase types the procedure for a stolen backup on a terminal, and then loses the host's
// data and secrets.
func TestChangePassphrase(t *testing.T) {
	h := newHost(t, newNetwork(t), "")
	h.sh(writePaper + scriptedSetup + "; cp " + newestBackup + " stolen.kwb")
	h.sh(asAlice + encryptBoth)

	change := h.onTerminal(passphraseGuide(t, "change"))
	t.Log(change.answer("Continue?", "yes"))
	paper := change.writeDownPassphrase()
	change.answer("from your paper", paper)
	out := change.finish()
	t.Log(out)
	if strings.Contains(out+h.sh("journalctl"), paper) {
		t.Error("the passphrase was printed or logged")
	}

	h.sh("umask 077; echo " + paper + " >new-paper")
	h.wantNewPassphrase()
	if !h.stolenKeyDecrypts() {
		t.Error("the stolen root key should work until the rotation")
	}

	h.fails(1, scriptedSetup)
	h.sh("keyward setup --yes\n" + passphraseGuide(t, "rotate"))
	h.wantNewPassphrase()
	if h.stolenKeyDecrypts() {
		t.Error("the stolen root key decrypts a backup made after the rotation")
	}
	h.wantRisks(readers)

	h.sh("systemctl stop keyward keyward-events")
	h.sh("rm -r /var/lib/keyward /etc/keyward/{seal.key,backup-passphrase}")
	h.sh("keyward setup --yes --passphrase-file new-paper --restore " + newestBackup)
	h.sh(asAlice+decryptBoth, "secretsecret")
	h.wantNewPassphrase()
}

func TestChangePassphraseFailures(t *testing.T) {
	const restore = scriptedSetup + " --restore /root/first.kwb"
	h := newHost(t, newNetwork(t), "")
	h.sh(writePaper + writeNewPaper + emptySetup + "; cp " + newestBackup + " first.kwb; " + restore)

	h.unchanged(func() {
		h.fails(1, "keyward setup --change-passphrase --yes")
		h.fails(1, "keyward setup --change-passphrase --yes --passphrase-file <(echo short)")
		h.fails(2, scriptedChange+" --node")
	})

	// The service is configured to start with the recovery passphrase, and then merely runs with it.
	h.sh(`cp /etc/keyward/seal-options .
		sed -i 's,--seal-key.*seal.key,--seal-passphrase-file /etc/keyward/backup-passphrase,' /etc/keyward/seal-options
		systemctl restart keyward`)
	for _, script := range []string{"cp seal-options /etc/keyward", "systemctl restart keyward"} {
		h.fails(1, scriptedChange)
		h.sh("cmp paper /etc/keyward/backup-passphrase; " + script)
	}

	keywardtest.WantTexts(t, h.killAfterEachStep(scriptedChange), "✓ passphrase", "✓ seal", "✓ backup")
	h.fails(1, restore)
	h.wantNewPassphrase()

	// A failed backup must not leave the old passphrase in force.
	h.sh("mv new-paper paper; chmod 0500 /var/backups/keyward\n" + writeNewPaper)
	t.Log(h.fails(1, scriptedChange))
	h.sh("chmod 0700 /var/backups/keyward; systemctl start keyward-backup")
	h.wantNewPassphrase()
}

func TestChangePassphraseOnPaper(t *testing.T) {
	needRoot(t, "softhsm2-util")
	h := newHost(t, newNetwork(t), "")
	h.sh(writePaper + writeNewPaper + "install -d /etc/keyward\n" + createToken + `
		echo SOFTHSM2_CONF=/etc/keyward/softhsm2.conf >/etc/keyward/seal-options
		mv /var/lib/keyward/tokens /var/lib/tokens; sed -i s,keyward/,, /etc/keyward/softhsm2.conf
		printf '[Service]\nReadWritePaths=/var/lib/tokens\n' |
			install -D -m 0644 /dev/stdin /etc/systemd/system/keyward.service.d/token.conf
		cp -r /etc/systemd/system/keyward{,-events}.service.d; systemctl daemon-reload
		echo 'seal: ` + deviceURI + "' >settings.yaml; " + emptySetup)

	h.killAfterEachStep(scriptedChange)
	h.fails(1, scriptedSetup)
	h.sh(passphraseGuide(t, "rotate"))
	h.wantNewPassphrase()

	h.sh("sed -i 's,--keep,--passphrase-file /etc/keyward/backup-passphrase &,' /etc/default/keyward-backup")
	h.fails(1, scriptedChange)
	h.fails(1, "grep --recursive --file=new-paper /etc/keyward /var/lib/keyward")
}

func TestChangePassphraseOfNodes(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	h := newHost(t, newNetwork(t), "hostname kms1")
	h.sh(createDatabase + writeNodeConfig + writePaper + writeNewPaper)
	h.sh(emptySetup + "; " + setUpNode + "; cp " + newestBackup + " stolen.kwb")

	t.Log(h.sh(scriptedChange))
	h.wantNewPassphrase()

	// With its old file, the host stands in for another node.
	h.sh("cp paper /etc/keyward/backup-passphrase; ssh() { cat new-paper; }\n" + passphraseGuide(t, "other-nodes"))
	h.sh(strings.ReplaceAll(passphraseGuide(t, "rotate"), "keyward-backup", "keyward-node-backup"))
	h.wantNewPassphrase()
	if h.stolenKeyDecrypts() {
		t.Error("the stolen root key decrypts a backup made after the rotation")
	}
}
