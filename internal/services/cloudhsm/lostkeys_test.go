package cloudhsm

import (
	"fmt"
	"slices"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

func TestKeySearch(t *testing.T) {
	material := func(hash string, id byte) hsmproto.ManifestKey {
		return hsmproto.ManifestKey{Hash: hash, Owner: kmsUser, Class: hsmproto.ClassSecret, ID: []byte{id}, Label: hash}
	}
	program := func(hash, label string, id byte) hsmproto.ManifestKey {
		return hsmproto.ManifestKey{Hash: hash, Owner: "web", Class: hsmproto.ClassSecret, ID: []byte{id}, Label: label}
	}
	held := &hsmproto.Manifest{Keys: []hsmproto.ManifestKey{material("renamed", 9), program("kept", "kept", 8)}}
	backups := [][]hsmproto.ManifestKey{ // newest first
		{program("impostor", "tls", 1), program("kept", "kept", 8), material("orphan", 4)},
		{material("lost", 1), material("renamed", 2), program("older", "tls", 7), program("replaced", "kept", 8)},
		{material("lost", 1)},
	}
	lacking := []KmsKey{{ID: "a", BackingKeyID: "01"}, {ID: "b", BackingKeyID: "02"}, {ID: "c", BackingKeyID: "03"}}
	for _, test := range []struct {
		lacking []KmsKey
		choice  KeyChoice
		want    []string // KMS key, hash, backups
		left    []bool
	}{
		{lacking, KeyChoice{}, []string{"a lost [1 2]", "b renamed []", "c  []"}, []bool{true, true, false}},
		{nil, KeyChoice{Labels: []string{"tls", "kept", "orphan"}}, []string{" impostor [0]", " orphan [0]"}, []bool{false, true, false}},
		{nil, KeyChoice{BackupID: "all"}, []string{" impostor [0]", " older [1]", " replaced [1]"}, []bool{false, false, false}},
	} {
		search := newKeySearch(held, test.lacking, test.choice)
		var left []bool
		for i, keys := range backups {
			left = append(left, search.add(&Backup{ID: fmt.Sprint(i)}, keys))
		}
		var got []string
		for _, k := range search.result() {
			var ids []string
			for _, b := range k.Backups {
				ids = append(ids, b.ID)
			}
			if got = append(got, fmt.Sprintf("%s %s %s", k.KmsKey, k.Hash, ids)); (k.Problem == "") != (len(ids) > 0) {
				t.Errorf("%+v has a problem and a backup, or neither", k)
			}
		}
		if !slices.Equal(got, test.want) || !slices.Equal(left, test.left) {
			t.Errorf("%+v: got %q, and other keys in %v", test.choice, got, left)
		}
	}
}
