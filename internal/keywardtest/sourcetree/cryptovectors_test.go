package sourcetree

import (
	"bytes"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"keyward/internal/base/arn"
	"keyward/internal/base/backupfile"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/cloudhsm/fleet"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// vectors are the test vectors in docs/reference/cryptography.md, by name. They describe stored
// formats: if they no longer match, the code has become unable to read existing data.
type vectors map[string]string

func readVectors(t *testing.T) vectors {
	v := vectors{}
	var name string
	for line := range strings.Lines(keywardtest.Blocks(t, "docs/reference/cryptography.md", "vectors", "text")[0].Text) {
		if before, after, ok := strings.Cut(line, " = "); ok {
			name = strings.TrimSpace(before)
			line = after
		}
		v[name] += strings.TrimSpace(line)
	}
	return v
}

func (v vectors) bytes(name string) []byte { return must.Get(hex.DecodeString(v[name])) }

func (v vectors) check(t *testing.T, name string, got []byte) {
	t.Helper()
	if hex.EncodeToString(got) != v[name] {
		t.Errorf("%s is %x, but the specification says %s", name, got, v[name])
	}
}

func TestCryptographyVectors(t *testing.T) {
	t.Parallel()
	v := readVectors(t)

	sealer := must.Get(rootkey.Passphrase(secret.FromString(v["passphrase"])))
	v.check(t, "K", must.Get(sealer.ExistingKey(v.bytes("salt"), nil)).Expose())

	encode := base64.StdEncoding.EncodeToString
	rootFile := fmt.Appendf(nil, `{"version":1,"seal":%q,"salt":%q,"sealed":%q}`,
		sealer.Kind(), encode(v.bytes("salt")), encode(v.bytes("sealed")))
	seals := must.Value(rootkey.OpenSeals(rootFile, sealer))(t)
	root := seals.Key()

	t.Run("public key", func(t *testing.T) {
		seals.Publish()
		var entry struct{ Public, Proof []byte }
		must.Do(t, json.Unmarshal(must.Get(seals.Content()), &entry))

		hash := sha256.Sum256(entry.Public)
		v.check(t, "SHA-256(public)", hash[:])
		v.check(t, "proof", entry.Proof)
	})

	t.Run("ciphertext", func(t *testing.T) { v.checkCiphertext(t, root, keys.FormatCompact, "") })
	t.Run("aws ciphertext", func(t *testing.T) { v.checkCiphertext(t, root, keys.FormatAWS, "aws ") })
	t.Run("backup file", func(t *testing.T) { v.checkBackupFile(t, root, rootFile) })

	t.Run("shares", func(t *testing.T) {
		provider := secret.New(v.bytes("P"))
		must.Do(t, hsmnode.CheckShare(provider, v.bytes("encrypted share")))

		i := installation.Installation{Root: root}
		must.Do(t, hsmnode.CheckShare(provider, must.Get(fleet.NewShare(i.PlatformSecret))))
	})

	t.Run("integrity tag", func(t *testing.T) {
		v.check(t, "tag", must.Get(root.Prove(1, []byte(v["plaintext"]))))
	})
}

// checkCiphertext checks the vector whose name is prefix and "blob".
func (v vectors) checkCiphertext(t *testing.T, root *rootkey.Ring, format keys.Format, prefix string) {
	blob := must.Value(keys.ParseBlob(v.bytes(prefix + "blob")))(t)
	key := &keys.Key{
		Scope:    must.Get(arn.Parse(v["identity"])).Scope(),
		ID:       blob.Header.KeyID(),
		Spec:     "SYMMETRIC_DEFAULT",
		Policy:   `{"Statement":{"Effect":"Deny","Principal":"*","Action":"*","Resource":"*"}}`,
		Material: keys.MaterialRecord{ID: v["material ID"], Wrapped: v.bytes("wrapped")},
	}

	store := material.NewDefaultStore(root)
	if !must.Get(store.Has(key, secret.New(v.bytes("material")))) {
		t.Error("the material ID does not match the material")
	}

	snapshot := must.Value(keys.NewRecords(nil, nil, nil).Prepare(key, nil))(t)
	frame := format.Frame(keys.FromPlaintext, len(v["plaintext"]))
	v.check(t, prefix+"blob", must.Value(keys.NewMarker(root.Derive).Blob(frame, snapshot, blob.Sealed))(t))

	var context map[string]string
	must.Do(t, json.Unmarshal([]byte(v["context"]), &context))
	v.check(t, "aad", snapshot.Authenticated(keys.Frame{}, &blob.Header, context))
	aad := snapshot.Authenticated(blob.Frame, &blob.Header, context)

	got, err := store.Open(t.Context(), key, &key.Material, aad, blob.Sealed)
	if err != nil || string(got) != v["plaintext"] {
		t.Errorf("the blob decrypts to %q, %v", got, err)
	}
}

func (v vectors) checkBackupFile(t *testing.T, root *rootkey.Ring, rootFile []byte) {
	head := binary.BigEndian.AppendUint32([]byte("KWBACKUP\x02"), uint32(len(rootFile)))
	head = slices.Concat(head, rootFile, make([]byte, 32))
	v.check(t, "file key", root.Derive(fmt.Sprintf("backup file %x", sha256.Sum256(head))).Expose())

	chunk := v.bytes("chunk 0")
	file := slices.Concat(head, []byte{1, 0, 0, byte(len(chunk))}, chunk)

	got, err := io.ReadAll(must.Value(backupfile.OpenWithKey(bytes.NewReader(file), root))(t))
	if err != nil || string(got) != v["plaintext"] {
		t.Errorf("the backup file decrypts to %q, %v", got, err)
	}
}
