package storagetest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"
	gocmp "github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/uuid"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

var (
	here  = arn.Scope{Account: "111122223333", Region: "us-east-1"}
	there = arn.Scope{Account: "111122223333", Region: "eu-west-1"}
	// instant has a resolution of milliseconds, like stored times.
	instant = time.Date(2026, 1, 2, 3, 4, 5, 678e6, time.UTC)
)

// kmsTests test a keys.Store.
var kmsTests = []test[engine[keys.Store]]{
	{"keys come back as they were put", keyRoundTrip},
	{"compare and swap", keyConflicts},
	{"key ids are unique in their scope", keyUniqueness},
	{"deletion", keyDeletion},
	{"keys are listed by id", keyListing},
	{"scopes with keys are listed", scopeListing},
	{"tagged keys are listed by id", taggedKeys},
	{"what is due", due},
	{"keys are found by id and family", related},
	{"keys of all scopes are loaded with their aliases and grants", loading},
	{"due for other reasons", dueAgain},
	{"keys that will be unusable", condition},
	{"keys that will be unusable are listed by date", ending},
	{"material is taken out of its key", materialRemoval},
	{"aliases", aliases},
	{"aliases are listed for a range of keys", aliasesOfKeys},
	{"aliases are listed by name", aliasListing},
	{"grants come back as they were put", grantRoundTrip},
	{"grants are listed by id", grantListing},
	{"grants are listed for who may retire them", retirableGrants},
	{"grants are counted, found again and deleted", grantLife},
	{"a transaction reads what it wrote", readYourWrites},
	{"concurrent writers", concurrentWriters},
	{"a quota with many writers", quotaWithManyWriters},
	{"material to discard", discards},
}

func newKey(scope arn.Scope) *keys.Key {
	return &keys.Key{
		Scope: scope, ID: uuid.NewString(), Version: 1, Created: instant, Description: "wörd", Spec: types.KeySpecSymmetricDefault,
		Usage: types.KeyUsageTypeEncryptDecrypt, Origin: types.OriginTypeAwsKms, State: types.KeyStateEnabled, Policy: `{"Statement":[]}`,
		Tags:     []types.Tag{{TagKey: aws.String("k"), TagValue: aws.String("")}, {TagKey: aws.String("ключ"), TagValue: aws.String(`"`)}},
		Material: keys.MaterialRecord{ID: "ab", Wrapped: []byte{0, 1, 255}},
	}
}

func insert(t *testing.T, s keys.Store, all ...*keys.Key) {
	t.Helper()
	insertAll(t, s, keys.Tx.InsertKey, all)
}

// wantEqual compares values. Nil and empty slices and maps are equal.
func wantEqual(t *testing.T, want, got any) {
	t.Helper()
	if diff := gocmp.Diff(want, got, cmpopts.EquateEmpty(), cmpopts.IgnoreUnexported(types.Tag{})); diff != "" {
		t.Error(diff)
	}
}

// wantError checks that err matches the expected error, which may be nil.
func wantError(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Errorf("%s: %v, want %v", what, err, want)
	}
}

func keyRoundTrip(t *testing.T, e engine[keys.Store]) {
	plain, full := newKey(here), newKey(here)
	plain.Tags, plain.Material.Wrapped, plain.Description = nil, nil, ""
	full.Origin, full.StoreID, full.Material = types.OriginTypeAwsCloudhsm, "cks-1", keys.MaterialRecord{BackingKeyID: "ff00"}
	full.State, full.DeletionDate = types.KeyStatePendingDeletion, instant.AddDate(0, 0, 7)
	eventful := newKey(here)
	eventful.PendingWindow, eventful.Settles, eventful.Settled = 9, instant, types.KeyStateDisabled
	eventful.Managed = true
	full.Format = keys.FormatAWS
	eventful.PrimaryRegion, eventful.Bound = "eu-west-1", map[string]string{"arn:aws:iam::111122223333:user/a": "AIDAA"}
	eventful.Rotation = keys.Rotation{Enabled: true, Period: 90, Next: instant.AddDate(0, 0, 90), Started: instant, OnDemand: 3}
	eventful.Material.State, eventful.Material.Description = types.KeyMaterialStateCurrent, "der Schlüssel"
	eventful.Others = []keys.MaterialRecord{
		{ID: "cd", Wrapped: []byte{1}, State: types.KeyMaterialStateNonCurrent, Rotated: instant, RotationType: types.RotationTypeOnDemand},
		{ID: "ef", State: types.KeyMaterialStatePendingRotation, ValidTo: instant, Imported: instant.AddDate(0, 0, -7)},
	}
	insert(t, e.Store, plain, full, eventful)
	for _, want := range []*keys.Key{plain, full, eventful} {
		got, err := e.Store.Key(t.Context(), here, want.ID)
		must.Do(t, err)
		wantEqual(t, want, got)
	}
	_, err := e.Store.Key(t.Context(), there, plain.ID)
	wantError(t, "a key of another Region", err, fault.ErrNotFound)
	_, err = e.Store.Key(t.Context(), arn.Scope{Account: "999988887777", Region: here.Region}, plain.ID)
	wantError(t, "a key of another account", err, fault.ErrNotFound)
}

