//go:build long

package install

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

// addKeyMaterial adds each kind of key material after the last full backup, and waits for at most
// two minutes until the newest backup has it.
const addKeyMaterial = `
source /var/lib/keyward/env
new_key rotated; systemctl start keyward-backup
rotate rotated

key=$(kms CreateKey '{"Origin": "EXTERNAL"}' | jq -r .KeyMetadata.KeyId)
aws kms get-parameters-for-import --key-id "$key" --wrapping-algorithm RSAES_OAEP_SHA_1 \
	--wrapping-key-spec RSA_2048 --output json >parameters
jq -r .PublicKey parameters | base64 -d >public; jq -r .ImportToken parameters | base64 -d >token
openssl rand 32 | openssl pkeyutl -encrypt -pubin -keyform DER -inkey public -pkeyopt rsa_padding_mode:oaep >wrapped
aws kms import-key-material --key-id "$key" --import-token fileb://token \
	--encrypted-key-material fileb://wrapped --expiration-model KEY_MATERIAL_DOES_NOT_EXPIRE
encrypt_with imported "$key"
new_key standard; new_hsm_key hsm

SECONDS=0
until keyward admin restore --check --json --passphrase-file paper $backups 2>/dev/null | jq -e '.open == 4' >/dev/null; do
	((SECONDS < 120)) || { journalctl --unit keyward-continuous-backup; false; }
	sleep 5
done
echo "saved after $SECONDS seconds"
`

const checkRestoredHost = `
for key in standard hsm rotated imported; do decrypts $key; done
source /var/lib/keyward/env
aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=CreateKey >events
key=$(jq -er .KeyId rotated.json); grep -qF "$key" events
keyward admin trail deliver; keyward admin trail verify

systemctl stop keyward; systemctl start keyward
timeout 60 sh -c 'until systemctl is-active --quiet keyward-continuous-backup; do sleep 0.1; done'
keyward admin restore --check --passphrase-file paper $backups # there are two series now
`

// restoreWithOtherCredentials must not change where and how a live host backs up.
const restoreWithOtherCredentials = `
keyward admin backup --to s3://backups/other
(umask 077; sed s/writer/reader/ s3.env >read-only.env)
sha256sum /etc/keyward/backup-{s3,destination} >sums
` + unattendedSetup + ` --restore s3://backups/other --s3-config read-only.env
sha256sum --check sums
`

const breakMount = `
umount /var/backups/keyward; sed -i /keyward/s/mode=/broken=/ /etc/fstab; systemctl daemon-reload
`

func TestContinuousBackupsWaitForTheMount(t *testing.T) {
	const await = `
		await() { timeout 120 bash -c "until $1; do sleep 0.5; done"; }
	`
	h := newQuickHost(t, newNetwork(t), writePaper)
	h.sh(unattendedSetup + kmsFunctions + await + breakMount + `
		new_key standard
		await 'journalctl --unit keyward-continuous-backup | grep -q "no longer mounted"'

		# This is a boot while the file server is down.
		fails systemctl restart keyward-continuous-backup
		fails systemctl start keyward-backup
		ls -A /var/backups/keyward | fails grep .

		sed -i s/broken=/mode=/ /etc/fstab; systemctl daemon-reload
		await 'ls /var/backups/keyward/continuous/*.kwb'
		mountpoint /var/backups/keyward`)
}

func TestLostHostLosesNoKey(t *testing.T) {
	for name, backups := range map[string]string{
		"directory": "/var/backups/keyward",
		"bucket":    "s3://backups/keyward --s3-config s3.env",
	} {
		t.Run(name, func(t *testing.T) {
			network := newNetwork(t)
			prelude := "backups='" + backups + "'" + kmsFunctions
			first := newQuickHost(t, network, writePaper)

			if name == "bucket" {
				config := string(must.Get(os.ReadFile(s3test.StartIn(t, network.server).ConfigFile)))
				save := func(text string) string { return "(umask 077; echo '" + text + "' >s3.env)\n" }

				first.sh(save(strings.ReplaceAll(config, "writer", "reader")))
				first.unchanged(func() { t.Log(first.fails(1, unattendedSetup+" --backup-to "+backups)) })
				first.sh(save(config) + breakMount)
			}

			t.Log(first.sh(prelude + unattendedSetup + " --backup-to $backups"))
			first.unchanged(func() { first.sh(prelude + unattendedSetup + " --backup-to $backups") })
			t.Log(first.sh(prelude + addKeyMaterial))

			first.sh(`systemctl kill --signal=KILL keyward-continuous-backup keyward; systemctl stop keyward
				shopt -s nullglob; tar -cPf saved.tar /var/backups/keyward *.json *.env`)
			first.stop()

			second := newQuickHost(t, network, writePaper)
			run(t, exec.Command("cp", first.files+"/root/saved.tar", "/proc/"+second.leader+"/root/root/"))
			t.Log(second.sh(prelude + "tar -xPf saved.tar\n" + unattendedSetup + " --restore $backups"))
			t.Log(second.sh(prelude + checkRestoredHost))
			if name == "bucket" {
				second.sh(restoreWithOtherCredentials)
			}
		})
	}
}
