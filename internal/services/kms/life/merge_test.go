package life_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/life"
)

var (
	restored = time.Date(2026, 6, 1, 0, 0, 0, 0, time.UTC) // the date of the restored backup
	before   = restored.AddDate(0, -1, 0)
	after    = restored.AddDate(0, 0, 1)
	now      = restored.AddDate(0, 0, 10)

	stranded = life.Cutoff{Restored: restored, File: after}
)

type option func(*keys.Key)

// key has materials such as "a b* c?": b is current, and c is pending rotation. "-a" has only its
// record, "a!" has expired, and "+a" was rotated in after the restored backup.
func key(materials string, options ...option) *keys.Key {
	k := &keys.Key{
		Scope: arn.Scope{Account: "111122223333", Region: "east"}, ID: "id", Created: before,
		Spec: types.KeySpecSymmetricDefault, Origin: types.OriginTypeAwsKms, State: types.KeyStateEnabled,
	}

	for word := range strings.FieldsSeq(materials) {
		m := keys.MaterialRecord{ID: strings.Trim(word, "*?-!+"), State: types.KeyMaterialStateNonCurrent}
		if !strings.Contains(word, "-") {
			m.Wrapped = []byte(m.ID)
		}
		if strings.Contains(word, "!") {
			m.ValidTo = now
		}
		if strings.Contains(word, "+") {
			m.Rotated = after
		}
		if strings.Contains(word, "?") {
			m.State = types.KeyMaterialStatePendingRotation
		}

		if strings.Contains(word, "*") {
			m.State = types.KeyMaterialStateCurrent
			k.Material = m
		} else {
			k.Others = append(k.Others, m)
		}
	}

	for _, apply := range options {
		apply(k)
	}
	return k
}

func imported(k *keys.Key) { k.Origin = types.OriginTypeExternal }
func signing(k *keys.Key)  { k.Spec = types.KeySpecEccNistP256 }
func newer(k *keys.Key)    { k.Created = after }

func is(state types.KeyState) option {
	return func(k *keys.Key) {
		if k.State = state; state == types.KeyStatePendingDeletion {
			k.DeletionDate = now
		}
	}
}

func in(region, primary string) option {
	return func(k *keys.Key) {
		k.Scope.Region = region
		k.PrimaryRegion = primary
	}
}

func describe(k *keys.Key) string {
	text := string(k.State)
	if k.MultiRegion() {
		text = k.Scope.Region + "<" + k.PrimaryRegion + " " + text
	}
	if !k.DeletionDate.IsZero() {
		text += " dated"
	}

	for _, m := range k.Materials() {
		switch {
		case m.ID == "":
			continue
		case m.Present():
			text += " " + string(m.Wrapped)
		default:
			text += " -" + m.ID
		}
		text += map[types.KeyMaterialState]string{
			types.KeyMaterialStateCurrent: "*", types.KeyMaterialStatePendingRotation: "?",
		}[m.State]
	}
	return text
}

