package rootkey

import (
	"bytes"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"keyward/internal/base/secret"
)

func TestCreateThenOpen(t *testing.T) {
	dir := t.TempDir()
	path, sealer := filepath.Join(dir, "root.json"), KeyFile(filepath.Join(dir, "seal.key"))
	made, err := Create(path, sealer)
	if err != nil {
		t.Fatal(err)
	}
	sealed, err := made.Seal("test", []byte("material"))
	if err != nil {
		t.Fatal(err)
	}
	again, err := Open(path, sealer)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := again.Open("test", sealed); err != nil || string(got) != "material" {
		t.Errorf("%q, %v", got, err)
	}
	if !made.Derive("a").Equal(again.Derive("a")) || made.Derive("a").Equal(made.Derive("b")) {
		t.Error("derived keys do not depend only on root key and purpose")
	}
	for _, name := range []string{"root.json", "seal.key"} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != 0o600 {
			t.Errorf("%s: %v, %v", name, info.Mode(), err)
		}
	}
}

func TestCreateAndOpenNeverReplaceFiles(t *testing.T) {
	dir := t.TempDir()
	path, keyPath := filepath.Join(dir, "root.json"), filepath.Join(dir, "seal.key")
	if _, err := Open(path, KeyFile(keyPath)); !errors.Is(err, ErrMissing) {
		t.Errorf("opening a missing file: %v", err)
	}
	if _, err := os.Stat(keyPath); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("Open made a key file: %v", err)
	}
	if _, err := Create(path, KeyFile(keyPath)); err != nil {
		t.Fatal(err)
	}
	before := contents(t, path, keyPath)
	if _, err := Create(path, KeyFile(keyPath)); !errors.Is(err, ErrExists) {
		t.Errorf("creating twice: %v", err)
	}
	if err := os.Rename(keyPath, keyPath+".away"); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(path, KeyFile(keyPath)); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("without the key file: %v", err)
	}
	if err := os.Rename(keyPath+".away", keyPath); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(before, contents(t, path, keyPath)) {
		t.Error("a rejected call changed a file")
	}
}

func contents(t *testing.T, paths ...string) (all []byte) {
	t.Helper()
	for _, p := range paths {
		data, err := os.ReadFile(p)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, data...)
	}
	return all
}

func TestWrongSealIsReported(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "root.json")
	const few = 1000 // so that the test is quick
	right := saved("correct horse battery", few)
	if _, err := Create(path, right); err != nil {
		t.Fatal(err)
	}
	for name, sealer := range map[string]Sealer{
		"passphrase": saved("correct horse batterie", few),
		"iterations": saved("correct horse battery", few+1),
		"kind":       KeyFile(filepath.Join(dir, "seal.key")),
	} {
		if _, err := Open(path, sealer); !errors.Is(err, ErrWrongSeal) {
			t.Errorf("wrong %s: %v", name, err)
		}
	}
	if _, err := Open(path, right); err != nil {
		t.Errorf("right passphrase: %v", err)
	}
}

// saved returns a sealer for the content of a file or variable, with few iterations so that tests are quick.
func saved(content string, iterations int) passphrase {
	sealer, err := Passphrase(secret.FromString(content))
	if err != nil {
		panic(err)
	}
	p := sealer.(passphrase)
	p.iterations = iterations
	return p
}

// sealedAsFormerly seals root keys with exactly these bytes, as earlier releases did.
type sealedAsFormerly struct{ passphrase }

func (p sealedAsFormerly) NewKey(_ Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	key, err = p.stretch(string(p.saved.Expose()), salt)
	return key, nil, err
}

