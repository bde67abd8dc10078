package storagetest

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlstore"
)

// Purge tests that deleted material and backups leave the files in dir, and that all else stays. flush makes the database write its files.
func Purge(t *testing.T, db *sqlstore.DB, dir string, flush func()) {
	p := &purgeTest{T: t, db: db, dir: dir, flush: flush}
	p.expect(sqlstore.Remains{})
	all := make([]*keys.Key, 600) // enough for rows to move between pages
	p.change(len(all), func(tx keys.Tx, i int) error {
		all[i] = newKey(here)
		all[i].Material.Wrapped = secretText(i)
		all[i].Others = []keys.MaterialRecord{{ID: "other", Wrapped: secretText(i + len(all))}}
		return tx.InsertKey(all[i])
	})
	p.change(len(all), func(tx keys.Tx, i int) error {
		all[i].Description = rand.Text()[:i%20]
		return tx.UpdateKey(all[i])
	})
	p.expect(sqlstore.Remains{})
	p.requireSecrets(2 * len(all))
	for round, remove := range []func(keys.Tx, *keys.Key) error{
		func(tx keys.Tx, k *keys.Key) error { k.Material.Wrapped = nil; return tx.UpdateKey(k) },
		func(tx keys.Tx, k *keys.Key) error { k.Others[0].Wrapped = nil; return tx.UpdateKey(k) },
	} {
		p.change(len(all)/2, func(tx keys.Tx, i int) error { return remove(tx, all[i]) })
		p.purge(sqlstore.Remains{Material: true}, 2*len(all)-(round+1)*len(all)/2)
	}
	const living = 100
	p.change(len(all)-living, func(tx keys.Tx, i int) error { return tx.DeleteKey(all[i]) })
	p.purge(sqlstore.Remains{Material: true}, 2*living)

	must.Do(p, db.CloudHSM().Change(t.Context(), nil, func(tx cloudhsm.Tx) error {
		return errors.Join(tx.PutBackupPart("backup", 0, bytes.Repeat(secretText(9999), 2000)), tx.DeleteLastBackupPart("backup"))
	}))
	p.purge(sqlstore.Remains{Backups: true}, 2*living)
	for _, want := range all[len(all)-living:] {
		if got, err := db.KMS().Key(t.Context(), here, want.ID); err != nil || !bytes.Equal(got.Material.Wrapped, want.Material.Wrapped) {
			t.Fatalf("a key that was not deleted: %v, %v", got, err)
		}
	}
}

type purgeTest struct {
	*testing.T
	db    *sqlstore.DB
	dir   string
	flush func()
}

// secretText returns a text that secretPattern finds, also in Base64.
func secretText(n int) []byte { return fmt.Appendf(nil, "SECRET%06d", n) }

var secretPattern = regexp.MustCompile(`SECRET\d{6}|U0VDUkVU[[:alnum:]]{8}`)

// change calls do n times in one transaction.
func (p *purgeTest) change(n int, do func(tx keys.Tx, i int) error) {
	p.Helper()
	must.Do(p, p.db.KMS().Change(p.Context(), nil, func(tx keys.Tx) (err error) {
		for i := 0; i < n && err == nil; i++ {
			err = do(tx, i)
		}
		return err
	}))
}

func (p *purgeTest) expect(want sqlstore.Remains) {
	p.Helper()
	if got, err := p.db.Remains(p.Context()); got != want || err != nil {
		p.Fatalf("the remains are %+v, want %+v; error: %v", got, want, err)
	}
}

func (p *purgeTest) purge(before sqlstore.Remains, secrets int) {
	p.Helper()
	p.expect(before)
	must.Do(p, p.db.Purge(p.Context()))
	p.expect(sqlstore.Remains{})
	p.requireSecrets(secrets)
}

// requireSecrets counts the different results of secretText in the files.
func (p *purgeTest) requireSecrets(want int) {
	p.Helper()
	p.flush()
	found := make(map[string]bool)
	must.Do(p, filepath.WalkDir(p.dir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		content, err := os.ReadFile(path)
		for _, prefix := range []string{"SECRET", base64.StdEncoding.EncodeToString([]byte("SECRET"))} {
			for _, rest := range bytes.Split(content, []byte(prefix))[1:] { // much faster than the pattern alone
				found[secretPattern.FindString(prefix+string(rest[:min(8, len(rest))]))] = true
			}
		}
		return err
	}))
	if delete(found, ""); len(found) != want {
		p.Fatalf("the files have %d secrets, want %d", len(found), want)
	}
}