func keyConflicts(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	insert(t, e.Store, k)
	first, second := *k, *k
	first.Description, first.State, first.DeletionDate = "first", types.KeyStatePendingDeletion, instant
	first.Policy, first.Tags = "{}", nil
	change(t, e.Store, func(tx keys.Tx) error { return tx.UpdateKey(&first) })
	if first.Version != 2 {
		t.Errorf("version %d after one change", first.Version)
	}
	second.Description = "second"
	wantChange(t, "updating from an old version", e.Store, func(tx keys.Tx) error { return tx.UpdateKey(&second) }, fault.ErrConflict)
	wantChange(t, "deleting an old version", e.Store, func(tx keys.Tx) error { return tx.DeleteKey(&second) }, fault.ErrConflict)
	if second.Version != 1 {
		t.Errorf("a failed update changed the version to %d", second.Version)
	}
	got, err := e.Store.Key(t.Context(), here, k.ID)
	must.Do(t, err)
	wantEqual(t, &first, got)
}

func keyUniqueness(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	insert(t, e.Store, k)
	elsewhere := *k
	elsewhere.Scope = there
	insert(t, e.Store, &elsewhere)
	wantChange(t, "inserting twice", e.Store, func(tx keys.Tx) error { return tx.InsertKey(k) }, fault.ErrExists)
	for scope, want := range map[arn.Scope]int{here: 1, there: 1, {Account: "999988887777", Region: here.Region}: 0} {
		if got := countKeys(t, e.Store, scope); got != want {
			t.Errorf("%v has %d keys, want %d", scope, got, want)
		}
	}
}

// countKeys counts the keys of a scope, both in a transaction and outside.
func countKeys(t *testing.T, s keys.Store, scope arn.Scope) (n int) {
	t.Helper()
	change(t, s, func(tx keys.Tx) (err error) {
		n, err = tx.CountKeys(scope)
		return err
	})
	if outside, err := s.CountKeys(t.Context(), scope); err != nil || outside != n {
		t.Errorf("%d keys in a transaction, %d outside, %v", n, outside, err)
	}
	return n
}

func keyDeletion(t *testing.T, e engine[keys.Store]) {
	k, other := newKey(here), newKey(here)
	insert(t, e.Store, k, other)
	change(t, e.Store, func(tx keys.Tx) error {
		return errors.Join(
			tx.InsertAlias(&keys.Alias{Scope: here, Name: "alias/a", KeyID: k.ID, Created: instant, Updated: instant}),
			tx.InsertAlias(&keys.Alias{Scope: here, Name: "alias/b", KeyID: other.ID, Created: instant, Updated: instant}))
	})
	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteKey(k) })
	_, err := e.Store.Key(t.Context(), here, k.ID)
	wantError(t, "the deleted key", err, fault.ErrNotFound)
	_, err = e.Store.Alias(t.Context(), here, "alias/a")
	wantError(t, "its alias", err, fault.ErrNotFound)
	_, err = e.Store.Alias(t.Context(), here, "alias/b")
	wantError(t, "another key's alias", err, nil)
	if n := countKeys(t, e.Store, here); n != 1 {
		t.Errorf("%d keys are left, want 1", n)
	}
	wantChange(t, "deleting again", e.Store, func(tx keys.Tx) error { return tx.DeleteKey(k) }, fault.ErrConflict)
}

