package storagetest

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

// dueAgain checks each reason for which a key can be due. Due must return the key from that time on, until the reason is gone.
func dueAgain(t *testing.T, e engine[keys.Store]) {
	soon := instant.Add(time.Hour)
	for name, change := range map[string]func(k *keys.Key, at time.Time){
		"rotation":           func(k *keys.Key, at time.Time) { k.Rotation.Next = at },
		"rotation on demand": func(k *keys.Key, at time.Time) { k.Rotation.Started = at },
		"current material":   func(k *keys.Key, at time.Time) { k.Material.ValidTo = at },
		"other material":     func(k *keys.Key, at time.Time) { k.Others = []keys.MaterialRecord{{ID: "cd", ValidTo: at}} },
		"transient state":    func(k *keys.Key, at time.Time) { k.Settles = at },
	} {
		k := newKey(here)
		change(k, soon)
		insert(t, e.Store, k)
		for _, c := range []struct {
			at    time.Time
			found bool
		}{{soon.Add(-time.Millisecond), false}, {soon, true}} {
			all := must.Value(e.Store.Due(t.Context(), c.at, 100))(t)
			if slices.ContainsFunc(all, func(d *keys.Key) bool { return d.ID == k.ID }) != c.found {
				t.Errorf("%s at %v: found %v, want %v", name, c.at, !c.found, c.found)
			}
		}
		change(k, time.Time{})
		update(t, e.Store, k)
		if all, err := e.Store.Due(t.Context(), soon.AddDate(1, 0, 0), 100); err != nil || len(all) != 0 {
			t.Errorf("%s: still due for %v, %v", name, all, err)
		}
	}
}

// condition checks that only deletions and the expiry of imported material count, each with the earliest time.
func condition(t *testing.T, e engine[keys.Store]) {
	check := func(want keys.Condition) {
		t.Helper()
		got := must.Value(e.Store.Condition(t.Context()))(t)
		wantEqual(t, want, got)
	}
	check(keys.Condition{})
	day := func(n int) time.Time { return instant.AddDate(0, 0, n) }
	imported := func(expires time.Time) *keys.Key {
		k := newKey(there)
		k.Origin, k.Material.ValidTo = types.OriginTypeExternal, expires
		return k
	}
	deleted := func(k *keys.Key, at time.Time) *keys.Key {
		k.State, k.DeletionDate = types.KeyStatePendingDeletion, at
		return k
	}
	rotated := newKey(here)
	rotated.Rotation = keys.Rotation{Enabled: true, Period: 90, Next: day(1)}
	insert(t, e.Store, rotated, imported(time.Time{}))
	check(keys.Condition{Keys: 2})
	insert(t, e.Store, deleted(newKey(here), day(9)), deleted(newKey(there), day(8)), imported(day(6)), imported(day(5)), deleted(imported(day(4)), day(10)))
	check(keys.Condition{Keys: 7, PendingDeletion: 3})

	teamDeletion, teamExpiry := deleted(newKey(here), day(20)), imported(day(30))
	const team = "777788889999"
	teamDeletion.Scope.Account = team
	teamExpiry.Scope.Account = team
	insert(t, e.Store, teamDeletion, teamExpiry)

	next := must.Value(e.Store.NextEndings(t.Context()))(t)
	wantEqual(t, []time.Time{day(8), day(20), day(5), day(30)}, []time.Time{
		next.Deletions[there.Account], next.Deletions[team], next.Expiries[there.Account], next.Expiries[team],
	})

	expiring := must.Value(e.Store.Expiring(t.Context(), day(5), 10))(t)
	if len(expiring) != 1 || !expiring[0].Material.ValidTo.Equal(day(5)) {
		t.Errorf("keys that expire within five days: %v", expiring)
	}
}

