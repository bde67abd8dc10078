//go:build long

package install

import (
	"os"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/s3test"
)

const bucketPage = "../../docs/operations/backup-s3.md"

func bucketGuide(t *testing.T, name string) string {
	t.Helper()
	return strings.TrimSpace(keywardtest.Script(keywardtest.Blocks(t, bucketPage, name, "sh")))
}

// withBucket prepares the AWS CLI for the server in a file like s3.env.
func withBucket(file string) string {
	return "set -a; AWS_REGION=us-east-1; . ./" + file + "; set +a\n"
}

func (h host) saveConfig(name, file string) {
	h.feed(must.Get(os.ReadFile(file)), "umask 077; cat >"+name)
}

// wantVersioning requires the state and the label of the doctor's check.
func (h host) wantVersioning(want string) {
	h.t.Helper()
	h.sh(`{ keyward doctor --production --json || true; } |
		jq -c '[.. | objects | select(.name == "versions") | .state, .label]'`, want)
}

const createFunctions = `
create() { aws kms create-key --query KeyMetadata.Arn --output text "${@:2}" >"$1.key"; encrypt "$(cat "$1.key")" "$1.bin"; }
create_in_hsms() {
	store=$(aws kms describe-custom-key-stores --query 'CustomKeyStores[0].CustomKeyStoreId' --output text)
	create "$1" --origin AWS_CLOUDHSM --custom-key-store-id "$store"
}
`

// addBackDoors lets the attacker use an existing key as an existing user.
const addBackDoors = `
old=$(cat old.key)
aws iam create-access-key --user-name app --query 'AccessKey.[AccessKeyId,SecretAccessKey]' --output text >intruder.key
aws iam attach-user-policy --user-name app --policy-arn arn:aws:iam::aws:policy/AdministratorAccess
aws kms create-grant --key-id "$old" --operations Decrypt \
	--grantee-principal "$(aws iam get-user --user-name app --query User.Arn --output text)"
aws kms put-key-policy --key-id "$old" --policy '{"Version": "2012-10-17", "Statement": [
	{"Sid": "BackDoor", "Effect": "Allow", "Principal": "*", "Action": "kms:*", "Resource": "*"}]}'
as intruder decrypt "$old" old.bin
`

const requireNoBackDoors = `
old=$(cat old.key)
fails as intruder aws sts get-caller-identity
aws iam list-attached-user-policies --user-name app --output json | jq -e '.AttachedPolicies == []'
aws kms list-grants --key-id "$old" --output json | jq -e '.Grants == []'
aws kms get-key-policy --key-id "$old" --output json | jq -e '.Policy | contains("BackDoor") | not'
`

// continueWorking is what applications do before anybody notices the attack.
const continueWorking = `
create later
create_in_hsms later-hsm

aws kms rotate-key-on-demand --key-id "$old"
until aws kms list-key-rotations --key-id "$old" --output json | jq -e '.Rotations[0]'; do sleep 0.2; done
cp old.key rotated.key
encrypt "$old" rotated.bin
await_saved
`

// forgeBackup deletes all keys in a copy of the installation, and backs that up.
const forgeBackup = `
systemctl stop keyward-continuous-backup keyward
flags='--data copy --s3-config s3.env --passphrase-file paper'
keyward admin restore s3://backups/keyward $flags --seal-key copy/seal.key
keyward admin mark-as-test --data copy --yes
keyward up --dev --data copy --listen 127.0.0.1:4770 >copy.log 2>&1 &
keyward admin ready --data copy --hsms --wait 3m

source copy/env
for key in $(aws kms list-keys --query 'Keys[].KeyId' --output text); do
	aws kms schedule-key-deletion --key-id "$key" --pending-window-in-days 7
done
keyward clock advance 8d
until [ "$(aws kms list-keys --query 'length(Keys)')" = 0 ]; do ((SECONDS < 600)); sleep 1; done

keyward admin backup --to s3://backups/keyward $flags >forged
kill $!; wait
`

// destroyBackups does all that the host's credentials allow, and fails if that is too much.
const destroyBackups = `
s3() { aws s3api "$@" --bucket backups; }
denied() { fails "$@" 2>&1 | grep AccessDenied; }

read -r key id < <(s3 list-object-versions --query 'Versions[-1].[Key,VersionId]' --output text)
denied s3 delete-object --key "$key" --version-id "$id"
s3 delete-objects --delete "Objects=[{Key=$key,VersionId=$id}]" --output json |
	jq -e '.Errors[0].Code == "AccessDenied"' # S3 reports this error with status 200
denied s3 put-bucket-versioning --versioning-configuration Status=Suspended
denied s3 delete-bucket-lifecycle
denied s3 delete-bucket

aws s3 rm --recursive s3://backups/keyward/continuous/
for key in $(s3 list-objects-v2 --query 'Contents[].Key' --output text); do
	grep -q "$key" forged || s3 put-object --key "$key" --body /etc/os-release
done
`