func scopeListing(t *testing.T, e engine[keys.Store]) {
	want := []arn.Scope{{Account: "1", Region: "b"}, {Account: "1", Region: "c"}, {Account: "2", Region: "a"}}
	insert(t, e.Store, newKey(want[2]), newKey(want[0]), newKey(want[0]), newKey(want[1]))

	var scope arn.Scope
	for _, next := range want {
		scope = must.Value(e.Store.NextScope(t.Context(), scope))(t)
		wantEqual(t, next, scope)
	}
	_, err := e.Store.NextScope(t.Context(), scope)
	wantError(t, "after the last scope", err, fault.ErrNotFound)
}

func aliasesOfKeys(t *testing.T, e engine[keys.Store]) {
	var all []*keys.Alias
	for _, ref := range []keys.KeyRef{{Scope: here, ID: "a"}, {Scope: here, ID: "b"}, {Scope: here, ID: "c"}, {Scope: there, ID: "b"}} {
		k := newKey(ref.Scope)
		k.ID = ref.ID
		insert(t, e.Store, k)

		alias := &keys.Alias{Scope: k.Scope, Name: "alias/" + k.ID, KeyID: k.ID, Created: instant, Updated: instant}
		change(t, e.Store, func(tx keys.Tx) error { return tx.InsertAlias(alias) })
		all = append(all, alias)
	}

	wantEqual(t, all[:2], must.Value(e.Store.AliasesOfKeys(t.Context(), here, "a", "b"))(t))
}

func keyListing(t *testing.T, e engine[keys.Store]) {
	var want []string
	for range 10 {
		k := newKey(here)
		insert(t, e.Store, k, newKey(there))
		want = append(want, k.ID)
	}
	slices.Sort(want)
	var got []string
	for after := ""; ; {
		ids := must.Value(e.Store.Keys(t.Context(), here, after, 3))(t)
		if len(ids) == 0 {
			break
		}
		got = append(got, ids...)
		after = ids[len(ids)-1]
	}
	wantEqual(t, want, got)
	records, err := e.Store.KeyRecords(t.Context(), here, want[3], 2)
	if err != nil || len(records) != 2 || records[0].ID != want[4] || records[1].ID != want[5] {
		t.Errorf("the records after the fourth key: %v, %v", records, err)
	}
}

func taggedKeys(t *testing.T, e engine[keys.Store]) {
	var want []keys.TaggedKey
	for range 5 {
		tagged, untagged := newKey(here), newKey(here)
		untagged.Tags = nil
		insert(t, e.Store, tagged, untagged, newKey(there))
		want = append(want, keys.TaggedKey{ID: tagged.ID, Tags: tagged.Tags})
	}
	slices.SortFunc(want, func(a, b keys.TaggedKey) int { return strings.Compare(a.ID, b.ID) })
	got := must.Value(e.Store.TaggedKeys(t.Context(), here, want[0].ID, 3))(t)
	wantEqual(t, want[1:4], got)
}

func due(t *testing.T, e engine[keys.Store]) {
	var due []string
	for i, at := range []time.Time{{}, instant.Add(2), instant.Add(-time.Hour), instant, instant.Add(time.Millisecond)} {
		k := newKey([]arn.Scope{here, there}[i%2])
		if !at.IsZero() {
			k.State = types.KeyStatePendingDeletion
			k.DeletionDate = at.Truncate(time.Millisecond)
		}
		insert(t, e.Store, k)
		if !at.IsZero() && !k.DeletionDate.After(instant) {
			due = append(due, k.ID)
		}
	}
	all := must.Value(e.Store.Due(t.Context(), instant, 10))(t)
	var got []string
	for _, k := range all {
		got = append(got, k.ID)
		stored := must.Value(e.Store.Key(t.Context(), k.Scope, k.ID))(t)
		wantEqual(t, stored, k)
	}
	slices.Sort(due)
	slices.Sort(got)
	wantEqual(t, due, got)
	if all, err := e.Store.Due(t.Context(), instant, 2); err != nil || len(all) != 2 {
		t.Errorf("%d keys, %v; want no more than the limit of 2", len(all), err)
	}
}

