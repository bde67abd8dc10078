package rootkey

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/secret"
)

// change returns the content of a root key file after a change of its seals.
func change(t *testing.T, content []byte, by Sealer, change func(*Seals) error) []byte {
	t.Helper()
	seals, err := OpenSeals(content, by)
	if err == nil {
		err = change(seals)
	}
	if err == nil {
		content, err = seals.Content()
	}
	if err != nil {
		t.Fatal(err)
	}
	return content
}

func adding(sealer Sealer) func(*Seals) error {
	return func(s *Seals) error {
		_, _, err := s.Add(sealer)
		return err
	}
}

func removing(id int) func(*Seals) error {
	return func(s *Seals) error {
		_, err := s.Remove(id)
		return err
	}
}

// sameRoot fails unless the sealers open the same root key.
func sameRoot(t *testing.T, want Key, content []byte, sealers ...Sealer) {
	t.Helper()
	for _, sealer := range sealers {
		got, err := Unseal(content, sealer)
		if err != nil {
			t.Errorf("%s: %v", sealer.Kind(), err)
		} else if !got.Derive("x").Equal(want.Derive("x")) {
			t.Errorf("%s opens another root key", sealer.Kind())
		}
	}
}

// TestSeals changes the seal of a root key from a passphrase, in a form that only an earlier release used, to a key file.
func TestSeals(t *testing.T) {
	const few = 10
	dir := t.TempDir()
	old, paper, file := saved("correct horse battery\r\n", few), saved("a passphrase on paper", few), KeyFile(filepath.Join(dir, "new.key"))
	first, err := Generate(sealedAsFormerly{old})
	if err != nil {
		t.Fatal(err)
	}
	root, err := Unseal(first, old)
	if err != nil {
		t.Fatal(err)
	}
	content := change(t, first, old, adding(paper))
	content = change(t, content, paper, adding(file))
	sameRoot(t, root, content, old, saved("correct horse battery", few), paper, file)
	seals, err := OpenSeals(content, file)
	if err != nil {
		t.Fatal(err)
	}
	if again, isNew, err := seals.Add(paper); again.ID != 2 || isNew || err != nil {
		t.Errorf("adding a seal again: %v, %v, %v", again, isNew, err)
	}
	for id, want := range map[int]error{3: ErrOpener, 4: ErrNoSuchSeal} {
		if _, err := seals.Remove(id); !errors.Is(err, want) {
			t.Errorf("removing %d: %v, want %v", id, err, want)
		}
	}
	content = change(t, content, file, removing(1))
	sameRoot(t, root, content, paper, file)
	if _, err := Unseal(content, old); !errors.Is(err, ErrWrongSeal) || !strings.HasSuffix(err.Error(), "2 (passphrase), 3 (key file)") {
		t.Errorf("with a removed seal: %v", err)
	}
	content = change(t, content, paper, removing(3))
	if seals, err = OpenSeals(content, paper); err != nil {
		t.Fatal(err)
	}
	if _, err := seals.Remove(2); !errors.Is(err, ErrOnlySeal) {
		t.Errorf("removing the last seal: %v", err)
	}
	content = change(t, content, paper, adding(file))
	if seals, err = OpenSeals(content, file); err != nil || !slices.Equal(seals.List(), []Seal{{2, paper.Kind(), false}, {4, "key file", true}}) {
		t.Errorf("a number was used again: %v, %v", seals, err)
	}
}

// storing is a sealer that depends on the data that it stored in its seal.
type storing struct{ passphrase }

func (storing) Kind() string { return "storing" }

func (s storing) NewKey(_ Key, salt []byte, _ bool) (key secret.Bytes, stored []byte, err error) {
	stored = random(8)
	key, err = s.ExistingKey(salt, stored)
	return key, stored, err
}

func (s storing) ExistingKey(salt, stored []byte) (secret.Bytes, error) {
	return s.stretch(string(stored), salt)
}