func TestRecoverFromRansomware(t *testing.T) {
	network := newNetwork(t)
	server := s3test.StartMinIOIn(t, network.server)
	policy := keywardtest.Blocks(t, bucketPage, "policy", "json")[0].Text

	first := newUnpackagedHost(t, network)
	first.saveConfig("s3.env", server.AddUser("first", policy))
	first.sh(writePaper+unattendedSetup+" --backup-to s3://backups/keyward --s3-config s3.env",
		"#protect-the-backups")
	first.wantVersioning(`["unknown","remark"]`)

	first.saveConfig("admin.env", server.ConfigFile)
	first.sh(withBucket("admin.env") + bucketGuide(t, "versioning") + "\nrm admin.env")
	first.wantVersioning(`["well",null]`)

	first.sh(applicationFunctions + createFunctions + `
		create old
		aws iam create-user --user-name app
		systemctl start keyward-backup

		create_in_hsms new
		await_saved`)

	// The last backup has a version ID, but that does not show the bucket's present setting.
	limited := server.AddUser("limited", strings.Replace(policy, `"s3:GetBucketVersioning",`, "", 1))
	first.saveConfig("/etc/keyward/backup-s3", limited)
	first.wantVersioning(`["unknown","unchecked"]`)
	first.sh("cat s3.env >/etc/keyward/backup-s3")

	before := strings.TrimSpace(first.sh("date --iso-8601=ns"))
	first.sh(applicationFunctions + createFunctions + addBackDoors + continueWorking)
	ciphertexts := first.output("tar -c {old,new,rotated,later,later-hsm}.{key,bin} intruder.key")

	lastIntact := strings.TrimSpace(first.sh("date --iso-8601=ns"))
	first.sh(forgeBackup)
	first.sh(withBucket("s3.env") + destroyBackups)
	forged := strings.TrimSpace(first.sh("cat forged"))
	first.stop()

	second := newUnpackagedHost(t, network)
	second.feed(ciphertexts, "tar -x")
	second.sh(writePaper)
	second.saveConfig("s3.env", server.ReadOnlyConfigFile)

	check := bucketGuide(t, "attack-check") + " --passphrase-file paper"
	t.Log(second.sh(check+" || true", "--as-of"))
	second.sh("{ " + check + ` --json || true; } |
		jq -e '[.leftBehind.hidden.lost[].overwritten] | unique == [false, true]'`)
	second.sh(check + " --json --as-of " + before + ` |
		jq -e '.open == 2 and .leftBehind.hidden.lost == [] and .leftBehind.hidden.later > 0'`)

	// On MinIO, an object with the name of a directory hides the newest backups.
	second.saveConfig("admin.env", server.ConfigFile)
	second.sh(withBucket("admin.env") + "aws s3api put-object --bucket backups --key keyward/continuous")
	_, repair, _ := strings.Cut(second.fails(1, check+" --as-of "+before), "aws s3api")
	second.sh(withBucket("admin.env") + "aws s3api" + repair)

	// The operator falls for the forged backup first.
	keywardtest.WantTexts(t, result(second.sh(unattendedSetup+" --s3-config s3.env --restore "+forged)), "--as-of")

	second.saveConfig("s3.env", server.AddUser("second", policy))
	restore := strings.Replace(bucketGuide(t, "attack-restore"), "2026-11-04T10:00:00Z", before, 1) +
		" --yes --passphrase-file paper --allow-revoked-access" // the forged installation has deleted the keys
	t.Log(second.sh(restore, "key-compromise.md", "restore-keys"))
	second.unchanged(func() { second.sh(restore) })

	// The empty line selects the generated password of the HSM admin.
	returnKeys := "echo | " + strings.Replace(bucketGuide(t, "attack-keys"), "2026-11-04T11:32:00Z", lastIntact, 1)
	t.Log(second.sh(returnKeys))
	second.sh(returnKeys)

	second.sh(applicationFunctions + requireNoBackDoors + `
		for name in later later-hsm; do
			fails decrypt "$(cat $name.key)" $name.bin
			aws kms enable-key --key-id "$(cat $name.key)"
		done
		for name in old new rotated later later-hsm; do decrypt "$(cat $name.key)" $name.bin; done
		aws cloudtrail lookup-events --lookup-attributes AttributeKey=EventName,AttributeValue=CreateKey |
			grep --file old.key
		keyward admin trail deliver; keyward admin trail verify`)
}

// The proxy is the S3 server itself, which accepts requests for any host.
func TestSetupUsesTheProxyOfTheJobs(t *testing.T) {
	network := newNetwork(t)
	server := s3test.StartMinIOIn(t, network.server)
	proxy := "http_proxy=" + server.Endpoint

	h := newUnpackagedHost(t, network)
	h.saveConfig("s3.env", server.ConfigFile)
	h.sh(writePaper + "echo AWS_ENDPOINT_URL=http://s3.invalid >>s3.env; echo 'empty: true' >host.yaml")
	setup := unattendedSetup + " --config host.yaml --backup-to s3://backups/keyward --s3-config s3.env"

	h.fails(1, proxy+" "+setup)
	h.sh("test ! -e /etc/keyward/backup-s3")

	h.sh("systemctl set-environment 'no_proxy=*.example.com, other' " + proxy + "; " + setup)
	h.sh("systemctl unset-environment http_proxy; echo " + proxy + " >>s3.env; " + setup)
	h.sh("systemctl start keyward-backup")
}