func related(t *testing.T, e engine[keys.Store]) {
	alone, primary := newKey(here), newKey(there)
	primary.ID, primary.PrimaryRegion = "mrk-00112233445566778899aabbccddeeff", there.Region
	replica := newKey(here)
	replica.ID, replica.PrimaryRegion = primary.ID, there.Region
	foreign := newKey(arn.Scope{Account: "444455556666", Region: "ap-south-1"})
	foreign.ID, foreign.PrimaryRegion = primary.ID, foreign.Scope.Region
	insert(t, e.Store, alone, replica, primary, foreign)
	want := []*keys.Key{primary, replica} // eu-west-1, us-east-1
	got, err := e.Store.Related(t.Context(), here.Account, primary.ID)
	wantError(t, "listing a family", err, nil)
	wantEqual(t, want, got)
	change(t, e.Store, func(tx keys.Tx) error {
		got, err := tx.Related(here.Account, primary.ID)
		wantEqual(t, want, got)
		return err
	})
	if got, err := e.Store.Related(t.Context(), here.Account, alone.ID); err != nil || len(got) != 0 {
		t.Errorf("a single-Region key is related to %v, %v", got, err)
	}
	got1, err := e.Store.Find(t.Context(), here.Region, alone.ID)
	wantError(t, "finding a key", err, nil)
	wantEqual(t, alone, got1)
	_, err = e.Store.Find(t.Context(), there.Region, alone.ID)
	wantError(t, "finding a key in another Region", err, fault.ErrNotFound)
}

func loading(t *testing.T, e engine[keys.Store]) {
	first, twin, last := newKey(there), newKey(here), newKey(here)
	first.ID, twin.ID, last.ID = "a", "a", "b"
	insert(t, e.Store, last, twin, first)
	alias := &keys.Alias{Scope: here, Name: "alias/a", KeyID: twin.ID, Created: instant, Updated: instant}
	change(t, e.Store, func(tx keys.Tx) error { return tx.InsertAlias(alias) })
	change(t, e.Store, func(tx keys.Tx) error {
		return tx.InsertAlias(&keys.Alias{Scope: here, Name: "alias/b", KeyID: last.ID})
	})
	grant := newGrant(first, 1, keys.Party{ARN: grantee})
	insertGrants(t, e.Store, grant, newGrant(last, 2, grant.Grantee), newGrant(last, 3, grant.Grantee))
	for after, want := range map[string][]string{"": {"a", "b"}, "a": {"b"}} {
		ids, err := e.Store.KeyIDs(t.Context(), after, 2)
		wantError(t, "listing IDs", err, nil)
		wantEqual(t, want, ids)
	}
	ids := []string{"a", "absent"}
	records, err := e.Store.WithIDs(t.Context(), ids)
	wantError(t, "reading keys", err, nil)
	wantEqual(t, []*keys.Key{first, twin}, records)
	aliases, err := e.Store.AliasesOfIDs(t.Context(), ids)
	wantError(t, "reading aliases", err, nil)
	wantEqual(t, []*keys.Alias{alias}, aliases)
	grants, err := e.Store.GrantsOfIDs(t.Context(), ids, 5)
	wantError(t, "reading grants", err, nil)
	wantEqual(t, []keys.Grant{*grant}, grants)
	if grants, err = e.Store.GrantsOfIDs(t.Context(), []string{"a", "b"}, 2); err != nil || len(grants) != 2 {
		t.Errorf("%d grants with a limit of 2: %v", len(grants), err)
	}
}

