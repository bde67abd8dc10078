//go:build long

package access

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/typist"
	"keyward/internal/storage/postgrestest"
)

// platformRole has functions for a role, and for an application that uses it.
const platformRole = `
allow() { printf '{"Version":"2012-10-17","Statement":{"Effect":"Allow",%s}}' "$1"; }
ROLE=arn:aws:iam::111122223333:role/platform
create_role() {
	aws iam create-role --role-name platform --assume-role-policy-document \
		"$(allow '"Principal":{"AWS":"arn:aws:iam::111122223333:user/deployer"},"Action":"sts:AssumeRole"')" >/dev/null
}
as_role() (
	. ./deployer
	session=$(aws sts assume-role --role-arn $ROLE --role-session-name job --output text \
		--query 'Credentials.[AccessKeyId,SecretAccessKey,SessionToken]')
	read -r AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN <<<"$session"
	export AWS_ACCESS_KEY_ID AWS_SECRET_ACCESS_KEY AWS_SESSION_TOKEN
	"$@"
)
decrypt() { as_role aws kms decrypt --ciphertext-blob fileb://ciphertext >/dev/null; }
`

// lockKey recreates the only role in a new key's policy, and returns the key's ARN.
func lockKey(i *keywardtest.Installation, dir string) string {
	return strings.TrimSpace(i.Shell(dir, platformRole+`
		aws iam create-user --user-name deployer >/dev/null
		aws iam create-access-key --user-name deployer | jq -r '.AccessKey |
			"export AWS_ACCESS_KEY_ID=\(.AccessKeyId) AWS_SECRET_ACCESS_KEY=\(.SecretAccessKey)"' >deployer

		create_role
		key=$(aws kms create-key --bypass-policy-lockout-safety-check --output text --query KeyMetadata.Arn \
			--policy "$(allow '"Principal":{"AWS":"'$ROLE'"},"Action":"kms:*","Resource":"*"')")
		as_role aws kms encrypt --key-id $key --plaintext c2VjcmV0 --output text --query CiphertextBlob |
			base64 -d >ciphertext

		aws iam delete-role --role-name platform
		create_role
		echo $key`, ""))
}

func examineLock(t *testing.T, i *keywardtest.Installation, flags string) (report diagnosis.Report, findings []string) {
	t.Helper()
	out := i.Shell(t.TempDir(), "keyward doctor --json "+flags+" || true", "")
	must.Do(t, json.Unmarshal([]byte(out), &report))

	for _, part := range report.Parts() {
		for _, finding := range part.Findings {
			findings = append(findings, finding.Id)
		}
	}
	return report, findings
}

var awsCommand = regexp.MustCompile(`(?m)^ *aws kms .*$`)

// followDoctor goes from the application's error to its data with only the commands that keyward
// prints. The application calls app, and the operator calls i in a shell with more variables.
func followDoctor(t *testing.T, i, app *keywardtest.Installation, variables string) {
	dir := t.TempDir()
	key := lockKey(i, dir)

	for _, flags := range []string{"", "--key " + key} {
		report, findings := examineLock(t, i, flags)
		if len(findings) > 0 || len(report.LockedKeys) != 1 || report.LockedKeys[0].Key != key {
			t.Fatalf("doctor %s, before a request fails: %+v", flags, report)
		}
	}

	app.Await("the new role", func() bool {
		_, err := app.Paste(dir, "", platformRole+"as_role true")
		return err == nil
	})
	app.Shell(dir, platformRole+"fails decrypt", "")

	var repair []diagnosis.Step
	for _, flags := range []string{"--key " + key, ""} {
		i.Await("the finding of doctor "+flags, func() bool {
			report, findings := examineLock(t, i, flags)
			repair = report.Parts()[0].Repair
			return report.Status == diagnosis.StateBroken && slices.Equal(findings, []string{"calls-locked-key"})
		})
	}
	if len(repair) != 1 {
		t.Fatalf("the repair is %+v", repair)
	}

	must.Value(i.Paste(dir, "", variables, repair[0].Command))(t)
	app.Shell(dir, platformRole+"fails decrypt; fails as_role aws kms encrypt --plaintext c2VjcmV0 --key-id "+key, "")

	// The role's deletion explains the denial of Encrypt. It has never called Decrypt, so only the
	// unfinished reset explains that one.
	i.Await("the doctor to explain both denials", func() bool {
		report, findings := examineLock(t, i, "")
		repair = report.Parts()[0].Repair
		return slices.Equal(findings, []string{"calls-denied", "calls-denied"}) &&
			strings.Contains(fmt.Sprint(report.Clients.Findings[0].Evidence), "DeleteRole")
	})
	printed := must.Value(i.Paste(dir, "", variables, repair[0].Command))(t)

	must.Value(i.Paste(dir, "", awsCommand.FindAllString(printed, -1)...))(t)
	app.Await("the decryption", func() bool {
		_, err := app.Paste(dir, "", platformRole+"decrypt")
		return err == nil
	})

	if report, findings := examineLock(t, i, ""); len(findings)+len(report.LockedKeys) > 0 {
		t.Errorf("after the repair: %+v", report)
	}
}

func TestLockedKeyOnHost(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	followDoctor(t, i, i, "unset KEYWARD_DATA")
}

func TestLockedKeyOnNodes(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)

	database := postgrestest.Database(t, "")
	nodes := keywardtest.Nodes(t, database, 2, keywardtest.Options{})

	followDoctor(t, nodes[0], nodes[1], fmt.Sprintf("export KEYWARD_DATABASE=%q", database))
}

// TestUnlockPage follows the manual.
func TestUnlockPage(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()

	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	key := lockKey(i, dir)

	// This is how PowerShell 5 saves the output of get-key-policy.
	saved := []byte{0xff, 0xfe}
	for _, c := range []byte(`{"Policy": "{\"Statement\": {\"Effect\": \"Allow\", \"Principal\": {\"AWS\": ` +
		`\"111122223333\"}, \"Action\": \"kms:*\", \"Resource\": \"*\"}}"}` + "\r\n") {
		saved = append(saved, c, 0)
	}
	must.Do(t, os.WriteFile(filepath.Join(dir, "policy.json"), saved, 0o600))

	i.Shell(dir, "KEY="+key+`
		keyward doctor
		head -c 32 /dev/urandom >other.key
		chmod 600 other.key
		fails 1 keyward admin key reset-policy $KEY --seal-key other.key
		keyward admin key reset-policy $KEY --policy policy.json --dry-run --json |
			jq -e '.changed == false and .obstacle == "" and (.newAdministrators | length) == 2'
		fails aws kms get-key-policy --key-id $KEY --policy-name default`, "")

	const page = "../../docs/operations/restore-keys.md"
	steps := keywardtest.Script(keywardtest.Blocks(t, page, "locked-key", "sh"))
	printed := i.Shell(dir, strings.ReplaceAll(steps, "1234abcd-12ab-34cd-56ef-1234567890ab", filepath.Base(key)), "")
	typist.WantSample(t, printed, page, "locked-key")

	i.Shell(dir, "KEY="+key+`
		fails 1 keyward admin key reset-policy $KEY --policy policy.json --json >result
		jq -e '.changed == false and .obstacle == "Manageable"' result`, "")

	i.Shell(dir, platformRole+"fails decrypt\n"+awsCommand.FindString(printed)+"\ndecrypt", "")
}
