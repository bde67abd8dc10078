package storagetest

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/kms/keys"
)

const grantee = "arn:aws:iam::111122223333:user/anybody"

// newGrant returns a grant for k. The order of grants by ID is that of n.
func newGrant(k *keys.Key, n int, grantee keys.Party) *keys.Grant {
	return &keys.Grant{
		Scope: k.Scope, KeyID: k.ID, ID: fmt.Sprintf("%064x", n), Grantee: grantee, Issuer: k.Scope.Account,
		Operations: []types.GrantOperation{types.GrantOperationEncrypt}, Created: instant,
	}
}

func insertGrants(t *testing.T, s keys.Store, grants ...*keys.Grant) {
	t.Helper()
	insertAll(t, s, keys.Tx.InsertGrant, grants)
}

func grantRoundTrip(t *testing.T, e engine[keys.Store]) {
	k := newKey(here)
	insert(t, e.Store, k)
	plain := newGrant(k, 1, keys.Party{ARN: grantee})
	full := newGrant(k, 2, keys.Party{ARN: grantee, ID: "AIDAANYBODY"})
	full.Name, full.Fingerprint, full.Retiring, full.Issuer = "nämlich", "ff", keys.Party{ARN: "arn:aws:iam::111122223333:role/r", ID: "AROAR"}, "999988887777"
	full.Equals, full.Subset = map[string]string{"a": "ä", "": ""}, map[string]string{}
	full.Operations = append(full.Operations, types.GrantOperationCreateGrant)
	insertGrants(t, e.Store, plain, full)
	for _, want := range []*keys.Grant{plain, full} {
		got, err := e.Store.Grant(t.Context(), here, k.ID, want.ID)
		must.Do(t, err)
		wantEqual(t, want, got)
		if got.Equals == nil != (want.Equals == nil) || got.Subset == nil != (want.Subset == nil) {
			t.Errorf("an absent constraint is not an empty one: %v %v", got.Equals, got.Subset)
		}
	}
	for what, scope := range map[string]arn.Scope{"another Region": there, "another account": {Account: "999988887777", Region: here.Region}} {
		_, err := e.Store.Grant(t.Context(), scope, k.ID, plain.ID)
		wantError(t, "a grant in "+what, err, fault.ErrNotFound)
	}
	wantChange(t, "inserting twice", e.Store, func(tx keys.Tx) error { return tx.InsertGrant(plain) }, fault.ErrExists)
	err := e.Store.Change(t.Context(), nil, func(tx keys.Tx) error { return tx.InsertGrant(newGrant(newKey(here), 3, plain.Grantee)) })
	if err == nil {
		t.Error("a grant of a key that does not exist was kept")
	}
}

func grantListing(t *testing.T, e engine[keys.Store]) {
	one, other := newKey(here), newKey(there)
	insert(t, e.Store, one, other)
	alice, bob := keys.Party{ARN: grantee, ID: "AIDAALICE"}, keys.Party{ARN: grantee}
	var all, ofAlice []keys.Grant
	for i := range 8 {
		g := newGrant(one, 8-i, []keys.Party{alice, bob}[i%2])
		insertGrants(t, e.Store, g, newGrant(other, i, alice))
		all = append(all, *g)
		if g.Grantee == alice {
			ofAlice = append(ofAlice, *g)
		}
	}
	byID := func(a, b keys.Grant) int { return strings.Compare(a.ID, b.ID) }
	slices.SortFunc(all, byID)
	slices.SortFunc(ofAlice, byID)
	for _, c := range []struct {
		filter keys.GrantFilter
		limit  int
		want   []keys.Grant
	}{
		{keys.GrantFilter{}, 100, all},
		{keys.GrantFilter{}, 3, all[:3]},
		{keys.GrantFilter{After: all[2].ID}, 3, all[3:6]},
		{keys.GrantFilter{After: all[7].ID}, 3, nil},
		{keys.GrantFilter{Grantee: "AIDAALICE"}, 100, ofAlice},
		{keys.GrantFilter{Grantee: "AIDAALICE", After: ofAlice[0].ID}, 2, ofAlice[1:3]},
		{keys.GrantFilter{Grantee: grantee, ID: ofAlice[0].ID}, 100, nil},
		{keys.GrantFilter{ID: all[4].ID}, 100, all[4:5]},
	} {
		got := must.Value(e.Store.Grants(t.Context(), here, one.ID, c.filter, c.limit))(t)
		wantEqual(t, c.want, got)
	}
}

