//go:build long

package install

import (
	"os/exec"
	"testing"
)

// startTraffic decrypts until stopTraffic, without retries. Its log has a line for each request.
const startTraffic = `: >traffic; rm -f stop stopped
(
	until test -e stop; do
		for key in old old-hsm; do
			if decrypts $key 2>>traffic-errors; then echo ok; else echo failed; fi
		done
		sleep 0.2
	done
	touch stopped
) </dev/null &>>traffic &
`

const (
	stopTraffic   = "touch stop; await test -e stopped; sort traffic | uniq -c; grep -q ok traffic\n"
	wantNoFailure = "cat traffic-errors; fails grep failed traffic\n"
)

// upgradeShell runs a script with the functions for keys and units.
func (h host) upgradeShell(script string) {
	h.t.Helper()
	h.t.Log(h.sh("server=keyward" + jobFunctions + keyFunctions + script))
}

// followUpgradeGuide installs the current package.
func (h host) followUpgradeGuide() {
	h.t.Helper()
	h.t.Log(h.sh("cd new\n" + upgradeGuide(h.t, "upgrade")))
}

// TestUpgradeAndLoseTheHost revokes something under each version.
func TestUpgradeAndLoseTheHost(t *testing.T) {
	const revoke = `
		aws iam create-user --user-name $name
		aws iam create-access-key --user-name $name --output json >$name.user
		aws iam update-access-key --user-name $name --status Inactive \
			--access-key-id "$(jq -r .AccessKey.AccessKeyId $name.user)"
		new_key $name; new_hsm_key $name-hsm; new_key $name-disabled
		kms DisableKey "$(jq '{KeyId}' $name-disabled.json)"`

	network := newNetwork(t)
	first := newHostOfLastRelease(t, network, resolveToSelf)
	first.sh(scriptedSetup)
	first.upgradeShell("name=old" + revoke + "\n" + startTraffic)

	first.followUpgradeGuide()
	first.upgradeShell("name=upgraded" + revoke)

	first.upgradeShell(stopTraffic + `
		saved() { keyward doctor --json | jq -e 'any(.installation[]; .exposure.saved)' >/dev/null; }
		await saved
		systemctl kill --signal=KILL $continuous $server; systemctl stop $server
		tar -cPf saved.tar /var/backups/keyward *.json *.user alice.env`)
	first.stop()

	second := newHost(t, network, writePaper+resolveToSelf)
	run(t, exec.Command("cp", first.files+"/root/saved.tar", "/proc/"+second.leader+"/root/root/"))
	second.sh("tar -xPf saved.tar\n" + unattendedSetup + " --restore /var/backups/keyward")

	second.upgradeShell(`for name in old upgraded; do
		decrypts $name; decrypts $name-hsm
		fails kms Decrypt @$name-disabled.json | grep DisabledException
		AWS_ACCESS_KEY_ID=$(jq -r .AccessKey.AccessKeyId $name.user) \
			AWS_SECRET_ACCESS_KEY=$(jq -r .AccessKey.SecretAccessKey $name.user) \
			fails kms ListKeys | grep UnrecognizedClientException
	done`)
}

// wantUnfinishedUpgrade requires that the process in the file pid still serves.
const wantUnfinishedUpgrade = `
is $server MainPID "$(cat pid)"
fails keyward doctor --json | jq -e '.installation[] | select(.name == "upgrade")'
`

func TestUpgradeStopsBeforeAFailure(t *testing.T) {
	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.sh(scriptedSetup)
	h.upgradeShell(createOldKeys + "\nproperty $server MainPID >pid\n" + startTraffic)

	t.Log("a lost seal")
	h.upgradeShell(`mv /etc/keyward/seal.key .
		fails apt install --yes ./new/*.deb` + wantUnfinishedUpgrade)
	t.Log(h.fails(4, "keyward doctor", "dpkg --configure keyward"))

	t.Log("a seal that hangs")
	h.upgradeShell(`mkfifo /etc/keyward/seal.key
		fails dpkg --configure keyward
		is $server MainPID "$(cat pid)"
		mv seal.key /etc/keyward/`)

	t.Log("leftover test settings")
	h.upgradeShell(`echo 'users: [{name: a, accessKey: {id: test, secret: test}}]' >/srv/seed.yaml
		chmod 644 /srv/seed.yaml
		for setting in 'dev: true' 'seed: /srv/seed.yaml'; do
			echo "$setting" >>/etc/keyward/keyward.yaml
			fails dpkg --configure keyward
			is $server MainPID "$(cat pid)"
			sed -i '$d' /etc/keyward/keyward.yaml
		done`)

	t.Log("a misspelled setting")
	h.upgradeShell(`echo 'lissen: 0.0.0.0:443' >>/etc/keyward/keyward.yaml
		fails dpkg --configure keyward` + wantUnfinishedUpgrade)

	t.Log("the previous version restarts an HSM, and is backed up")
	h.upgradeShell(`hsm=$(pgrep --oldest --parent "$(cat pid)"); kill -KILL $hsm
		await test ! -e /proc/$hsm
		await keyward admin ready --hsms
		await new_hsm_key held
		has_key() {
			keyward admin restore /var/backups/keyward --check --json --passphrase-file paper |
				jq -e '.open == 4'
		}
		await has_key
		systemctl start $nightly
		` + stopTraffic + wantNoFailure)

	t.Log("the repair")
	h.upgradeShell(`sed -i /lissen/d /etc/keyward/keyward.yaml
		dpkg --configure keyward
		differs $server MainPID "$(cat pid)"
		keyward admin ready --hsms --wait 3m; decrypts held
		keyward doctor; systemctl is-active $continuous $events`)

	t.Log("an outdated root key")
	h.upgradeShell(`property $server MainPID >pid
		cp /var/lib/keyward/root.key .; keyward admin rotate-root-key
		cp root.key /var/lib/keyward/
		fails dpkg --install new/*.deb; is $server MainPID "$(cat pid)"
		keyward admin restore-root-key; dpkg --configure keyward`)

	t.Log("the override")
	h.upgradeShell(`property $server MainPID >pid; mv /etc/keyward/seal.key .
		fails dpkg --install new/*.deb
		` + upgradeGuide(t, "override") + `differs $server MainPID "$(cat pid)"`)

	t.Log("a stopped service")
	h.upgradeShell("systemctl stop $server; dpkg --install new/*.deb; dpkg --remove keyward")
}
