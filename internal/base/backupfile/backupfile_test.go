package backupfile

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/scale"
)

// world is a root key with two seals.
type world struct {
	root  *rootkey.Seals
	seals []rootkey.Sealer
}

func newWorld(t *testing.T) world {
	t.Helper()
	first, second := rootkey.KeyFile(filepath.Join(t.TempDir(), "one")), rootkey.KeyFile(filepath.Join(t.TempDir(), "two"))
	path := filepath.Join(t.TempDir(), "root.key")
	_, err := rootkey.Create(path, first)
	if err != nil {
		t.Fatal(err)
	}
	content, err := rootkey.Read(path)
	if err != nil {
		t.Fatal(err)
	}
	root, err := rootkey.OpenSeals(content, first)
	if err == nil {
		_, _, err = root.Add(second)
	}
	if err != nil {
		t.Fatal(err)
	}
	return world{root, []rootkey.Sealer{first, second}}
}

func (w world) write(t *testing.T, sections ...[]byte) []byte {
	t.Helper()
	var file bytes.Buffer
	to, err := NewWriter(&file, w.root)
	for n, data := range sections {
		if err == nil && n > 0 {
			err = to.NextSection()
		}
		if err == nil {
			_, err = to.Write(data)
		}
	}
	if err == nil {
		err = to.Close()
	}
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

func read(file []byte, by rootkey.Sealer) ([]byte, error) {
	_, data, err := Open(bytes.NewReader(file), by)
	if err != nil {
		return nil, err
	}
	var all bytes.Buffer
	for more := true; more && err == nil; more = data.NextSection() {
		_, err = all.ReadFrom(data)
	}
	return all.Bytes(), err
}

func TestEachSealOpensTheFile(t *testing.T) {
	w := newWorld(t)
	for _, size := range []int{0, 1, pieceSize - 1, pieceSize, pieceSize + 1, 3 * pieceSize} {
		data := bytes.Repeat([]byte("content"), size/7+1)[:size]
		file := w.write(t, data)
		for n, seal := range w.seals {
			if got, err := read(file, seal); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%d bytes with seal %d: %d bytes, %v", size, n, len(got), err)
			}
		}
	}
	other, err := rootkey.Passphrase(secret.FromString("correct horse battery"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := read(w.write(t, nil), other); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("with another seal: %v", err)
	}
}

// refused checks that a damaged file does not open.
func (w world) refused(t *testing.T, what string, at int, file []byte) {
	t.Helper()
	if _, err := read(file, w.seals[1]); err == nil {
		t.Errorf("a file that was %s at %d opens", what, at)
	}
}

func (w world) refusedAt(t *testing.T, at int, whole []byte) {
	t.Helper()
	w.refused(t, "cut", at, whole[:at])
	changed := bytes.Clone(whole)
	changed[at] ^= 1
	w.refused(t, "changed", at, changed)
}

func TestOnlyWholeFilesOpen(t *testing.T) {
	w := newWorld(t)
	short := w.write(t, []byte("keys"), []byte("events"))
	places := scale.Rounds(len(short))
	for n := range places {
		w.refusedAt(t, n*len(short)/places, short)
	}
	whole := w.write(t, make([]byte, 2*pieceSize+100))
	const sealed = prefixSize + pieceSize + tagSize
	head := len(whole) - 2*sealed - prefixSize - 100 - tagSize
	for _, at := range []int{head + sealed - 1, head + sealed, head + sealed + 1, head + 2*sealed, len(whole) - 1} {
		w.refusedAt(t, at, whole)
	}
	w.refused(t, "continued", len(whole), append(bytes.Clone(whole), 0))
	first, second, last := whole[head:head+sealed], whole[head+sealed:head+2*sealed], whole[head+2*sealed:]
	w.refused(t, "reordered", head, slices.Concat(whole[:head], second, first, last))
	w.refused(t, "shortened", head, slices.Concat(whole[:head], second, last))
}

func TestDamageSparesEarlierSections(t *testing.T) {
	w := newWorld(t)
	whole := w.write(t, []byte("keys"), []byte("events"))
	for at := len(whole) - prefixSize - len("events") - tagSize; at < len(whole); at++ {
		changed := bytes.Clone(whole)
		changed[at] ^= 1
		for _, file := range [][]byte{changed, whole[:at]} {
			if got, err := read(file, w.seals[0]); string(got) != "keys" || !errors.Is(err, ErrDamaged) {
				t.Errorf("damaged at %d: %q, %v", at, got, err)
			}
		}
	}
}

func FuzzOpen(f *testing.F) {
	f.Add([]byte(magic + "\x01\x00\x00\x00\x02{}"))
	f.Fuzz(func(t *testing.T, file []byte) {
		if _, err := read(file, rootkey.KeyFile(filepath.Join(t.TempDir(), "none"))); err == nil {
			t.Error("a file without a root key opens")
		}
	})
}
