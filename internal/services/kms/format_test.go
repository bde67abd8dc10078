package kms_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"slices"
	"strconv"
	"strings"
	"testing"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/audit"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
	"keyward/internal/storage/sqlstore"
)

// The sizes of an encrypted 32-byte key.
const awsSize, compactSize = 184, 121

func (w *world) stored(id string) *keys.Key {
	w.Helper()
	return must.Value(w.store.Key(w.Context(), w.scope, id))(w)
}

func (w *world) setFormat(id string, format keys.Format) error {
	change := life.FormatChange{Key: w.stored(id), Format: format, Event: w.call("SetCiphertextFormat").Event}
	_, err := w.service.Life.SetFormat(w.Context(), change)
	return err
}

// wantSize encrypts 32 bytes with both services, and returns one of the ciphertexts.
func (w *world) wantSize(id string, want int) (blob []byte) {
	w.Helper()
	for range 2 {
		if blob = w.encrypt(id, strings.Repeat("k", 32), nil); len(blob) != want {
			w.Errorf("%s in %s writes %d bytes, want %d", id, w.scope.Region, len(blob), want)
		}
	}
	return blob
}

// setUpgrade stores whether the last release is shut out.
func (w *world) setUpgrade(finished bool) {
	oldest := sqlstore.LastReleaseSchema
	if finished {
		oldest++
	}
	must.Do(w, w.db.PutSetting(w.Context(), "oldest schema", []byte(strconv.Itoa(oldest))))
}

// compactParts returns the parts that both formats have, in the order of the compact one.
func compactParts(blob []byte) []byte { return slices.Concat(blob[7:56], blob[57+int(blob[56]):]) }

func TestEveryLengthRoundTrips(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := *w.createKey().KeyId

	for n := 1; n <= 4096; n++ {
		plaintext := string(make([]byte, n))
		blob := w.encrypt(id, plaintext, nil)

		if got := w.decrypt(blob, nil); got != plaintext {
			t.Fatalf("%d bytes decrypt to %d", n, len(got))
		}
		if growth := len(blob) - (n + compactSize - 32); growth < 63 || growth > 73 { // as the manual says
			t.Fatalf("the ciphertext of %d bytes is %d bytes longer than a compact one", n, growth)
		}
	}
}

func TestPrefixOfEachOperation(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := w.createKey().KeyId

	bySpec := do[awskms.GenerateDataKeyOutput](w, "GenerateDataKey",
		&awskms.GenerateDataKeyInput{KeyId: id, KeySpec: "AES_256"})
	byLength := do[awskms.GenerateDataKeyWithoutPlaintextOutput](w, "GenerateDataKeyWithoutPlaintext",
		&awskms.GenerateDataKeyWithoutPlaintextInput{KeyId: id, NumberOfBytes: new(int32(32))})
	pair := do[awskms.GenerateDataKeyPairOutput](w, "GenerateDataKeyPair",
		&awskms.GenerateDataKeyPairInput{KeyId: id, KeyPairSpec: "ECC_NIST_P256"})
	moved := do[awskms.ReEncryptOutput](w, "ReEncrypt",
		&awskms.ReEncryptInput{CiphertextBlob: bySpec.CiphertextBlob, DestinationKeyId: id})

	for name, test := range map[string]struct {
		blob   []byte
		prefix string
	}{
		"Encrypt":       {w.encrypt(*id, "x", nil), "AQICAH"},
		"ReEncrypt":     {moved.CiphertextBlob, "AQICAH"},
		"KeySpec":       {bySpec.CiphertextBlob, "AQIDAH"},
		"NumberOfBytes": {byLength.CiphertextBlob, "AQIBAH"},
		"data key pair": {pair.PrivateKeyCiphertextBlob, "AQIDAH"},
	} {
		if got := base64.StdEncoding.EncodeToString(test.blob); !strings.HasPrefix(got, test.prefix) {
			t.Errorf("%s: %s does not begin with %s", name, got, test.prefix)
		}
		w.decrypt(test.blob, nil)
	}
}

func TestFormatsCannotBeConverted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := *w.createKey().KeyId

	framed := w.wantSize(id, awsSize)
	must.Do(t, w.setFormat(id, keys.FormatCompact))
	compact := w.wantSize(id, compactSize)

	// reframe gives the parts of a compact ciphertext a well-formed frame.
	reframe := func(parts []byte, source byte, size int) []byte {
		padding := size - len(parts) - 8
		frame := binary.BigEndian.AppendUint16([]byte{1, 2, source, 0, 0x78}, uint16(size))
		return slices.Concat(frame, parts[:49], []byte{byte(padding)}, make([]byte, padding), parts[49:])
	}
	parts := compactParts(framed)
	if !bytes.Equal(reframe(parts, 2, awsSize), framed) {
		t.Fatal("the test does not know the format")
	}

	for name, blob := range map[string][]byte{
		"frame removed":          parts,
		"frame and mark removed": slices.Concat([]byte{1}, parts[1:33], parts[49:]),
		"frame added":            reframe(compact, 2, awsSize),
		"another prefix":         reframe(parts, 3, awsSize),
		"more padding":           reframe(parts, 2, awsSize+1),
		"less padding":           reframe(parts, 2, awsSize-1),
	} {
		t.Run(name, func(t *testing.T) {
			w.with(t).refused("Decrypt", &awskms.DecryptInput{CiphertextBlob: blob}, "InvalidCiphertextException", "")
		})
	}
}