// TestPassphraseHoweverSaved opens root keys with one passphrase that different editors, shells and secret stores saved.
func TestPassphraseHoweverSaved(t *testing.T) {
	const few = 10
	utf16 := func(text string) string {
		file := "\xff\xfe"
		for _, c := range text {
			file += string([]byte{byte(c), 0})
		}
		return file
	}
	all := []string{
		"correct horse battery", "correct horse battery\n", "correct horse battery\r\n", "\ufeffcorrect horse battery\r\n",
		utf16("correct horse battery"), utf16("correct horse battery\r\n"),
	}
	open := func(made Sealer, content string) error {
		sealed, err := Generate(made)
		if err == nil {
			_, err = Unseal(sealed, saved(content, few))
		}
		return err
	}
	for _, made := range all {
		for _, content := range all {
			if err := open(saved(made, few), content); err != nil {
				t.Errorf("made with %q, opened with %q: %v", made, content, err)
			}
		}
	}
	for _, c := range []struct{ made, content string }{ // made: the bytes that an earlier release used
		{"correct horse battery\n", "correct horse battery\n"}, // a variable
		{"correct horse battery\n", "correct horse battery"},   // the variable without its line end
		{"correct horse battery\r\n", "correct horse battery\r\n"},
		{"correct horse battery", "correct horse battery\r\n\n"}, // a file
		{"\ufeffcorrect horse battery", "\ufeffcorrect horse battery\n"},
		{"\ufeffcorrect horse battery", "correct horse battery"},
		{utf16("correct horse battery\r\n"), utf16("correct horse battery\r\n")},
		{"correct horse battery\r\n", "correct horse battery"},
		{"eleven char\n", "eleven char\n"},
	} {
		if err := open(sealedAsFormerly{saved(c.made, few)}, c.content); err != nil {
			t.Errorf("made formerly with %q, opened with %q: %v", c.made, c.content, err)
		}
	}
	if err := open(saved("gro\xdfes Pferd\r\n", few), "gro\xdfes Pferd"); err != nil { // Windows-1252
		t.Error(err)
	}
	if _, err := Generate(saved("eleven char\n", few)); !errors.Is(err, errShort) {
		t.Errorf("a line end makes a passphrase long enough: %v", err)
	}
}

func TestEveryFieldOfTheFileIsAuthenticated(t *testing.T) {
	dir := t.TempDir()
	path, sealer := filepath.Join(dir, "root.json"), KeyFile(filepath.Join(dir, "seal.key"))
	whole := generateWithoutProofs(sealer)
	for name, change := range map[string]func(*file){
		"salt":    func(f *file) { f.Salt[0] ^= 1 },
		"sealed":  func(f *file) { f.Sealed[len(f.Sealed)-1] ^= 1 },
		"nonce":   func(f *file) { f.Sealed[3] ^= 1 },
		"version": func(f *file) { f.Version = 2 },
		"cut":     func(f *file) { f.Sealed = f.Sealed[:10] },
	} {
		var f file
		if err := json.Unmarshal(whole, &f); err != nil {
			t.Fatal(err)
		}
		change(&f)
		data, err := json.Marshal(f)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := Open(path, sealer); err == nil {
			t.Errorf("opened with a changed %s", name)
		}
	}
}

