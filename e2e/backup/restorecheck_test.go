//go:build long

package backup

import (
	"database/sql"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/kms"
	_ "modernc.org/sqlite"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// check checks the complete backup, and then one of an installation that lacks a byte of three keys. An interrupted check leaves nothing, and
// a killed one nothing after the next.
func (b backups) check() {
	b.t.Helper()
	plain, rotated, stored := apitest.CreateKey(b.t, b.i), apitest.CreateKey(b.t, b.i), exampletest.CreateKey(b.t, b.i)
	if _, err := b.i.KMS().RotateKeyOnDemand(b.t.Context(), &kms.RotateKeyOnDemandInput{KeyId: rotated}); err != nil {
		b.t.Fatal(err)
	}
	b.change(`UPDATE kms_key SET wrapped = substr(wrapped, 1, length(wrapped) - 1) WHERE id = ?`, plain)
	b.change(`UPDATE kms_key SET backing_key_id = substr(backing_key_id, 3) WHERE id = ?`, stored)
	b.i.Await("the rotation", func() bool { // the last four characters of the earlier material have one byte
		return b.change(`UPDATE kms_key SET details = json_set(details, '$.others[0].wrapped', substr(details ->> '$.others[0].wrapped', 1, 96))
			WHERE id = ? AND details ->> '$.others[0].wrapped' <> ''`, rotated)
	})
	b.i.Shell(b.dir, "keyward admin backup --to damaged.kwb --passphrase-file passphrase || test $? = 75", "")

	for _, key := range []*string{plain, rotated, stored} { // later backups have no faults
		b.change(`DELETE FROM kms_key WHERE id = ?`, key)
	}

	command := []string{"admin", "restore", "--check", "damaged.kwb", "--passphrase-file", "passphrase"}
	before := b.files()
	b.i.Shell(b.dir, "export TMPDIR=$PWD; keyward "+strings.Join(command, " ")+` & until compgen -G "keyward-temporary-*/keyward.db"; do kill -0 $!; done
		kill -TERM $! || :
		wait $! || :
		fails compgen -G "keyward-temporary-*"`, "")
	b.killAt(b.path("keyward-temporary-*/keyward.db"), command...)
	said := b.i.Shell(b.dir, "export TMPDIR=$PWD; fails keyward "+strings.Join(command, " "), "")
	for _, want := range []string{
		*plain + ": its key material is missing or corrupted\n", *rotated + ": its key material ", *stored + ": its backing key ",
		" verified, 3 broken.\n",
	} {
		if !strings.Contains(said, want) {
			b.t.Errorf("the check of a backup that lacks keys does not say %q:\n%s", want, said)
		}
	}
	command[3] = b.complete()[0]
	said = b.i.Shell(b.dir, "export TMPDIR=$PWD; keyward "+strings.Join(command, " "), "")
	if !strings.Contains(said, " keys: all verified.\nExampleKeyStore: 1 of 1 keys are in the cluster's backup.\n") {
		b.t.Errorf("the check of a complete backup: %s", said)
	}
	if after := b.files(); !maps.Equal(after, before) {
		b.t.Errorf("checks have changed files: %v, before: %v", after, before)
	}
}

// change changes records in the database of the running installation. It reports whether it found any.
func (b backups) change(statement string, args ...any) bool {
	b.t.Helper()
	keywardtest.EditsRecords(b.t)
	db, err := sql.Open("sqlite", "file:"+filepath.Join(b.i.Data, "keyward.db")+"?_pragma=busy_timeout(10000)")
	if err != nil {
		b.t.Fatal(err)
	}
	result, err := db.Exec(statement, args...)
	if err := errors.Join(err, db.Close()); err != nil {
		b.t.Fatal(err)
	}
	changed, _ := result.RowsAffected() // never fails for SQLite
	return changed > 0
}

// files returns the sizes and times of all files in the folder.
func (b backups) files() map[string]string {
	b.t.Helper()
	all := make(map[string]string)
	err := fs.WalkDir(os.DirFS(b.dir), ".", func(path string, e fs.DirEntry, err error) error {
		if err != nil || e.IsDir() {
			return err
		}
		info, err := e.Info()
		if err == nil {
			all[path] = fmt.Sprint(info.Size(), info.ModTime())
		}
		return err
	})
	if err != nil {
		b.t.Fatal(err)
	}
	return all
}