func aliases(t *testing.T, e engine[keys.Store]) {
	k, other := newKey(here), newKey(here)
	insert(t, e.Store, k, other)
	a := &keys.Alias{Scope: here, Name: "alias/a", KeyID: k.ID, Created: instant, Updated: instant}
	change(t, e.Store, func(tx keys.Tx) error { return tx.InsertAlias(a) })
	wantChange(t, "inserting twice", e.Store, func(tx keys.Tx) error { return tx.InsertAlias(a) }, fault.ErrExists)
	a.KeyID, a.Updated = other.ID, instant.Add(time.Hour)
	change(t, e.Store, func(tx keys.Tx) error { return tx.UpdateAlias(a) })
	got := must.Value(e.Store.Alias(t.Context(), here, "alias/a"))(t)
	wantEqual(t, a, got)
	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteAlias(here, "alias/a") })
	for what, fn := range map[string]func(keys.Tx) error{
		"updating a deleted alias": func(tx keys.Tx) error { return tx.UpdateAlias(a) },
		"deleting it again":        func(tx keys.Tx) error { return tx.DeleteAlias(here, "alias/a") },
		"reading it":               func(tx keys.Tx) error { _, err := tx.Alias(here, "alias/a"); return err },
	} {
		wantChange(t, what, e.Store, fn, fault.ErrNotFound)
	}
	orphan := &keys.Alias{Scope: here, Name: "alias/orphan", KeyID: uuid.NewString(), Created: instant, Updated: instant}
	if err := e.Store.Change(t.Context(), nil, func(tx keys.Tx) error { return tx.InsertAlias(orphan) }); err == nil {
		t.Error("an alias of a key that does not exist was kept")
	}
}

func aliasListing(t *testing.T, e engine[keys.Store]) {
	one, two, far := newKey(here), newKey(here), newKey(there)
	insert(t, e.Store, one, two, far)
	var all, ofTwo []keys.Alias
	for i := range 8 {
		k := []*keys.Key{one, two}[i%2]
		a := keys.Alias{Scope: here, Name: fmt.Sprint("alias/", 7-i), KeyID: k.ID, Created: instant, Updated: instant}
		distant := keys.Alias{Scope: there, Name: a.Name, KeyID: far.ID, Created: instant, Updated: instant}
		change(t, e.Store, func(tx keys.Tx) error { return errors.Join(tx.InsertAlias(&a), tx.InsertAlias(&distant)) })
		all = append(all, a)
		if k == two {
			ofTwo = append(ofTwo, a)
		}
	}
	byName := func(a, b keys.Alias) int { return cmp.Compare(a.Name, b.Name) }
	slices.SortFunc(all, byName)
	slices.SortFunc(ofTwo, byName)
	for _, c := range []struct {
		key, after string
		limit      int
		want       []keys.Alias
	}{
		{"", "", 100, all}, {"", "", 3, all[:3]}, {"", all[2].Name, 3, all[3:6]}, {"", all[7].Name, 3, nil},
		{two.ID, "", 100, ofTwo}, {two.ID, ofTwo[0].Name, 2, ofTwo[1:3]}, {far.ID, "", 100, nil},
	} {
		got := must.Value(e.Store.Aliases(t.Context(), here, c.key, c.after, c.limit))(t)
		wantEqual(t, c.want, got)
	}
}

func readYourWrites(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	change(t, e.Store, func(tx keys.Tx) error {
		before, err := tx.CountKeys(here)
		if err != nil {
			return err
		}
		a := &keys.Alias{Scope: here, Name: "alias/a", KeyID: k.ID, Created: instant, Updated: instant}
		if err := errors.Join(tx.InsertKey(k), tx.InsertAlias(a)); err != nil {
			return err
		}
		got, err := tx.Key(here, k.ID)
		if err != nil {
			return err
		}
		wantEqual(t, k, got)
		alias, err := tx.Alias(here, "alias/a")
		if err != nil {
			return err
		}
		wantEqual(t, a, alias)
		aliases, err := tx.CountAliases(here, k.ID)
		if err != nil {
			return err
		}
		after, err := tx.CountKeys(here)
		if aliases != 1 || after != before+1 {
			t.Errorf("%d aliases, %d keys after %d", aliases, after, before)
		}
		return err
	})
}