func TestKeyFileMustBePrivateAndWhole(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	for name, c := range map[string]struct {
		data []byte
		mode os.FileMode
	}{"readable by others": {make([]byte, size), 0o644}, "short": {make([]byte, size-1), 0o600}, "long": {make([]byte, size+1), 0o600}} {
		if err := os.WriteFile(path, c.data, c.mode); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(path, c.mode); err != nil {
			t.Fatal(err)
		}
		if _, _, err := KeyFile(path).NewKey(nil, nil, true); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
	for _, mode := range []os.FileMode{0o700, 0o755} {
		folder := t.TempDir()
		if err := os.Chmod(folder, mode); err != nil {
			t.Fatal(err)
		}
		if _, _, err := KeyFile(folder).NewKey(nil, nil, true); err == nil || !strings.HasSuffix(err.Error(), folder+" is a directory, not a file") {
			t.Errorf("a folder with mode %04o: %v", mode, err)
		}
	}
}

// TestKeyFileText reads key files that openssl and others write as text.
func TestKeyFileText(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	read := func(content string) ([]byte, error) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		key, err := KeyFile(path).ExistingKey(nil, nil)
		return key.Expose(), err
	}
	key := []byte("\xfb\xff0123456789abcdefghijklmnopqrst")
	digits, text := hex.EncodeToString(key), base64.StdEncoding.EncodeToString(key)
	for _, content := range []string{
		string(key), digits, digits + "\n", "\ufeff" + strings.ToUpper(digits) + "\r\n", text + "\n", base64.RawURLEncoding.EncodeToString(key),
	} {
		if got, err := read(content); err != nil || !bytes.Equal(got, key) {
			t.Errorf("%q is %x, %v", content, got, err)
		}
	}
	if got, err := read(digits[:32]); err != nil || string(got) != digits[:32] {
		t.Errorf("a file of 32 bytes is not the key itself: %x, %v", got, err)
	}
	for _, given := range []string{digits, text} {
		if _, err := KeyFile(given).ExistingKey(nil, nil); err == nil || strings.Contains(err.Error(), given) {
			t.Errorf("the key in place of its file's name: %v", err)
		}
	}
	for content, reason := range map[string]string{
		digits[:32] + "\n": "hex digits of 16 bytes", "": "0 bytes", "my passphrase\n": "14 bytes", string(key) + "\n": "33 bytes",
		strings.Repeat(text, 100): "larger than 4096 bytes",
	} {
		if _, err := read(content); err == nil || !strings.Contains(err.Error(), reason) {
			t.Errorf("%.40q: %v, want an error about %s", content, err, reason)
		}
	}
}

func TestChooseSealer(t *testing.T) {
	dir := t.TempDir()
	t.Setenv(PassphraseVariable, "")
	kind := func(passphraseFile string) string {
		sealer, err := ChooseSealer(filepath.Join(dir, "seal.key"), passphraseFile)
		if err != nil {
			t.Fatal(err)
		}
		return sealer.Kind()
	}
	if got := kind(""); got != "key file" {
		t.Error(got)
	}
	path := filepath.Join(dir, "passphrase")
	if err := os.WriteFile(path, []byte("a long passphrase\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const stretched = "passphrase (PBKDF2-SHA512, 600000)"
	if got := kind(path); got != stretched {
		t.Error(got)
	}
	t.Setenv(PassphraseVariable, "another long one")
	if got := kind(""); got != stretched {
		t.Error(got)
	}
	t.Setenv(PassphraseVariable, "short")
	if _, err := ChooseSealer("", ""); err == nil {
		t.Error("a short passphrase was accepted")
	}
}

func TestOpenRequiresThePurposeOfSeal(t *testing.T) {
	r := root{secret.New(random(size))}
	rapid.Check(t, func(t *rapid.T) {
		purpose, plain := rapid.String().Draw(t, "purpose"), rapid.SliceOf(rapid.Byte()).Draw(t, "plain")
		sealed, err := r.Seal(purpose, plain)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := r.Open(purpose, sealed); err != nil || !bytes.Equal(got, plain) {
			t.Fatalf("%x, %v", got, err)
		}
		if _, err := r.Open(purpose+"x", sealed); !errors.Is(err, ErrNotSealedHere) {
			t.Fatal("opened for another purpose")
		}
		bit := rapid.IntRange(0, len(sealed)*8-1).Draw(t, "bit")
		sealed[bit/8] ^= 1 << (bit % 8)
		if _, err := r.Open(purpose, sealed); !errors.Is(err, ErrNotSealedHere) {
			t.Fatal("opened with a flipped bit")
		}
	})
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"seal":"key file","salt":"AAAA","sealed":"AAAA"}`))
	f.Add([]byte(`{"version":2,"seals":[{"id":1,"seal":"key file","salt":"AAAA","sealed":"AAAA"}],"last":1,"mac":"AAAA"}`))
	f.Fuzz(func(t *testing.T, data []byte) {
		if got, err := parse(data); err == nil && (len(got.Seals) == 0 || len(got.Seals[0].Salt) != saltSize) {
			t.Errorf("accepted %+v", got)
		}
	})
}