func TestForeignCiphertextWithAWSPrefix(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := w.createKey().KeyId

	other := newWorld(t, kms.Limits{})
	blobs := [][]byte{other.wantSize(*other.createKey().KeyId, awsSize)}

	// In AWS's ciphertexts, any byte can be where ours have their version.
	for version := range 256 {
		blob := append([]byte{1, 2, 2, 0, 0x78, 0, awsSize, byte(version)}, bytes.Repeat([]byte{0x30}, awsSize-8)...)
		blobs = append(blobs, blob)
	}

	for _, blob := range blobs {
		w.refused("Decrypt", &awskms.DecryptInput{CiphertextBlob: blob}, "InvalidCiphertextException", "")
		w.refused("Decrypt", &awskms.DecryptInput{CiphertextBlob: blob, KeyId: id}, "InvalidCiphertextException", "")
	}
}

func TestReplicasShareTheFormat(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := *w.createPrimary().KeyId
	regions := []string{home.Region, "eu-west-1", "eu-west-2"}

	var blobs [][]byte
	wantEverywhere := func(regions []string, size int) {
		t.Helper()
		for _, region := range regions {
			w.in(region, func() {
				blobs = append(blobs, w.wantSize(id, size))
				for _, blob := range blobs {
					w.decrypt(blob, nil)
				}
			})
		}
	}

	w.replicate(id, regions[1])
	wantEverywhere(regions[:2], awsSize)

	must.Do(t, w.setFormat(id, keys.FormatCompact))
	w.replicate(id, regions[2])
	wantEverywhere(regions, compactSize)

	w.in(regions[1], func() { must.Do(t, w.setFormat(id, keys.FormatAWS)) })
	wantEverywhere(regions, awsSize)
}

func TestSettingTheSameFormatChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	id := *w.createKey().KeyId

	must.Do(t, w.setFormat(id, keys.FormatAWS))
	if version := w.stored(id).Version; version != 1 {
		t.Errorf("the key has version %d", version)
	}
}

func TestFormatWaitsForTheUpgrade(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})
	ctx := t.Context()

	lost := w.stored(*w.createKey().KeyId)
	must.Do(t, w.store.Change(ctx, nil, func(tx keys.Tx) error { return tx.DeleteKey(lost) }))
	returning := life.Return{
		SavedKey: life.SavedKey{Key: lost},
		Event:    func(k *keys.Key, _ []string) *audit.Event { return keys.ServiceEvent(w.clock(), "RestoreKey", k) },
	}

	w.setUpgrade(false)
	id := *w.createKey().KeyId
	w.wantSize(id, compactSize)
	if err := w.setFormat(id, keys.FormatAWS); !errors.Is(err, fault.ErrUpgradeUnfinished) {
		t.Errorf("switching during the upgrade: %v", err)
	}
	if _, err := w.service.Life.Return(ctx, returning); !errors.Is(err, life.ErrOlderNodes) {
		t.Errorf("returning a key during the upgrade: %v", err)
	}

	w.setUpgrade(true)
	w.wantSize(id, compactSize)
	w.wantSize(*w.createKey().KeyId, awsSize)
	must.Do(t, w.setFormat(id, keys.FormatAWS))
	w.wantSize(id, awsSize)

	must.Value(w.service.Life.Return(ctx, returning))(t)
	w.must("EnableKey", &awskms.EnableKeyInput{KeyId: &lost.ID})
	w.wantSize(lost.ID, awsSize)
}

func TestAdoptedKeyHasTheAWSFormat(t *testing.T) {
	t.Parallel()
	w := newWorld(t, kms.Limits{})

	original := keys.Key{
		Scope: home, ID: "1234abcd-12ab-34cd-56ef-1234567890ab", Policy: keys.DefaultPolicy(home.Account),
		Spec: "SYMMETRIC_DEFAULT", Usage: "ENCRYPT_DECRYPT", State: "Enabled",
	}
	must.Do(t, w.service.Catalog.AdoptKey(t.Context(), original))
	w.wantSize(original.ID, awsSize)
}
