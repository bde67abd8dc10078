//go:build long

package install

import (
	"os"
	"os/exec"
	"testing"

	"keyward/internal/backup"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

// applicationFunctions use files with an access key ID and its secret.
const applicationFunctions = `
source /var/lib/keyward/env
as() (read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY <"$1.key"; "${@:2}")
encrypt() {
	aws kms encrypt --key-id "$1" --plaintext fileb:///etc/os-release \
		--query CiphertextBlob --output text | base64 -d >"$2"
}
decrypt() { aws kms decrypt --key-id "$1" --ciphertext-blob "fileb://$2" --query KeyId; }

await_saved() {
	SECONDS=0
	until { keyward doctor --json || true; } | jq -e '.installation[].exposure.saved // empty' >/dev/null; do
		((SECONDS < 120)) || { keyward doctor || journalctl --unit keyward-continuous-backup; false; }
		sleep 2
	done
	echo "saved after $SECONDS seconds"
}
`

// addLeaver gives access to a user whom the backups then know.
const addLeaver = `
old=$(aws kms create-key --query KeyMetadata.Arn --output text); echo "$old" >old.key
encrypt "$old" old.bin

user=$(aws iam create-user --user-name leaver --query User.Arn --output text)
aws kms create-grant --key-id "$old" --grantee-principal "$user" --operations Decrypt >/dev/null
aws iam create-access-key --user-name leaver \
	--query 'AccessKey.[AccessKeyId,SecretAccessKey]' --output text >leaver.key
as leaver decrypt "$old" old.bin >/dev/null
await_saved
`

func TestRestoreBringsBackTheApplication(t *testing.T) {
	network := newNetwork(t)
	config := string(must.Get(os.ReadFile(s3test.StartIn(t, network.server).ConfigFile)))
	saveConfig := "(umask 077; echo '" + config + "' >s3.env)\n"
	guide := keywardtest.Script(keywardtest.Blocks(t, "../../docs/access/iam.md", "application", "sh"))

	first := newQuickHost(t, network, writePaper)
	first.sh(saveConfig + unattendedSetup + " --backup-to s3://backups/keyward --s3-config s3.env")
	t.Log(first.sh(applicationFunctions + addLeaver + "{\n" + guide + `
		} | tail -n 1 >payroll.key
		as payroll encrypt alias/payroll salary.bin
		await_saved

		aws iam delete-access-key --user-name leaver --access-key-id "$(cut -f 1 leaver.key)"
		await_saved`))

	first.sh(`systemctl kill --signal=KILL keyward-continuous-backup keyward; systemctl stop keyward
		tar -cf clients.tar {payroll,leaver,old}.key {salary,old}.bin`)
	first.stop()

	second := newQuickHost(t, network, writePaper)
	run(t, exec.Command("cp", first.files+"/root/clients.tar", "/proc/"+second.leader+"/root/root/"))
	said := second.sh(saveConfig + unattendedSetup + " --restore s3://backups/keyward --s3-config s3.env")
	t.Log(said)
	keywardtest.WantTexts(t, said, backup.UndoneByRestore, "unlocked any HSM users") // as "admin restore" does

	t.Log(second.sh(applicationFunctions + `tar -xf clients.tar
		as payroll decrypt alias/payroll salary.bin
		decrypt "$(cat old.key)" old.bin

		fails as leaver decrypt "$(cat old.key)" old.bin 2>error
		grep UnrecognizedClientException error`))
}
