package rootkey

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
)

// edit returns a content with changed members.
func edit(content []byte, change func(*file)) []byte {
	var f file
	if err := json.Unmarshal(content, &f); err != nil {
		panic(err)
	}
	change(&f)
	return must.Get(json.Marshal(f))
}

// twoSeals returns a root key with a key file and a passphrase, as 0.5.0 has made it.
func twoSeals(t *testing.T) (content []byte, key, paper Sealer) {
	dir := t.TempDir()
	key, paper = KeyFile(filepath.Join(dir, "seal.key")), saved("correct horse battery", 10)
	return change(t, generateWithoutProofs(key), key, adding(paper)), key, paper
}

func TestRotation(t *testing.T) {
	content, key, paper := twoSeals(t)
	stolen, running := must.Get(Unseal(content, key)), must.Get(Unseal(content, paper))
	running.Follow(func() ([]byte, error) { return content, nil })
	old := must.Get(stolen.Seal("p", []byte("old")))
	covered := old
	for number := 2; number <= 4; number++ {
		before := must.Get(Unseal(content, key))
		content = change(t, content, key, (*Seals).Rotate)
		now := must.Get(Unseal(content, key))
		if now.Newest().Number != number || !now.Derive("x").Equal(stolen.Derive("x")) {
			t.Fatalf("secret %v, or derived keys have changed", now.Newest())
		}
		earlier := covered
		covered = must.Get(now.Cover(covered, now.Newest()))
		other := KeyFile(filepath.Join(t.TempDir(), "other.key"))
		for _, r := range []*Ring{
			now, running, must.Get(Unseal(content, paper)), must.Get(Unseal(change(t, content, key, adding(other)), other)),
			must.Get(Unseal(must.Get(must.Get(OpenSeals(content, paper)).Replace(other)), other)),
		} {
			for _, data := range [][]byte{old, earlier, covered, must.Get(now.Seal("p", []byte("old")))} {
				if plain, err := r.Open("p", data); string(plain) != "old" {
					t.Errorf("secret %d: %q, %v", number, plain, err)
				}
			}
		}
		for _, data := range [][]byte{covered, must.Get(now.Seal("p", nil))} {
			if _, err := before.Open("p", data); !errors.Is(err, ErrNotSealedHere) {
				t.Errorf("the root key from before secret %d: %v", number, err)
			}
		}
		if must.Get(now.DeriveFor(content, "x")).Equal(before.all()[number-2].Derive("x")) {
			t.Error("the key of a backup has not changed")
		}
	}
	if bare := must.Get(running.Cover(covered, FirstSecret)); !bytes.Equal(bare, old) {
		t.Error("earlier releases cannot read what the first secret covers")
	}
}

func TestRemovedSealOpensNoNewSecret(t *testing.T) {
	content, key, paper := twoSeals(t)
	stolen := must.Get(Unseal(content, key))
	content = change(t, content, paper, removing(1))
	if err := must.Get(stolen.Reopen(content)).Rotate(); !errors.Is(err, ErrSealRemoved) {
		t.Errorf("rotating: %v", err)
	}
	if _, err := stolen.Reopen(change(t, content, paper, (*Seals).Rotate)); !errors.Is(err, ErrSealRemoved) {
		t.Errorf("reading the new secret: %v", err)
	}
}

// TestListsOfAThief gives a process files that were written with only the first secret.
func TestListsOfAThief(t *testing.T) {
	old, key, paper := twoSeals(t)
	content := change(t, old, key, (*Seals).Rotate)
	running := must.Get(Unseal(content, key))
	forked := change(t, old, paper, (*Seals).Rotate)
	for name, forged := range map[string][]byte{
		"the old file":   old,
		"another secret": forked,
		"a longer ring":  change(t, forked, paper, (*Seals).Rotate),
		"a public key":   edit(content, func(f *file) { f.Seals[1].Public = f.Seals[0].Public; f.MAC = f.mac(running.all()[:1]) }),
	} {
		if _, err := running.Reopen(forged); err == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	if err := must.Get(Unseal(forked, key)).Require(running.Newest()); !errors.Is(err, ErrLacksSecret) {
		t.Errorf("a copy that was rotated separately: %v", err)
	}
}

// TestSealsOfEarlierReleases drops the public keys, as these releases do, or replaces one without the root key.
func TestSealsOfEarlierReleases(t *testing.T) {
	whole, key, paper := twoSeals(t)
	for _, content := range [][]byte{
		edit(whole, func(f *file) {
			f.Seals[0].Public, f.Seals[0].Proof, f.Seals[1].Public, f.Seals[1].Proof = nil, nil, nil, nil
		}),
		edit(whole, func(f *file) { f.Seals[1].Public, f.Seals[1].Proof = f.Seals[0].Public, f.Seals[0].Proof }),
	} {
		if err := must.Get(OpenSeals(content, key)).Rotate(); !errors.Is(err, ErrNoPublicKey) || !strings.HasSuffix(err.Error(), ": 2 (passphrase)") {
			t.Errorf("rotating: %v", err)
		}
		content = change(t, content, paper, func(s *Seals) error { s.Publish(); return nil })
		must.Get(Unseal(change(t, content, key, (*Seals).Rotate), paper))
	}
}

// TestRotatedFileStaysReadable opens a file that was rotated twice. The derivation of key pairs must never change.
func TestRotatedFileStaysReadable(t *testing.T) {
	r := must.Get(Open("testdata/rotated.json", saved("correct horse battery", 10)))
	if plain, err := r.Open("p", must.Get(os.ReadFile("testdata/covered"))); string(plain) != "text" {
		t.Errorf("%q, %v", plain, err)
	}
}
