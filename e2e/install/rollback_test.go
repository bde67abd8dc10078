//go:build long

package install

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

const upgradePackage = "dpkg --install new/*.deb; keyward admin ready --hsms --wait 3m\n"

// keyFunctions extends kmsFunctions to nodes, which have no env file, and to any port.
var keyFunctions = strings.Replace(kmsFunctions, "source /var/lib/keyward/env", "", 1) + asAlice +
	"export AWS_ENDPOINT_URL=https://kms.example.com:$(cat port)\n"

const resolveToSelf = "echo 4766 >port; echo 127.0.0.1 kms.example.com >>/etc/hosts\n"

const createOldKeys = "new_key old; new_hsm_key old-hsm; new_key disabled"

// changeKeys ends with a call that nothing else makes, so that its event is easy to recognize.
const changeKeys = `
new_key new; new_hsm_key new-hsm
cp old.json rotated.json; rotate rotated
kms DisableKey "$(jq '{KeyId}' disabled.json)"
kms GenerateDataKey "$(jq '{KeyId, NumberOfBytes: 32}' old.json)"
`

const checkKeys = `set -x
kms GetKeyLastUsage "$(jq '{KeyId}' old.json)" | tee usage
jq -e '.KeyLastUsage.Operation == "GenerateDataKey"' usage
arn=$(jq -r .KeyId old.json)
for name in "${arn##*/}" "$arn"; do
	aws cloudtrail lookup-events --output json \
		--lookup-attributes "AttributeKey=ResourceName,AttributeValue=$name" |
		jq -e --slurpfile usage usage 'any(.Events[]; .EventId == $usage[0].KeyLastUsage.CloudTrailEventId)'
done

for key in old old-hsm new new-hsm rotated; do decrypts $key; done
kms DescribeKey "$(jq '{KeyId}' disabled.json)" | jq -e '.KeyMetadata.KeyState == "Disabled"'
kms EnableKey "$(jq '{KeyId}' disabled.json)"; decrypts disabled
keyward admin trail deliver; keyward admin trail verify
`

// TestRollback also changes the port and the backup destination after the upgrade.
func TestRollback(t *testing.T) {
	network := newNetwork(t)
	h := newHostOfLastRelease(t, network, resolveToSelf)
	h.sh(scriptedSetup + keyFunctions + createOldKeys)

	// Version 0.8.0 rejects AWS_DEFAULT_REGION, so setup must not store that name.
	config := must.Get(os.ReadFile(s3test.StartIn(t, network.server).ConfigFile))
	h.feed(config, "umask 077; tee s3.env >new.env; echo AWS_DEFAULT_REGION=us-east-1 >>new.env")
	h.sh(upgradePackage + `echo 443 >port; echo 'listen: 0.0.0.0:443' >port.yaml
		keyward setup --yes --config port.yaml --backup-to s3://backups/keyward --s3-config new.env
		test "$(grep -c ^AWS_DEFAULT_REGION /etc/keyward/backup-s3)" = 0
		keyward admin rotate-root-key`)
	h.sh(keyFunctions + changeKeys)

	h.rollBack()
	h.sh(keyFunctions + checkKeys)
	h.wantVerifiedBackup("keyward-backup", "s3://backups/keyward")
	h.awaitExport()
	h.sh("systemctl is-active keyward-continuous-backup")
	h.sh("keyward setup --yes; systemctl restart keyward")

	h.sh(upgradePackage + "systemctl is-active keyward-continuous-backup")
	h.sh("keyward setup --yes" + keyFunctions + "decrypts rotated; decrypts new-hsm")
}