func retirableGrants(t *testing.T, e engine[keys.Store]) {
	foreign := arn.Scope{Account: "999988887777", Region: here.Region}
	all := []*keys.Key{newKey(here), newKey(foreign), newKey(there)}
	insert(t, e.Store, all...)
	var want []keys.Grant
	for i := range 9 {
		g := newGrant(all[i%3], i, keys.Party{ARN: grantee})
		if i != 4 {
			g.Retiring = keys.Party{ARN: "arn:aws:iam::111122223333:role/r", ID: "AROAR"}
		}
		insertGrants(t, e.Store, g)
		if i%3 != 2 && i != 4 {
			want = append(want, *g)
		}
	}
	got, err := e.Store.RetirableGrants(t.Context(), here.Region, "AROAR", "", 100)
	wantError(t, "listing", err, nil)
	wantEqual(t, want, got)
	got, err = e.Store.RetirableGrants(t.Context(), here.Region, "AROAR", want[0].ID, 2)
	wantError(t, "going on", err, nil)
	wantEqual(t, want[1:3], got)
	got, err = e.Store.RetirableGrants(t.Context(), here.Region, "", "", 100)
	wantError(t, "listing for nobody", err, nil)
	wantEqual(t, []keys.Grant(nil), got)
}

func grantLife(t *testing.T, e engine[keys.Store]) {
	k, other := newKey(here), newKey(here)
	insert(t, e.Store, k, other)
	g := newGrant(k, 1, keys.Party{ARN: grantee})
	g.Name, g.Fingerprint = "n", "f"
	insertGrants(t, e.Store, g, newGrant(k, 2, g.Grantee), newGrant(k, 3, g.Grantee), newGrant(other, 1, g.Grantee))
	count := func(k *keys.Key, want int) {
		t.Helper()
		change(t, e.Store, func(tx keys.Tx) error {
			n, err := tx.CountGrants(here, k.ID)
			if n != want {
				t.Errorf("%d grants, want %d", n, want)
			}
			return err
		})
	}
	count(k, 3)
	change(t, e.Store, func(tx keys.Tx) error {
		id, err := tx.SameGrant(here, k.ID, "f")
		if id != g.ID {
			t.Errorf("found %q", id)
		}
		_, other := tx.SameGrant(here, other.ID, "f")
		_, nameless := tx.SameGrant(here, k.ID, "")
		wantError(t, "the fingerprint on another key", other, fault.ErrNotFound)
		wantError(t, "no fingerprint", nameless, fault.ErrNotFound)
		return err
	})
	again := newGrant(k, 4, g.Grantee)
	again.Fingerprint = "f"
	wantChange(t, "a fingerprint twice", e.Store, func(tx keys.Tx) error { return tx.InsertGrant(again) }, fault.ErrExists)
	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteGrant(here, k.ID, g.ID) })
	count(k, 2)
	wantChange(t, "deleting again", e.Store, func(tx keys.Tx) error { return tx.DeleteGrant(here, k.ID, g.ID) }, fault.ErrNotFound)
	change(t, e.Store, func(tx keys.Tx) error { return tx.DeleteKey(k) })
	_, err := e.Store.Grant(t.Context(), here, k.ID, newGrant(k, 2, g.Grantee).ID)
	wantError(t, "a grant of a deleted key", err, fault.ErrNotFound)
	count(k, 0)
	count(other, 1)
	insert(t, e.Store, k) // as a multi-Region key can come back
	count(k, 0)
	broken := errors.New("broken")
	wantChange(t, "a change that fails", e.Store, func(tx keys.Tx) error { return errors.Join(tx.InsertGrant(newGrant(k, 5, g.Grantee)), broken) }, broken)
	count(k, 0)
}
