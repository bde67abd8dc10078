//go:build long

package seals

import (
	"crypto/rand"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/tpmtest"
	"keyward/internal/storage/postgrestest"
)

// sealShell is an installation whose commands run in one directory.
type sealShell struct {
	*keywardtest.Installation
	t   *testing.T
	dir string
}

// says runs a script, and checks that its output has the texts. The output ends with the script's status, and has no line breaks.
func (s sealShell) says(script string, texts ...string) string {
	s.t.Helper()
	out := strings.Join(strings.Fields(s.Shell(s.dir, "exec 2>&1; umask 077; set +e; (set -e; "+script+"\n); echo status $?", "")), " ")
	keywardtest.WantTexts(s.t, out, texts...)
	return out
}

// obey runs the doctor's command that adds a seal.
func (s sealShell) obey(texts ...string) {
	s.t.Helper()
	s.says(`fails keyward doctor --json >report
		repair=$(jq -r '.installation[].repair[]?.command // empty' report | grep -m1 'seal add')
		eval "$repair"`, texts...)
}

// TestClearedTPM clears the only seal of a running installation, and follows the doctor.
func TestClearedTPM(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	m := tpmtest.Start(t)
	options := keywardtest.Options{Args: []string{"--empty", "--seal", m.Seal}}
	s := sealShell{keywardtest.Start(t, options), t, t.TempDir()}
	ciphertext := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
	backup := "keyward admin backup --to . --passphrase-file paper --seal " + m.Seal
	s.says("echo correct horse battery staple >paper; "+backup+"; keyward doctor", "✓ startup seal 1 (TPM", "✓ backup seal 1 (TPM", "status 0")
	s.says("fails keyward admin seal add --new-seal-key thief.key; test ! -e thief.key", "does not open the root key", "status 0")

	m.Clear()
	s.says("keyward doctor", "Do not stop keyward", "has its own passphrase, which was not tested", "status 3")
	keywardtest.WantTexts(t, apitest.Scrape(t, s.Installation), "keyward_next_start_unlocks 0")
	if out := s.says("keyward admin rotate-root-key", "Do not stop keyward", "status 1"); strings.Contains(out, "for the seals") {
		t.Errorf("the rotation reports success: %s", out)
	}
	s.obey("added seal 2 (TPM", "can unlock the root key again at the next startup", "status 0")
	s.says("keyward admin seal remove 1 --yes --seal "+m.Seal, "seal 2 cannot unlock the last backup", "status 0")
	s.says(backup+"; keyward doctor", "✓ installation", "status 0")
	s.Await("the events", func() bool {
		out := s.says("aws cloudtrail lookup-events --query 'Events[].EventName' --output text")
		return strings.Contains(out, "RescueRootKey") && strings.Contains(out, "AddSeal")
	})
	s.Stop()
	options.Data = s.Data
	apitest.CheckDecrypts(t, keywardtest.Start(t, options), ciphertext)
}