func TestMerge(t *testing.T) {
	t.Parallel()
	type family = []*keys.Key
	pendingImport := is(types.KeyStatePendingImport)

	for name, c := range map[string]struct {
		saved        *keys.Key
		firstCreated time.Time
		corrupted    []string
		family       family
		life.Selection

		want    string // the family afterwards
		skipped string
		lacked  string
		err     error
	}{
		"a missing key returns disabled": {saved: key("a b*"), want: "Disabled b* a"},
		"without a deletion date":        {saved: key("a*", is(types.KeyStatePendingDeletion)), want: "Disabled a*"},
		"a complete key stays":           {saved: key("a*"), family: family{key("a b*")}, want: "Enabled b* a"},
		"both sides have rotated":        {saved: key("a b*"), family: family{key("a c*")}, want: "Enabled c* a b"},
		"a scheduled deletion stays": {
			saved: key("a b*"), family: family{key("a*", is(types.KeyStatePendingDeletion))},
			want: "PendingDeletion dated a* b",
		},
		"corrupted key material is not overwritten": {saved: key("a*"), family: family{key("-a*")}, want: "Enabled -a*"},
		"the file's current material is corrupted":  {saved: key("a -b*"), err: life.ErrNoCopy},
		"the file's earlier material is corrupted":  {saved: key("-a b*"), want: "Disabled b*", lacked: "a"},
		"an AWS managed key":                        {saved: key("a*", func(k *keys.Key) { k.Managed = true }), err: life.ErrManaged},
		"another kind of key has the ID":            {saved: key("a*"), family: family{key("b*", imported)}, err: life.ErrOtherKey},
		"another private key has the ID":            {saved: key("a*", signing), family: family{key("b*", signing)}, err: life.ErrOtherKey},

		"a newer key": {saved: key("a*", newer), Selection: life.Selection{Cutoff: stranded}, want: "Disabled a*"},
		"a key that was being created": {
			saved:     key("a*", func(k *keys.Key) { k.Created = restored.Add(-time.Minute) }),
			Selection: life.Selection{Cutoff: stranded}, want: "Disabled a*",
		},
		"an older key": {saved: key("a*"), Selection: life.Selection{Cutoff: stranded}, skipped: life.SkippedAsOlder},
		"a key that was deleted here": {
			saved:     key("a*", newer),
			Selection: life.Selection{Cutoff: stranded, Deleted: life.Deletions{Key: true}}, skipped: life.SkippedAsDeleted,
		},
		"only newer rotations": {
			saved: key("a b +c*"), family: family{key("a*")}, Selection: life.Selection{Cutoff: stranded},
			want: "Enabled a* c", skipped: life.SkippedAsOlder,
		},

		"an imported key":           {saved: key("a b* c?", imported), want: "Disabled b* a c?"},
		"nothing was ever imported": {saved: key("", imported, pendingImport), want: "PendingImport"},
		"expired key material":      {saved: key("a! b* c?!", imported), want: "PendingImport b* -a", lacked: "a"},
		"expired key material does not disable an existing key": {
			saved: key("a b*!", imported), family: family{key("a*", imported)}, want: "Enabled a*", lacked: "b",
		},
		"key material that has expired here": {
			saved: key("a*", imported), family: family{key("-a*", imported, pendingImport)},
			Selection: life.Selection{Deleted: life.Deletions{Expired: []string{"a"}}},
			want:      "PendingImport -a*", lacked: "a",
		},
		"deleted key material": {
			saved: key("a*", imported), family: family{key("-a*", imported, pendingImport)}, want: "Disabled a*",
		},
		"key material that was deleted here": {
			saved: key("a*", imported, signing), family: family{key("-a*", imported, signing, pendingImport)},
			Selection: life.Selection{Cutoff: stranded, Deleted: life.Deletions{Material: []string{""}}},
			want:      "PendingImport -a*", skipped: life.SkippedAsDeleted,
		},
		"an import in a file from before the restored backup": {
			saved: key("a*", imported), family: family{key("-a*", imported, pendingImport)},
			Selection: life.Selection{Cutoff: life.Cutoff{Restored: restored, File: before}},
			want:      "PendingImport -a*", skipped: life.SkippedAsOlder,
		},
		"the first import was stranded": {
			saved: key("a b*", imported), family: family{key("", imported, pendingImport)},
			Selection: life.Selection{Cutoff: stranded}, want: "Disabled b* a",
		},
		"an import is corrupted in the file": {
			saved: key("a -b*", imported), corrupted: []string{"b"}, family: family{key("a*", imported)},
			want: "Enabled a*", lacked: "b",
		},
		"pending key material has encrypted nothing": {
			saved: key("a* b?", imported), family: family{key("a*", imported)}, want: "Enabled a*",
		},

		"related keys gain together": {
			saved:  key("a b*", in("east", "east")),
			family: family{key("a*", in("east", "east")), key("a*", in("north", "east"))},
			want:   "east<east Enabled a* b, north<east Enabled a* b",
		},
		"a former primary becomes a replica": {
			saved: key("a b*", in("east", "east")), family: family{key("a c*", in("west", "west"))},
			want: "west<west Enabled c* a b, east<west Disabled c* a b",
		},
		"a lone replica becomes the primary": {saved: key("a*", in("west", "east")), want: "west<west Disabled a*"},
		"no replica of a vanishing primary": {
			saved:  key("a*", in("west", "east")),
			family: family{key("a*", in("east", "east"), is(types.KeyStatePendingDeletion))}, err: life.ErrPrimaryEnds,
		},
		"imported key material stays in its Region": {
			saved: key("a b*", imported, in("west", "east")), family: family{key("a*", imported, in("east", "east"))},
			want: "east<east Enabled a*, west<east Disabled a* b",
		},
		"a replica lacks the primary's later import": {
			saved: key("a*", imported, in("west", "east")), family: family{key("a b*", imported, in("east", "east"))},
			want: "east<east Enabled b* a, west<east PendingImport -b* a",
		},
		"a newer replica of an older, deleted key": {
			saved: key("a*", newer, in("west", "east")), firstCreated: before,
			Selection: life.Selection{Cutoff: stranded}, skipped: life.SkippedAsOlder,
		},
		"a replica of key material that was deleted here": {
			saved:     key("a*", newer, imported, in("west", "east")),
			family:    family{key("-a*", imported, pendingImport, in("east", "east"))},
			Selection: life.Selection{Cutoff: stranded, Deleted: life.Deletions{Related: true}},
			want:      "east<east PendingImport -a*", skipped: life.SkippedAsDeleted,
		},
		"a replica of a key that was deleted here": {
			saved:     key("a*", newer, in("west", "east")),
			Selection: life.Selection{Cutoff: stranded, Deleted: life.Deletions{Related: true}}, skipped: life.SkippedAsDeleted,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			saved := &life.SavedKey{Key: c.saved, FirstCreated: c.firstCreated, Corrupted: c.corrupted}
			if saved.FirstCreated.IsZero() {
				saved.FirstCreated = c.saved.Created
			}
			original := describe(c.saved)

			merged, err := c.Merge(saved, c.family, now)
			if !errors.Is(err, c.err) {
				t.Fatalf("got the error %v, want %v", err, c.err)
			}
			if err != nil {
				return
			}

			var members []string
			for _, k := range c.family {
				members = append(members, describe(k))
			}
			if merged.Added {
				members = append(members, describe(merged.Key))
			}

			const format = "%s; skipped: %s; lacked: %s"
			got := fmt.Sprintf(format, strings.Join(members, ", "), merged.Skipped, strings.Join(merged.Lacked, " "))
			if want := fmt.Sprintf(format, c.want, c.skipped, c.lacked); got != want {
				t.Errorf("got  %s\nwant %s", got, want)
			}
			if describe(c.saved) != original {
				t.Error("the backup's record has changed, although a transaction may be repeated")
			}
		})
	}
}