func changeAndEvent(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	refusal := errors.New("refused")
	refused := plainEvent("refused")
	err := e.Store.Change(t.Context(), refused, func(tx keys.Tx) error { return errors.Join(tx.InsertKey(k), refusal) })
	wantError(t, "a refused change", err, refusal)
	unkeepable := plainEvent("unkeepable")
	unkeepable.Request.Add("plaintext", []byte("x"))
	if err := e.Store.Change(t.Context(), unkeepable, func(tx keys.Tx) error { return tx.InsertKey(k) }); err == nil {
		t.Error("a change was kept without its event")
	}
	_, err = e.Store.Key(t.Context(), here, k.ID)
	wantError(t, "the key of refused changes", err, fault.ErrNotFound)
	kept := plainEvent("kept")
	must.Do(t, e.Store.Change(t.Context(), kept, func(tx keys.Tx) error {
		kept.Response.Add("keyId", k.ARN()) // operations also add details in the transaction
		return tx.InsertKey(k)
	}))
	if !kept.Kept || refused.Kept || unkeepable.Kept {
		t.Errorf("kept %v, refused %v, unkeepable %v", kept.Kept, refused.Kept, unkeepable.Kept)
	}
	wantEqual(t, []string{"kept"}, EventIDs(t, e.db))
	if n := countKeys(t, e.Store, here); n != 1 {
		t.Errorf("%d keys, want 1", n)
	}
}

// concurrentWriters adds tags concurrently, by compare and swap. No tag may be lost.
func concurrentWriters(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	k.Tags = nil
	insert(t, e.Store, k)
	const writers, additions = 8, 5
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var all sync.WaitGroup
	for w := range writers {
		all.Go(func() {
			for n := range additions {
				wantError(t, "adding a tag", addTag(ctx, e.Store, k, fmt.Sprint(w, "-", n)), nil)
			}
		})
	}
	all.Wait()
	got := must.Value(e.Store.Key(t.Context(), here, k.ID))(t)
	if len(got.Tags) != writers*additions || got.Version != 1+writers*additions {
		t.Errorf("%d tags in version %d, want %d in %d", len(got.Tags), got.Version, writers*additions, 1+writers*additions)
	}
}

// quotaWithManyWriters has writers count keys and insert another one until they reach a quota.
func quotaWithManyWriters(t *testing.T, e engine[keys.Store]) {
	const writers, quota = 8, 100
	full := errors.New("quota reached")
	var all sync.WaitGroup
	for range writers {
		all.Go(func() {
			var err error
			for err == nil {
				err = e.Store.Change(t.Context(), nil, func(tx keys.Tx) error {
					if n, err := tx.CountKeys(here); err != nil || n >= quota {
						return errors.Join(err, full)
					}
					return tx.InsertKey(newKey(here))
				})
			}
			if !errors.Is(err, full) {
				t.Error(err)
			}
		})
	}
	all.Wait()
	ids, err := e.Store.Keys(t.Context(), here, "", 2*quota)
	if err != nil || len(ids) != quota {
		t.Errorf("%d keys, %v; want %d", len(ids), err, quota)
	}
}

func addTag(ctx context.Context, s keys.Store, k *keys.Key, tag string) error {
	for {
		current, err := s.Key(ctx, k.Scope, k.ID)
		if err != nil {
			return err
		}
		current.Tags = append(current.Tags, types.Tag{TagKey: &tag, TagValue: &tag})
		err = s.Change(ctx, nil, func(tx keys.Tx) error { return tx.UpdateKey(current) })
		if !errors.Is(err, fault.ErrConflict) {
			return err
		}
	}
}

func discards(t *testing.T, e engine[keys.Store]) {
	var want []*keys.Key
	for range 3 {
		k := newKey(here)
		k.Origin, k.StoreID, k.Material = types.OriginTypeAwsCloudhsm, "cks-1", keys.MaterialRecord{BackingKeyID: uuid.NewString()}
		insert(t, e.Store, k)
		change(t, e.Store, func(tx keys.Tx) error { return errors.Join(tx.DeleteKey(k), tx.InsertDiscard(k)) })
		want = append(want, &keys.Key{Scope: k.Scope, ID: k.ID, Origin: k.Origin, StoreID: k.StoreID, Material: k.Material})
	}
	list := func(limit int) []*keys.Key {
		t.Helper()
		return must.Value(e.Store.Discards(t.Context(), limit))(t)
	}
	wantEqual(t, want, list(10))
	wantEqual(t, want[:2], list(2))
	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteDiscard(here, want[1].ID) })
	wantEqual(t, []*keys.Key{want[0], want[2]}, list(10))
	wantChange(t, "forgetting twice", e.Store, func(tx keys.Tx) error { return tx.DeleteDiscard(here, want[1].ID) }, fault.ErrNotFound)
}
