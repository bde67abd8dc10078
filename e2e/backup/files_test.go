//go:build long

package backup

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
)

// TestBackupsLeaveOthersFiles backs up an installation, a copy of its directory and a restored installation to the same places.
func TestBackupsLeaveOthersFiles(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	options := keywardtest.Options{Args: []string{"--empty", "--seal-key", filepath.Join(dir, "seal.key")}}
	const functions = `backup() { keyward admin backup --seal-key seal.key "$@"; }
		refused() { fails backup --to "$1" --close 2>said; grep "$1 already exists and will not be overwritten: $2" said; keyward admin ready; }
		`
	original := keywardtest.Start(t, options)
	original.Stop()
	original.Shell(dir, "cp -a "+original.Data+" copy", "")
	original.Up()
	original.Shell(dir, functions+`mkdir all
		first=$(backup --to all); test -e "$first"
		backup --to all --keep 1 >second
		test ! -e "$first"
		backup --to nightly.kwb
		backup --to nightly.kwb
		cp nightly.kwb saved.kwb
		refused saved.kwb 'it was renamed from "nightly.kwb"'
		keyward admin restore nightly.kwb --data restored --seal-key seal.key
		backup --to later.kwb`, "")
	original.Stop()

	for data, script := range map[string]string{
		"new":      `refused later.kwb 'it is a backup of another installation'`,
		"copy":     `refused later.kwb 'it is a backup of a copy'`,
		"restored": `refused later.kwb 'it is a backup of a copy'; backup --to nightly.kwb`,
	} {
		options.Data = filepath.Join(dir, data)
		other := keywardtest.Start(t, options)
		other.Shell(dir, functions+script+`; backup --to all --keep 1; test -e "$(cat second)"`, "")
		other.Stop()
	}
}

// backUpIncomplete makes backups of an installation whose HSMs are gone. They replace no file, do not count, and stay known as incomplete.
func (b backups) backUpIncomplete() {
	b.t.Helper()
	complete, noted := b.complete()[0], lastBackup(b.t, b.i)
	b.i.Shell(b.dir, `incomplete() {
			status=0
			keyward admin "$@" --passphrase-file passphrase >printed 2>said || status=$?
			cat said >&2
			test $status = 75
			grep 'warning: no HSM in cluster-' said
		}
		before=$(cksum damaged.kwb `+complete+`)
		incomplete backup --to . --keep 1
		incomplete backup --to damaged.kwb
		test "$(cat printed)" = damaged-incomplete.kwb
		test "$(cksum damaged.kwb `+complete+`)" = "$before"
		incomplete restore --check damaged-incomplete.kwb
		incomplete restore damaged-incomplete.kwb --data incomplete
		grep '^keyward up ' printed`, "")
	if lastBackup(b.t, b.i) != noted {
		b.t.Error("an incomplete backup counts as the last one")
	}
}

// checkHsmLogs checks that the restored directory has the audit logs of both HSMs.
func (b backups) checkHsmLogs() {
	b.t.Helper()
	logs := b.i.Shell(b.dir, `for log in restored/hsm-audit/hsm-*.log.gz; do gzip -dc $log | grep -c CN_LOGIN; done`, "")
	if len(strings.Fields(logs)) != 2 {
		b.t.Errorf("logins in the restored audit logs: %q", logs)
	}
}

// TestOnlyTheFirstStartDecidesAboutTheExample starts an installation that began with --empty, and its restored copy, without that flag.
func TestOnlyTheFirstStartDecidesAboutTheExample(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	seal := []string{"--seal-key", filepath.Join(dir, "seal.key")}
	first := keywardtest.Start(t, keywardtest.Options{Args: append(seal, "--empty")})
	first.Shell(dir, "keyward admin backup --to b.kwb --seal-key seal.key; keyward admin restore b.kwb --data restored --seal-key seal.key", "")
	first.Stop()
	for _, data := range []string{first.Data, filepath.Join(dir, "restored")} {
		i := keywardtest.Start(t, keywardtest.Options{Args: seal, Data: data})
		if page, err := i.KMS().DescribeCustomKeyStores(t.Context(), nil); err != nil || len(page.CustomKeyStores) > 0 {
			t.Errorf("%s has a key store, or %v", data, err)
		}
		i.Stop()
	}
}

// TestCheckCountsKeysOfHsms checks a file with a key pair, and with an older backup of the cluster that has a deleted key. The test makes that
// backup a fork, and the deleted key the material of a KMS key.
func TestCheckCountsKeysOfHsms(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	dir := t.TempDir()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--seal-key", filepath.Join(dir, "seal.key")}})
	b := backups{t: t, i: i, dir: dir}
	exampletest.CreateKey(t, i)
	lost := exampletest.CreateKey(t, i)
	i.Shell(dir, `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN="admin:$(cat `+i.Data+`/ExampleKeyStore/admin-password)"
		keyward cloudhsm-cli user create --username web --role crypto-user --password password1
		export CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=web:password1
		keyward cloudhsm-cli key generate-asymmetric-pair ec --curve prime256v1 --public-label public --private-label private
		keyward cloudhsm-cli key generate-symmetric aes --label old --key-length-bytes 32 --attributes id=0x0123
		keyward admin backup --to b.kwb --seal-key seal.key
		keyward cloudhsm-cli key delete --filter attr.label=old`, "")
	said := i.Shell(dir, "keyward admin restore --check b.kwb --seal-key seal.key", "")
	if !strings.Contains(said, ": the cluster backup contains 3 keys stored only in HSMs.\n") {
		t.Errorf("the check: %s", said)
	}
	if _, err := i.KMS().CreateAlias(t.Context(), &kms.CreateAliasInput{AliasName: new("alias/shop"), TargetKeyId: lost}); err != nil {
		t.Fatal(err)
	}
	b.change(`UPDATE cluster_copy SET kind = ? WHERE kind = ''`, new("fork"))
	b.change(`UPDATE kms_key SET backing_key_id = '0123' WHERE id = ?`, lost)
	i.AcceptRecords()
	said = i.Shell(dir, "keyward admin backup --to b.kwb --seal-key seal.key; keyward admin restore --check b.kwb --seal-key seal.key 2>&1", "")
	if !strings.Contains(said, " contains 1 key missing from the cluster.\n") || !strings.Contains(said, " in the file has it\n") || !strings.Contains(said, " (alias/shop)") {
		t.Errorf("the check of a file with a fork: %s", said)
	}
}