// TestStoredValue opens root keys with a sealer that stores something. Earlier releases must refuse these files.
func TestStoredValue(t *testing.T) {
	s, file := storing{saved("correct horse battery", 10)}, KeyFile(filepath.Join(t.TempDir(), "new.key"))
	content := generateWithoutProofs(s)
	root, err := Unseal(content, s)
	if err != nil {
		t.Fatal(err)
	}
	if f, err := parse(content); err != nil || f.Version != manySeals {
		t.Errorf("the file has version %d, %v", f.Version, err)
	}
	content = change(t, content, s, adding(file))
	sameRoot(t, root, content, s, file)
	f, err := parse(content)
	if err != nil {
		t.Fatal(err)
	}
	f.Seals[0].Stored[0] ^= 1
	if content, err = json.Marshal(f); err != nil {
		t.Fatal(err)
	}
	for _, sealer := range []Sealer{s, file} {
		if _, err := Unseal(content, sealer); err == nil {
			t.Errorf("%s opens a file with another stored value", sealer.Kind())
		}
	}
}

// TestOneSealStaysReadable adds the only seal again. Earlier releases must still open the file.
func TestOneSealStaysReadable(t *testing.T) {
	sealer := saved("correct horse battery", 10)
	content, err := Generate(sealer)
	if err != nil {
		t.Fatal(err)
	}
	if after := change(t, content, sealer, adding(sealer)); !bytes.Equal(after, content) {
		t.Errorf("the file has become %s", after)
	}
}

// TestChangedLists opens lists changed by an attacker without a seal. The attacker has another root key under the same seals.
func TestChangedLists(t *testing.T) {
	dir := t.TempDir()
	a, b := KeyFile(filepath.Join(dir, "a.key")), KeyFile(filepath.Join(dir, "b.key"))
	list := func(name string) (Key, file) {
		path := filepath.Join(dir, name)
		root, err := Create(path, a)
		if err != nil {
			t.Fatal(err)
		}
		content, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		var f file
		if err := json.Unmarshal(change(t, content, a, adding(b)), &f); err != nil {
			t.Fatal(err)
		}
		return root, f
	}
	root, good := list("root")
	_, other := list("other")
	for name, change := range map[string]func(*file){
		"nothing":       func(*file) {},
		"exchanged":     func(f *file) { f.Seals[0] = other.Seals[0] },
		"both":          func(f *file) { f.Seals = other.Seals },
		"removed":       func(f *file) { f.Seals = f.Seals[:1] },
		"added":         func(f *file) { f.Seals = append(f.Seals, other.Seals[1]) },
		"numbers":       func(f *file) { f.Seals[0].ID, f.Seals[1].ID = 2, 1 },
		"last number":   func(f *file) { f.Last = 1 },
		"no mark":       func(f *file) { f.MAC = nil },
		"no seals":      func(f *file) { f.Seals = nil },
		"short salt":    func(f *file) { f.Seals[1].Salt = f.Seals[1].Salt[1:] },
		"other version": func(f *file) { f.Version = rotated },
		"newer version": func(f *file) { f.Version = proving + 1 },
	} {
		f := good
		f.Seals = slices.Clone(good.Seals)
		change(&f)
		content, err := json.Marshal(f)
		if err != nil {
			t.Fatal(err)
		}
		if name == "nothing" {
			sameRoot(t, root, content, a, b)
			continue
		}
		for _, sealer := range []Sealer{a, b} {
			if _, err := Unseal(content, sealer); err == nil {
				t.Errorf("%s: opened", name)
			}
		}
	}
}

// TestKeyFileBesideAPassphrase opens a root key whose key file replaced a passphrase that is still in the variable.
func TestKeyFileBesideAPassphrase(t *testing.T) {
	path := filepath.Join(t.TempDir(), "seal.key")
	content, err := Generate(saved("correct horse battery", 10))
	if err == nil {
		content = change(t, content, saved("correct horse battery", 10), adding(KeyFile(path)))
		content = change(t, content, KeyFile(path), removing(1))
	}
	t.Setenv(PassphraseVariable, "correct horse battery")
	sealer, failed := ChooseSealer(path, "")
	if err := errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	if _, err := Unseal(content, sealer); err != nil {
		t.Error(err)
	}
	if err := os.WriteFile(path, bytes.Repeat([]byte{1}, size), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Unseal(content, sealer); !errors.Is(err, ErrWrongSeal) || !strings.Contains(err.Error(), "a passphrase was given") ||
		!strings.Contains(err.Error(), "the key file that was also given does not open it") {
		t.Errorf("with a wrong key file: %v", err)
	}
}