func TestRollbackOfNodes(t *testing.T) {
	needRoot(t, "/usr/lib/postgresql/15/bin/postgres")
	network := newSwitchedNetwork(t)
	database := startPostgres(t, network.attach(t, "services", servicesAddress))
	first := newHostOfLastRelease(t, network, resolveToSelf+"hostname kms1"+resolveDatabase)
	second := newHostOfLastRelease(t, network.attach(t, "second", secondAddress), "hostname kms2"+resolveDatabase)
	nodes := []host{first, second}

	first.feed(database.output("cat db-ca.crt"), "cat >db-ca.crt")
	first.sh(scriptedSetup + "\n" + scaleOut(t, "settings") + setUpNode)
	second.feed(first.output("tar -C /etc -c keyward default/keyward-backup"), "tar -C /etc -x")
	second.sh("keyward setup --node --yes")
	first.sh("keyward admin ready --hsms --wait 3m" + keyFunctions + createOldKeys)

	for _, node := range nodes {
		node.sh(upgradePackage)
	}
	first.sh("echo 443 >port")
	for _, node := range nodes {
		node.sh(`echo 'listen: 0.0.0.0:443' >port.yaml; keyward setup --node --yes --config port.yaml
			systemctl is-active keyward-node-continuous-backup; keyward admin ready --hsms --wait 3m`)
	}
	first.sh(keyFunctions + changeKeys)

	for _, node := range nodes {
		node.rollBack()
		first.sh(keyFunctions + "decrypts new; decrypts new-hsm")
	}
	first.sh(keyFunctions + checkKeys)
	for _, node := range nodes {
		node.wantVerifiedBackup("keyward-node-backup", "/var/backups/keyward")
	}
	first.awaitExport()
	first.sh("keyward setup --node --yes")
}

// deleteKeys enables the test clock to skip the waiting period. The backup named in last has the keys.
const deleteKeys = `
echo 'dev: true' >>/etc/keyward/keyward.yaml
systemctl restart keyward; keyward admin ready --hsms --wait 3m

new_key gone; new_hsm_key gone-hsm
systemctl start $nightly
ls -t /var/backups/keyward/*.kwb | sed -n 1p >last

for key in gone gone-hsm; do
	kms ScheduleKeyDeletion "$(jq '{KeyId, PendingWindowInDays: 7}' $key.json)"
done
keyward clock advance 8d

is_deleted() { grep NotFoundException <<<"$(kms DescribeKey "$(jq '{KeyId}' $1.json)")"; }
await is_deleted gone; await is_deleted gone-hsm
`

// returnDeletedKeys answers with an empty line, which selects the generated password of the HSM admin.
const returnDeletedKeys = `
for key in gone gone-hsm; do
	fails decrypts $key
	echo | keyward admin restore-keys --file "$(cat last)" --missing --key "$(jq -r .KeyId $key.json)"
	kms EnableKey "$(jq '{KeyId}' $key.json)"
done
`

// TestRollbackKeepsReturnedKeys brings back keys that the last release has deleted.
func TestRollbackKeepsReturnedKeys(t *testing.T) {
	const decryptAll = "for key in old old-hsm gone gone-hsm; do decrypts $key; done\n"

	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.sh(scriptedSetup)
	h.upgradeShell(createOldKeys + deleteKeys + startTraffic)
	h.upgradeShell(upgradePackage + stopTraffic)

	h.upgradeShell(startTraffic + returnDeletedKeys + decryptAll + stopTraffic + wantNoFailure)

	h.upgradeShell(startTraffic)
	h.rollBack()
	h.upgradeShell(decryptAll)
	h.wantVerifiedBackup("keyward-backup", "/var/backups/keyward")

	h.upgradeShell(upgradePackage + decryptAll + stopTraffic)
	h.upgradeShell("keyward admin trail deliver; keyward admin trail verify")
}

// ageAnEvent enables the test clock, and makes the only DisableKey event four days old.
const ageAnEvent = `
echo 'dev: true' >>/etc/keyward/keyward.yaml
systemctl restart keyward; keyward admin ready --hsms --wait 3m

kms DisableKey "$(jq '{KeyId}' disabled.json)"
keyward admin trail deliver; keyward clock advance 4d
`

// oldEventsFunction compares the number of DisableKey events with its argument.
const oldEventsFunction = `
old_events() {
	aws cloudtrail lookup-events --output json \
		--lookup-attributes AttributeKey=EventName,AttributeValue=DisableKey |
		jq -e --argjson want "$1" '.Events | length | debug == $want'
}
`