// ending checks the order of keys that end, whole and key by key, and that other keys are not among them.
func ending(t *testing.T, e engine[keys.Store]) {
	day := func(n int) time.Time { return instant.AddDate(0, 0, n) }
	var want []keys.Ending
	add := func(scope arn.Scope, id string, at time.Time, change func(k *keys.Key)) {
		k := newKey(scope)
		k.ID = id
		change(k)
		insert(t, e.Store, k)
		if scope == here {
			want = append(want, keys.Ending{KeyID: id, At: at})
		}
	}
	deleted := func(at time.Time) func(*keys.Key) {
		return func(k *keys.Key) { k.State, k.DeletionDate = types.KeyStatePendingDeletion, at }
	}
	expires := func(at time.Time) func(*keys.Key) {
		return func(k *keys.Key) { k.Origin, k.Material.ValidTo = types.OriginTypeExternal, at }
	}
	waits := func(k *keys.Key) { k.State, k.PrimaryRegion = types.KeyStatePendingReplicaDeletion, here.Region }
	add(here, "d", day(1), deleted(day(1)))
	add(here, "a", day(2), expires(day(2)))
	add(here, "b", day(2), deleted(day(2)))
	add(here, "c", day(2), deleted(day(2)))
	add(here, "mrk-e", day(3), expires(day(3)))
	add(here, "mrk-a", time.Time{}, waits)
	add(here, "mrk-b", time.Time{}, func(k *keys.Key) { waits(k); expires(day(2))(k) })
	add(there, "b", day(2), deleted(day(2)))
	add(there, "mrk-a", time.Time{}, waits)
	later, rotated, lasting := newKey(here), newKey(here), newKey(here)
	deleted(day(4))(later)
	rotated.Rotation = keys.Rotation{Enabled: true, Period: 90, Next: day(1)}
	expires(time.Time{})(lasting)
	related := newKey(here)
	related.ID, related.PrimaryRegion = "mrk-aa", here.Region
	insert(t, e.Store, later, rotated, lasting, related)

	list := func(after *keys.Ending, limit int) []keys.Ending {
		t.Helper()
		return must.Value(e.Store.Ending(t.Context(), here, after, day(3), limit))(t)
	}
	wantEqual(t, want, list(nil, 100))
	wantEqual(t, want[:6], list(nil, 6))
	var after *keys.Ending
	for i := range want {
		got := list(after, 1)
		wantEqual(t, want[i:i+1], got)
		after = &got[0]
	}
	if got := list(after, 1); len(got) > 0 {
		t.Errorf("after the last one: %v", got)
	}
}

func update(t *testing.T, s keys.Store, k *keys.Key) {
	t.Helper()
	change(t, s, func(tx keys.Tx) error { return tx.UpdateKey(k) })
}

func materialRemoval(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	k.Others = []keys.MaterialRecord{{ID: "cd", Wrapped: []byte{7}, State: types.KeyMaterialStateNonCurrent, ValidTo: instant}}
	insert(t, e.Store, k)
	k.Material.Wrapped, k.Others[0].Wrapped, k.Others[0].ValidTo = nil, nil, time.Time{}
	update(t, e.Store, k)
	got, err := e.Store.Key(t.Context(), here, k.ID)
	if err != nil || len(got.Material.Wrapped) != 0 || len(got.Others) != 1 || len(got.Others[0].Wrapped) != 0 {
		t.Errorf("%+v, %v", got, err)
	}
	if got.Material.ID != "ab" || got.Others[0].ID != "cd" || !got.Others[0].ValidTo.IsZero() {
		t.Errorf("removing the material changed its other fields: %+v", got)
	}
}

func furtherEvents(t *testing.T, e engine[keys.Store]) {
	event := func(id string) *audit.Event { return &audit.Event{ID: id, Name: "UpdatePrimaryRegion", Time: instant} }
	main := event("main")
	err := e.Store.Change(t.Context(), main, func(tx keys.Tx) error {
		return errors.Join(tx.InsertKey(newKey(here)), tx.AddEvent(event("further")))
	})
	wantError(t, "a change with two events", err, nil)
	err = e.Store.Change(t.Context(), event("lost"), func(tx keys.Tx) error {
		return errors.Join(tx.AddEvent(event("lost too")), fault.ErrConflict)
	})
	wantError(t, "a change that fails", err, fault.ErrConflict)
	got := EventIDs(t, e.db)
	slices.Sort(got)
	wantEqual(t, []string{"further", "main"}, got)
	if !main.Kept {
		t.Error("Event.Kept is not set")
	}
}
