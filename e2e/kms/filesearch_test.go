//go:build long

package kms

import (
	"bytes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"keyward/internal/base/backupfile"
	"keyward/internal/base/crypto/xaes"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/cloudhsm/fleet"
)

// fileSearch reads all files of an installation as the owner of its seal could. It uses no manifest that the installation has stored.
type fileSearch struct {
	t    *testing.T
	data *installation.Installation // read-only, with the root key
	dirs []string
	// log and snapshot are the keys of the only cluster's files.
	log, snapshot cipher.AEAD
}

// newFileSearch opens an installation, and takes the masking key from the device file of one of its HSMs.
func newFileSearch(t *testing.T, c installation.Config, hsmID string, dirs ...string) *fileSearch {
	s := &fileSearch{t: t, dirs: dirs, data: must.Get(installation.Open(t.Context(), c, installation.Options{Mode: installation.Read}))}
	t.Cleanup(func() { _ = s.data.Close() })
	s.data.Root = must.Get(installation.ReadSeals(t.Context(), c)).Key()
	derive := func(master, salt []byte, purpose string) cipher.AEAD {
		return must.Get(xaes.New(must.Get(hkdf.Key(sha256.New, master, salt, "keyward hsm "+purpose+" v1", xaes.KeySize))))
	}
	read := func(name string) []byte { return must.Get(os.ReadFile(filepath.Join(c.Data, "hsms", hsmID, name))) }
	var device struct {
		Secrets struct {
			MaskingKey []byte `cbor:"1,keyasint"`
		} `cbor:"8,keyasint"`
	}
	plain := unsealed(derive(must.Get(s.data.PlatformSecret(hsmID)), read("device.salt"), "device file"), read("device.sealed"), nil)
	if err := cbor.Unmarshal(plain, &device); err != nil {
		t.Fatal(err)
	}
	s.log, s.snapshot = derive(device.Secrets.MaskingKey, nil, "replication log"), derive(device.Secrets.MaskingKey, nil, "snapshot")
	return s
}

// unsealed returns nil if the data does not open.
func unsealed(key cipher.AEAD, sealed, context []byte) []byte {
	if len(sealed) < xaes.NonceSize {
		return nil
	}
	plain, _ := key.Open(nil, sealed[:xaes.NonceSize], sealed[xaes.NonceSize:], context)
	return plain
}

// filesWith returns the files that have one of the needles, as they are or after decryption.
func (s *fileSearch) filesWith(needles ...[]byte) (found []string) {
	for _, dir := range s.dirs {
		err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
			var content []byte
			if err == nil && d.Type().IsRegular() {
				content, err = os.ReadFile(path)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil // removed meanwhile
			}
			plain := s.decrypt(path, content)
			if slices.ContainsFunc(needles, func(n []byte) bool { return bytes.Contains(plain, n) || bytes.Contains(content, n) }) {
				found = append(found, path)
			}
			return err
		})
		if err != nil {
			s.t.Fatal(err)
		}
	}
	return found
}

// decrypt returns the plaintext of a backup file, of an HSM's snapshot, or of all entries in an HSM's log.
func (s *fileSearch) decrypt(path string, content []byte) (plain []byte) {
	if data, err := backupfile.OpenWithKey(bytes.NewReader(content), s.data.Root); err == nil {
		for more := true; more; more = data.NextSection() {
			section := must.Get(zstd.NewReader(data))
			plain = append(plain, must.Get(io.ReadAll(section))...)
			section.Close()
		}
		return plain
	}
	if !strings.Contains(path, "/hsms/") {
		return nil
	}
	plain = unsealed(s.snapshot, content, nil)
	// An entry has its command and then its extensions, each after its length. Trying each offset also finds entries that the log has dropped.
	for rest := bytes.TrimRight(content, "\x00"); len(rest) > 0; rest = rest[1:] {
		command, after := lengthPrefixed(rest)
		extensions, _ := lengthPrefixed(after)
		for n := 0; len(command) < 4096 && len(extensions) < 128 && n <= len(extensions); n += 8 { // the command is bound to their end
			plain = append(plain, unsealed(s.log, command, extensions[n:])...)
		}
	}
	return plain
}

func lengthPrefixed(data []byte) (field, rest []byte) {
	length, n := binary.Uvarint(data)
	if n <= 0 || length > uint64(len(data)-n) {
		return nil, nil
	}
	return data[n : n+int(length)], data[n+int(length):]
}

// clusterBackupsWith opens each backup of a cluster in the database, and returns the contents of those that have a key with a label, by ID.
func (s *fileSearch) clusterBackupsWith(label string) map[string][]byte {
	ctx, store := s.t.Context(), s.data.DB.CloudHSM()
	found := make(map[string][]byte)
	for _, b := range must.Get(store.AllBackups(ctx)) {
		var contents bytes.Buffer
		if b.Content.Size == 0 || cloudhsm.ReadContents(ctx, store, b, &contents) != nil {
			continue // it is being made or removed
		}
		path := filepath.Join(s.t.TempDir(), b.ID)
		if err := os.WriteFile(path, contents.Bytes(), 0o600); err != nil {
			s.t.Fatal(err)
		}
		hsm := must.Get(fleet.OpenBackup(ctx, fleet.Config{Settings: s.data.DB, PlatformSecret: s.data.PlatformSecret}, b.Mode, path))
		if slices.ContainsFunc(must.Get(hsm.Manifest()).Keys, func(k hsmproto.ManifestKey) bool { return k.Label == label }) {
			found[b.ID] = contents.Bytes()
		}
	}
	return found
}

// piecesOf returns pieces of a ciphertext, because the database splits a row between pages. They leave out its header, which others have too.
func piecesOf(ciphertext []byte) (pieces [][]byte) {
	const size = 16
	for piece := range slices.Chunk(ciphertext[len(ciphertext)/2:], max(size, len(ciphertext)/8)) {
		if len(piece) >= size {
			pieces = append(pieces, piece[:size])
		}
	}
	return pieces
}
