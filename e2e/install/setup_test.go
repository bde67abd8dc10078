//go:build long

package install

import (
	"os/exec"
	"testing"

	"keyward/internal/keywardtest"
)

const (
	writePaper    = "(umask 077; printf '\\xef\\xbb\\xbfwords on  paper\\r\\n' >paper)\n"
	scriptedSetup = "keyward setup --name kms.example.com --admin alice --yes --passphrase-file paper"
)

// TestInterruptedSetup kills a setup and then a restore after every step. The data directory is a
// mount point.
func TestInterruptedSetup(t *testing.T) {
	h := newHost(t, newNetwork(t), "")
	h.sh(writePaper + "echo 'lissen: x' >typo.yaml; echo 'account: 012345678901' >settings.yaml")

	h.unchanged(func() {
		h.fails(1, "keyward setup", "--yes")
		h.fails(1, "keyward setup --yes", "--passphrase-file")
		h.fails(2, scriptedSetup+" --restore ''", "--restore")
		h.fails(1, scriptedSetup+" --config typo.yaml", `did you mean "listen"`)
		h.fails(1, "umount /var/backups/keyward; "+scriptedSetup, "--local-backups")
	})

	h.sh("mount /var/backups/keyward; mount -t tmpfs -o mode=0755 tmpfs /var/lib/keyward")
	keywardtest.WantTexts(t, h.killAfterEachStep(scriptedSetup+" --config settings.yaml"),
		"✓ seal", "✓ settings", "✓ service", "✓ passphrase", "✓ administrator", "✓ retention", "✓ backup")
	h.wantRisks("", "alerts")
	h.sh("keyward admin trail retention --json", `"backupBytes": 2000000000`)
	h.sh(asAlice+encryptBoth+"keyward admin backup; keyward admin list-accounts", "012345678901")

	h.rejectBadRestores()
	keywardtest.WantTexts(t, h.killAfterEachStep(scriptedSetup+" --restore /var/backups/keyward"),
		"✓ old data", "✓ restore", "✓ service", "✓ passphrase", "✓ backup")
	h.sh(asAlice+"test -s /var/lib/keyward/replaced-*/keyward.db"+decryptBoth, "secretsecret")
	h.wantRisks("", "alerts")
}

// The commands of the production guide from before keyward setup.
const (
	oldGuideSeal = `
head -c 32 /dev/urandom | install -D --backup=numbered -m 0400 -o keyward /dev/stdin /etc/keyward/seal.key
echo 'KEYWARD_SEAL_OPTIONS="--seal-key /etc/keyward/seal.key"' >/etc/keyward/seal-options
echo 'KEYWARD_OPTIONS="--listen 0.0.0.0:4766 --tls-self-signed"' >/etc/default/keyward
`
	oldGuide = oldGuideSeal + `systemctl enable --now keyward keyward-events keyward-backup.timer
od -An -N16 -tx4 /dev/urandom | cut -c2- | install -m 0400 -o keyward /dev/stdin /etc/keyward/backup-passphrase
runuser -u keyward -- keyward admin seal add --data /var/lib/keyward --seal-key /etc/keyward/seal.key \
  --new-seal-passphrase-file /etc/keyward/backup-passphrase
sed -i 's/--keep/--check &/' /etc/default/keyward-backup
systemctl start keyward-backup
keyward admin transfer-admin alice --data /var/lib/keyward --to /root/alice.env
`
)