// TestBackupAfterAChangeOfSeals changes the seal as docs/operations/seals.md says, but forgets the backup.
func TestBackupAfterAChangeOfSeals(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	s := sealShell{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seal-key", filepath.Join(dir, "old")}}), t, dir}
	s.says("keyward admin backup --to . --seal-key old && keyward admin seal add --seal-key old --new-seal-key new && keyward doctor", "✓ backup seal 1", "status 0")
	s.Stop()
	s.Installation = keywardtest.Start(t, keywardtest.Options{Data: s.Data, Args: []string{"--seal-key", filepath.Join(dir, "new")}})
	s.says("keyward admin seal remove 1 --seal-key new", "seal 2 cannot unlock the last backup: make a new backup", "after the new backup, delete", "status 0")
	s.says("keyward doctor", "✓ startup seal 2", "! backup at risk", "keyward admin backup", "status 3")
	keywardtest.WantTexts(t, apitest.Scrape(t, s.Installation), "keyward_last_backup_opens 0")
	s.says("keyward admin backup --to . --seal-key new && keyward doctor", "✓ backup seal 2", "status 0")
	if out := s.says("keyward admin seal add --seal-key new --new-seal-key third && keyward admin seal remove 3 --seal-key new", "status 0"); strings.Contains(out, "new backup") {
		t.Errorf("the last backup opens, but: %s", out)
	}
	const skipped = "not checked · the installation: this requires"
	out := s.says(`account=$(keyward admin create-account --account 444455556666)
		eval "$account"; keyward doctor`, skipped, "status 0")
	if strings.Contains(strings.Replace(out, skipped, "", 1), "installation") {
		t.Errorf("another account sees %s", out)
	}
	s.says("keyward admin seal add --seal-key new --new-seal-key fourth && keyward admin seal remove 2 --seal-key fourth --yes && keyward doctor", "do not add it again", "status 3")
}

// TestLostRootKeyOfARunningServer has no backup, and loses the seal together with root.key.
func TestLostRootKeyOfARunningServer(t *testing.T) {
	t.Parallel()
	options := keywardtest.Options{Args: []string{"--empty"}}
	s, stranger := sealShell{keywardtest.Start(t, options), t, t.TempDir()}, keywardtest.Start(t, options)
	ciphertext := apitest.EncryptText(t, s.Installation, apitest.CreateKey(t, s.Installation))
	s.says("cp "+stranger.Data+`/root.key "$KEYWARD_DATA"; keyward doctor`, "The stored root key cannot be used", "restore-root-key", "status 3")
	s.says("keyward admin restore-root-key && keyward doctor", "the former root.key is now", "has unlocked it with its seal", "status 0")
	s.says(`rm "$KEYWARD_DATA"/{root,seal}.key; keyward admin restore-root-key`, "could not unlock it", "status 1")
	s.obey("added seal 2 (key file)", "status 0")
	s.Stop()
	apitest.CheckDecrypts(t, keywardtest.Start(t, keywardtest.Options{Data: s.Data}), ciphertext)
}

// TestSealThroughAPipe checks that no seal check reads a pipe, on which it would wait.
func TestSealThroughAPipe(t *testing.T) {
	t.Parallel()
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := syscall.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	go func() { _ = os.WriteFile(pipe, []byte("correct horse battery staple"), 0o600) }() // without it, the start fails
	s := sealShell{keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--seal-passphrase-file", pipe}}), t, t.TempDir()}
	s.says("keyward doctor", "? startup not checked: the seal was not tested", "status 0")
	if strings.Contains(apitest.Scrape(t, s.Installation), "keyward_next_start_unlocks") {
		t.Error("the metrics have a result without a check")
	}
}

// TestDeadSealOfANode lets one node's doctor find the lost key file of another, which then adds a passphrase.
func TestDeadSealOfANode(t *testing.T) {
	t.Parallel()
	url := postgrestest.Database(t, "")
	s := sealShell{keywardtest.Nodes(t, url, 1, keywardtest.Options{})[0], t, t.TempDir()}
	s.says(`keyward admin seal add --database "$DATABASE" --seal-key "$SEAL_KEY" --new-seal-key own`, "status 0")
	other := s.Join(url, keywardtest.Options{Seal: filepath.Join(s.dir, "own")})
	s.says("keyward doctor", "seal 1 (key file) unlocks", "seal 2 (key file) unlocks", "status 0")
	const addPaper = `echo correct horse battery staple >paper; keyward admin seal add --database "$DATABASE" --new-seal-passphrase-file paper`
	s.says(addPaper, "a seal is required to unlock the root key", "status 1")

	s.says("rm own; keyward doctor", "seal 1 (key file) unlocks", "("+strings.TrimPrefix(other.Endpoint, "http://")+"): Do not stop keyward",
		"--database-from-env", "status 3")
	keywardtest.WantTexts(t, apitest.Scrape(t, s.Installation), "keyward_next_start_unlocks 1")
	keywardtest.WantTexts(t, apitest.Scrape(t, other), "keyward_next_start_unlocks 0")
	s.says(addPaper, "added seal 3 (passphrase)", "at the next startup, specify the new seal", "status 0")
	s.says("keyward doctor", "status 3")
	other.Stop()
	s.Join(url, keywardtest.Options{Seal: filepath.Join(s.dir, "own"), Args: []string{"--seal-passphrase-file", filepath.Join(s.dir, "paper")}})
	s.says(`keyward admin seal remove 2 --database "$DATABASE" --seal-passphrase-file paper && keyward doctor`, "seal 3 (passphrase) unlocks", "status 0")
}

// TestSealCheckWithoutTheDatabase checks that an outage is not taken for the loss of the root key.
func TestSealCheckWithoutTheDatabase(t *testing.T) {
	t.Parallel()
	proxy := postgrestest.NewProxy(t, postgrestest.Database(t, ""), nil)
	key := filepath.Join(t.TempDir(), "key")
	if err := os.WriteFile(key, []byte(rand.Text() + rand.Text())[:32], 0o600); err != nil {
		t.Fatal(err)
	}
	c := installation.Config{Database: proxy.URL, SealConfig: installation.SealConfig{SealKey: key}, Log: slog.New(slog.DiscardHandler)}
	i, err := installation.Open(t.Context(), c, installation.Options{Mode: installation.Start})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = i.Close() }() // its connections may be broken
	proxy.Cut()
	defer proxy.Mend()
	if check := i.TryStart(t.Context()); check.Untried == "" {
		t.Errorf("the check is %+v, want none", check)
	}
}