// TestRollbackAfterRetention returns to the last release after events have expired.
func TestRollbackAfterRetention(t *testing.T) {
	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.sh(scriptedSetup)

	// step runs a script under traffic, adds two keys, and decrypts with all keys so far.
	names := "old old-hsm"
	step := func(name, script string) {
		t.Helper()
		names += " " + name + " " + name + "-hsm"
		h.upgradeShell(oldEventsFunction + startTraffic + script + "\n" +
			"new_key " + name + "; new_hsm_key " + name + "-hsm\n" +
			"for key in " + names + "; do decrypts $key; done\n" + stopTraffic)
	}

	h.upgradeShell(createOldKeys + ageAnEvent)
	step("upgraded", upgradePackage+"old_events 1")
	step("limited", "keyward admin trail retention --days 2 --in-backups 2GB --yes; await old_events 0")
	h.upgradeShell(wantNoFailure)

	step("rolled-back", upgradeGuide(t, "roll-back")+"\nold_events 0")
	h.sh("keyward version", keywardtest.LastRelease)
	h.sh(upgradeGuide(t, "back-up"))

	step("again", upgradePackage)
	h.sh("keyward admin trail retention --json | jq -e '.days == 2'")
	h.upgradeShell("keyward admin trail deliver; keyward admin trail verify")
}

// TestRollbackToTheBackup follows the last resort, for data that the previous version cannot use.
func TestRollbackToTheBackup(t *testing.T) {
	h := newHostOfLastRelease(t, newNetwork(t), resolveToSelf)
	h.sh(scriptedSetup + keyFunctions + createOldKeys)
	h.followUpgradeGuide()

	h.sh(`ls -t /var/backups/keyward/*.kwb | sed -n 1p >last; keyward admin rotate-root-key
		systemctl stop keyward; echo unusable >/var/lib/keyward/keyward.db`)
	h.sh(strings.ReplaceAll(upgradeGuide(t, "last-resort"), "FILE", "$(cat last) --yes --passphrase-file paper"))

	h.sh("keyward version", keywardtest.LastRelease)
	h.sh(keyFunctions + "decrypts old; decrypts old-hsm")
}

func upgradeGuide(t *testing.T, name string) string {
	t.Helper()
	return commands(t, "operations/upgrading.md", name)
}

// newHostOfLastRelease is newHost with the last release. The current package is in /root/new.
func newHostOfLastRelease(t *testing.T, network machines, prepare string) host {
	t.Helper()
	dir := keywardtest.LastReleaseDir(t)
	h := newHostWith(t, network, must.Get(filepath.Glob(dir + "/*.deb"))[0], writePaper+prepare)
	deb := artefact(t, "*.deb")
	h.feed(must.Get(os.ReadFile(deb)), "mkdir new; cat >new/"+filepath.Base(deb))
	return h
}

// rollBack follows the guide. No process of the newer binary may remain.
func (h host) rollBack() {
	h.t.Helper()
	h.sh(upgradeGuide(h.t, "roll-back"))
	h.sh("keyward version", keywardtest.LastRelease)
	if left := h.sh("find /proc/*/exe -lname '*/keyward* (deleted)' 2>/dev/null || true"); left != "" {
		h.t.Errorf("the newer version still runs:\n%s", left)
	}
}

// wantVerifiedBackup requires a new full backup in which the recovery passphrase opens all five keys.
func (h host) wantVerifiedBackup(unit, destination string) {
	h.t.Helper()
	h.sh("date +%s >before; systemctl is-active " + unit + ".timer")
	h.sh(strings.ReplaceAll(upgradeGuide(h.t, "back-up"), "keyward-backup", unit))

	h.sh("destination=" + destination + `
		set -- keyward admin restore --check --json --passphrase-file paper
		if [ -e s3.env ]; then set -- "$@" --s3-config s3.env; fi

		file=$("$@" "$destination" | jq -r '.history.file // .file')
		"$@" "$file" | tee report
		test "$(date +%s --date "$(jq -r .made report)")" -ge "$(cat before)"
		jq -e '.open == 5' report`)
}