func TestSetupAdopts(t *testing.T) {
	network := newNetwork(t)
	previous := keywardtest.LastReleaseBinary(t)

	// upgraded runs a script with the binary of the last release, and then upgrades the package.
	upgraded := func(t *testing.T, script string) host {
		h := newHost(t, network, "")
		h.replaceBinary(previous)
		h.sh(writePaper + script + encryptBoth + "dpkg --install keyward_*.deb")
		return h
	}
	const started = "systemctl enable --now keyward; source /var/lib/keyward/env"

	t.Run("merely started", func(t *testing.T) {
		h := upgraded(t, started)
		h.sh("cp /var/lib/keyward/seal.key old.key")

		keywardtest.WantTexts(t, h.killAfterEachStep(scriptedSetup), "✓ seal", "restarted keyward", "✓ old seal")
		h.wantRisks("cmp old.key /etc/keyward/retired-seal-*.key; test ! -e /var/lib/keyward/seal.key", "alerts")
		h.fails(1, "keyward admin seal list --seal-key old.key")
		h.sh("keyward admin trail retention --json", `"backupBytes": 0`)
		h.sh(asAlice+decryptBoth, "secretsecret")
	})

	t.Run("data of 0.6.0", func(t *testing.T) {
		h := newHost(t, network, "")
		run(t, exec.Command("tar", "-xzf", "testdata/bb227f59.tar.gz", "-C", "/proc/"+h.leader+"/root/root"))
		h.sh(writePaper + "cp --archive data/. /var/lib/keyward; chown -R keyward: /var/lib/keyward; " + started)

		h.sh(scriptedSetup, "✓ seal", "✓ backup", "✓ old seal")
		h.sh("cmp data/seal.key /etc/keyward/retired-seal-*.key; test ! -e /var/lib/keyward/seal.key")
		h.sh(asAlice+decryptBoth, "secretsecret")
	})

	t.Run("set up by the guide", func(t *testing.T) {
		h := upgraded(t, oldGuide+asAlice)
		h.wantRisks(asAlice + "systemctl start keyward-backup" + readers)

		h.unchanged(func() { h.fails(1, scriptedSetup, "differs from the existing backup passphrase") })
		h.sh(`sha256sum /etc/keyward/* /var/lib/keyward/root.key alice.env >sums
			keyward setup --name kms.example.com --admin alice --yes
			sha256sum --check sums`)
		h.wantRisks("", "alerts")
		h.sh(asAlice+decryptBoth, "secretsecret")
	})

	t.Run("configured seal was never added", func(t *testing.T) {
		h := upgraded(t, started)
		h.fails(3, oldGuideSeal+"keyward doctor", "! start")
		h.sh("sha256sum /etc/keyward/seal.key >sums; " + scriptedSetup + "; sha256sum --check sums")
		h.sh(asAlice+decryptBoth, "secretsecret")
	})
}

// TestSetupWithOwnInfrastructure uses a PKCS #11 seal, PostgreSQL and a certificate whose name DNS
// does not resolve.
func TestSetupWithOwnInfrastructure(t *testing.T) {
	needRoot(t, "softhsm2-util", "/usr/lib/postgresql/15/bin/postgres")
	h := newQuickHost(t, newNetwork(t), "")
	h.sh(writePaper + "install -d /etc/keyward\n" + createDatabase + wildcardCertificate + createToken + `
mv /var/lib/keyward/tokens /var/lib/tokens; echo directories.tokendir = /var/lib/tokens >/etc/keyward/softhsm2.conf
printf '[Service]\nReadWritePaths=/var/lib/tokens\n' |
	install -D -m 0644 /dev/stdin /etc/systemd/system/keyward.service.d/token.conf
cp -r /etc/systemd/system/keyward{,-events}.service.d; systemctl daemon-reload
echo SOFTHSM2_CONF=/etc/keyward/softhsm2.conf >/etc/keyward/seal-options
printf '%s\r\n' 'seal: ` + deviceURI + `' "database: $KEYWARD_DATABASE" 'empty: true' \
	'tls-cert: /etc/keyward/tls.crt' 'tls-key: /etc/keyward/tls.key' >settings.yaml`)

	const setup = scriptedSetup + " --config settings.yaml"
	h.sh(setup+"; test ! -e /etc/keyward/backup-passphrase -a ! -e /etc/keyward/seal.key",
		"verified it with the recovery passphrase")
	h.unchanged(func() {
		h.sh(setup)
		h.fails(1, setup+" --restore /var/backups/keyward", "new, empty database")
	})

	h.sh("chmod 0644 /etc/keyward/keyward.yaml")
	h.sh(asPostgres + "createdb --host=/tmp restored; sed -i s,1/keyward,1/restored, settings.yaml\n" +
		setup + " --restore /var/backups/keyward")
	h.sh("stat --format=%a /etc/keyward/keyward.yaml", "640") // setup has written a database URL to it
	h.sh("grep restored /var/lib/keyward/database; test -s /var/lib/keyward.replaced-*/root.key")
	h.wantRisks("", "alerts")
	h.sh("rm /var/lib/keyward/database; systemctl restart keyward") // the settings still contain the URL
	h.fails(77, "echo wrong-pin >/etc/keyward/pin; keyward admin list-accounts")

	// A replacement host does not have the device, unless the operator configures it.
	h.sh("rm /etc/keyward/seal-options; sed -i /^database/d /etc/keyward/keyward.yaml")
	h.sh(scriptedSetup+` --restore "$(ls -t /var/backups/keyward/*.kwb | head -1)"`, "sealed by a TPM, HSM or KMS")
}

const wildcardCertificate = `openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 365 \
	-subj /CN=kms -addext 'subjectAltName=DNS:*.example.com' -keyout tls.key -out tls.crt
install -D -m 0640 -g keyward -t /etc/keyward tls.crt tls.key
`
