package storagetest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"keyward/internal/base/fault"
	"keyward/internal/keywardtest/must"
	"keyward/internal/services/identity"
)

// identityTests test an identity.Store.
var identityTests = []test[identity.Store]{
	{"records come back as they were put", identityRoundTrip},
	{"names and ids are unique", identityUniqueness},
	{"changes compare and swap", identityConflicts},
	{"deletions", identityDeletions},
	{"lists are complete", identityLists},
	{"absent records", identityAbsence},
	{"the organization changes", identityOrganization},
	{"aliases are unique", identityAliases},
	{"instance profiles change", identityProfiles},
	{"uses are noted", identityUses},
	{"issuers of sessions are found", identitySessionIssuers},
	{"what is over is purged", identityPurge},
}

const tenant = "111122223333"

// household has one record of each type.
type household struct {
	account  *identity.Account
	user     *identity.Entity
	role     *identity.Entity
	policy   *identity.ManagedPolicy
	provider *identity.Provider
	key      *identity.AccessKey
	session  *identity.Session
	deletion *identity.Deletion
}

func newHousehold() household {
	return household{
		&identity.Account{ID: tenant, Name: "n", Created: instant},
		&identity.Entity{
			Account: tenant, Kind: identity.User, Name: "Alice", ID: "AIDA1", Path: "/a/", Created: instant, Boundary: "arn:b",
			Attached: []string{"arn:p"}, Inline: []identity.Inline{{Name: "i", Document: "{}"}}, Groups: []string{"g"},
			Tags: []identity.Tag{{Key: "k", Value: "v"}},
		},
		&identity.Entity{
			Account: tenant, Kind: identity.Role, Name: "Alice", ID: "AROA1", Path: "/", Created: instant,
			Role: identity.RoleFacts{Description: "d", Trust: "{}", MaxSession: 3600},
		},
		&identity.ManagedPolicy{
			Account: tenant, Name: "P", ID: "ANPA1", Path: "/", Description: "d", Created: instant, Updated: instant, Default: "v1", Next: 2,
			Versions: []identity.PolicyVersion{{ID: "v1", Document: "{}", Created: instant}}, Tags: []identity.Tag{{Key: "k"}},
		},
		&identity.Provider{
			Account: tenant, URL: "issuer.example/a", Plain: true, Clients: []string{"c"}, Thumbprints: []string{"t"}, Created: instant,
			Authorities: "PEM", Confined: true,
			Tags: []identity.Tag{{Key: "k"}},
		},
		&identity.AccessKey{
			AccessKeyID: "AKIA1", Account: tenant, PrincipalID: "AIDA1", Status: identity.Active, SealedSecret: []byte{1}, Created: instant,
		},
		&identity.Session{
			AccessKeyID: "ASIA1", Account: tenant, PrincipalID: "AROA1", SealedSecret: []byte{1}, TokenHash: []byte{2}, Created: instant,
			Expires: instant.Add(time.Hour), SessionFacts: identity.SessionFacts{
				Kind: identity.RoleSession, Name: "s", Scoped: true, Inline: []string{"{}"}, Managed: []string{"arn:p"},
				Tags: []identity.Tag{{Key: "k", Value: "v"}}, Transitive: []string{"k"}, SourceIdentity: "x", Provider: "arn:i",
				Claims: map[string][]string{"i:sub": {"s"}},
			},
		},
		&identity.Deletion{Account: tenant, ID: "task/1", Ended: instant},
	}
}

func (h household) insert(tx identity.Tx) error {
	return errors.Join(tx.InsertAccount(h.account), tx.InsertEntity(h.user), tx.InsertEntity(h.role), tx.InsertPolicy(h.policy),
		tx.InsertProvider(h.provider), tx.InsertAccessKey(h.key), tx.InsertSession(h.session), tx.InsertDeletion(h.deletion))
}

// read reads all records of h from the store.
func (h household) read(ctx context.Context, r identity.Reader) (got household, err error) {
	var errs [8]error
	got.account, errs[0] = r.Account(ctx, tenant)
	got.user, errs[1] = r.Entity(ctx, tenant, identity.User, h.user.Name)
	got.role, errs[2] = r.EntityByID(ctx, h.role.ID)
	got.policy, errs[3] = r.Policy(ctx, tenant, h.policy.Name)
	got.provider, errs[4] = r.Provider(ctx, tenant, h.provider.URL)
	got.key, errs[5] = r.AccessKey(ctx, h.key.AccessKeyID)
	got.session, errs[6] = r.Session(ctx, h.session.AccessKeyID)
	got.deletion, errs[7] = r.Deletion(ctx, tenant, h.deletion.ID)
	return got, errors.Join(errs[:]...)
}

func identityRoundTrip(t *testing.T, s identity.Store) {
	h := newHousehold()
	change(t, s, h.insert)
	compare := func() {
		t.Helper()
		got := must.Value(h.read(t.Context(), s))(t)
		if diff := gocmp.Diff(h, got, gocmp.AllowUnexported(household{})); diff != "" {
			t.Error(diff)
		}
	}
	compare()
	h.user.Name, h.user.Path, h.user.Boundary, h.user.Attached, h.user.Groups = "Bob", "/b/", "", nil, []string{"h"}
	h.role.Role, h.role.Inline = identity.RoleFacts{Trust: "{ }", MaxSession: 7200}, []identity.Inline{{Name: "j"}}
	h.policy.Default, h.policy.Next, h.policy.Updated = "v2", 3, instant.Add(time.Minute)
	h.provider.Clients, h.provider.Tags = []string{"c", "d"}, nil
	h.key.Status = identity.Inactive
	change(t, s, func(tx identity.Tx) error {
		return errors.Join(tx.UpdateEntity(h.user), tx.UpdateEntity(h.role), tx.UpdatePolicy(h.policy), tx.UpdateProvider(h.provider),
			tx.UpdateAccessKey(h.key))
	})
	compare()
	users, err := s.Entities(t.Context(), tenant, identity.User)
	if err != nil || len(users) != 1 || users[0].Name != "Bob" {
		t.Errorf("users: %v, %v", users, err)
	}
}

func identityUniqueness(t *testing.T, s identity.Store) {
	change(t, s, newHousehold().insert)
	for what, fn := range map[string]func(identity.Tx, household) error{
		"account": func(tx identity.Tx, h household) error { return tx.InsertAccount(h.account) },
		"user in capitals": func(tx identity.Tx, h household) error {
			h.user.Name, h.user.ID = "ALICE", "AIDA2"
			return tx.InsertEntity(h.user)
		},
		"id": func(tx identity.Tx, h household) error {
			h.user.Name = "Bob"
			return tx.InsertEntity(h.user)
		},
		"new name": func(tx identity.Tx, h household) error {
			h.user.Name, h.user.ID = "Bob", "AIDA2"
			if err := tx.InsertEntity(h.user); err != nil {
				return err
			}
			h.user.Name = "alice"
			return tx.UpdateEntity(h.user)
		},
		"policy":   func(tx identity.Tx, h household) error { h.policy.ID = "ANPA2"; return tx.InsertPolicy(h.policy) },
		"provider": func(tx identity.Tx, h household) error { return tx.InsertProvider(h.provider) },
		"key":      func(tx identity.Tx, h household) error { return tx.InsertAccessKey(h.key) },
		"session":  func(tx identity.Tx, h household) error { return tx.InsertSession(h.session) },
		"deletion": func(tx identity.Tx, h household) error { return tx.InsertDeletion(h.deletion) },
	} {
		wantChange(t, what+" twice", s, func(tx identity.Tx) error { return fn(tx, newHousehold()) }, fault.ErrExists)
	}
	if e, err := s.Entity(t.Context(), tenant, identity.User, "aLICE"); err != nil || e.Name != "Alice" {
		t.Errorf("by another spelling: %v, %v", e, err)
	}
}

func identityConflicts(t *testing.T, s identity.Store) {
	h := newHousehold()
	change(t, s, h.insert)
	stale := newHousehold()
	stale.user.Version, stale.policy.Version, stale.provider.Version = 9, 9, 9
	for what, fn := range map[string]func(identity.Tx) error{
		"entity":            func(tx identity.Tx) error { return tx.UpdateEntity(stale.user) },
		"policy":            func(tx identity.Tx) error { return tx.UpdatePolicy(stale.policy) },
		"provider":          func(tx identity.Tx) error { return tx.UpdateProvider(stale.provider) },
		"deleting entity":   func(tx identity.Tx) error { return tx.DeleteEntity(stale.user) },
		"deleting policy":   func(tx identity.Tx) error { return tx.DeletePolicy(stale.policy) },
		"deleting provider": func(tx identity.Tx) error { return tx.DeleteProvider(stale.provider) },
	} {
		wantChange(t, what, s, fn, fault.ErrConflict)
	}
}

func identityDeletions(t *testing.T, s identity.Store) {
	h := newHousehold()
	change(t, s, h.insert)
	change(t, s, func(tx identity.Tx) error {
		return errors.Join(tx.DeleteEntity(h.user), tx.DeletePolicy(h.policy), tx.DeleteProvider(h.provider), tx.DeleteAccessKey(h.key))
	})
	keys, err := s.AccessKeys(t.Context(), tenant, "AIDA1")
	if err != nil || len(keys) != 0 {
		t.Errorf("keys: %v, %v", keys, err)
	}
	_, err = s.Entity(t.Context(), tenant, identity.User, "Alice")
	wantError(t, "the user", err, fault.ErrNotFound)
	if _, err := s.EntityByID(t.Context(), "AROA1"); err != nil {
		t.Errorf("the role: %v", err)
	}
}

// identityLists compares lists and their lengths with the records after each of several changes.
func identityLists(t *testing.T, s identity.Store) {
	h := newHousehold()
	change(t, s, h.insert)
	group := &identity.Entity{Account: tenant, Kind: identity.Group, Name: "G", ID: "AGPA1", Path: "/", Created: instant, Attached: []string{"arn:p"}}
	for _, step := range []struct {
		name   string
		change func(identity.Tx) error
	}{
		{"inserted", func(identity.Tx) error { return nil }},
		{"another entity", func(tx identity.Tx) error { return tx.InsertEntity(group) }},
		{"other references", func(tx identity.Tx) error {
			h.user.Attached, h.user.Groups, h.user.Boundary = []string{"arn:q", "arn:p"}, []string{"G", "h"}, "arn:p"
			h.role.Attached, h.role.Boundary = []string{"arn:p"}, "arn:p"
			return errors.Join(tx.UpdateEntity(h.user), tx.UpdateEntity(h.role))
		}},
		{"nothing new", func(tx identity.Tx) error { return tx.UpdateEntity(h.user) }},
		{"rolled back", func(tx identity.Tx) error { return errors.Join(tx.DeleteEntity(h.user), errRolledBack) }},
		{"refused", func(tx identity.Tx) error { return tx.InsertEntity(group) }},
		{"fewer references", func(tx identity.Tx) error {
			h.user.Attached, h.user.Groups, h.user.Boundary = []string{"arn:q"}, []string{"G"}, ""
			return tx.UpdateEntity(h.user)
		}},
		{"deleted", func(tx identity.Tx) error {
			return errors.Join(tx.DeleteEntity(h.user), tx.DeleteEntity(group), tx.DeletePolicy(h.policy))
		}},
	} {
		if err := s.Change(t.Context(), nil, step.change); err != nil && !errors.Is(err, errRolledBack) && !errors.Is(err, fault.ErrExists) {
			t.Fatalf("%s: %v", step.name, err)
		}
		if diff := gocmp.Diff(expectedLists(t, s), keptLists(t, s)); diff != "" {
			t.Errorf("%s: %s", step.name, diff)
		}
	}
}

// lists has the names of the entities in each list, and the number of policies.
type lists map[identity.List]map[string][]string

// expectedLists makes the lists from all records.
func expectedLists(t *testing.T, s identity.Store) lists {
	t.Helper()
	all := lists{identity.Attached: {}, identity.Bounded: {}, identity.Members: {}, identity.AllPolicies: {}}
	for _, kind := range []identity.Kind{identity.Group, identity.Role, identity.User} {
		entities := must.Value(s.Entities(t.Context(), tenant, kind))(t)
		all[identity.List(kind)] = map[string][]string{}
		for _, e := range entities {
			add := func(list identity.List, name string) { all[list][name] = append(all[list][name], e.ID) }
			add(identity.List(kind), "")
			for _, policy := range e.Attached {
				add(identity.Attached, policy)
			}
			for _, group := range e.Groups {
				add(identity.Members, strings.ToLower(group))
			}
			if e.Boundary != "" {
				add(identity.Bounded, e.Boundary)
			}
		}
	}
	policies := must.Value(s.Policies(t.Context(), tenant))(t)
	for range policies {
		all[identity.AllPolicies][""] = append(all[identity.AllPolicies][""], "")
	}
	for _, named := range all {
		for _, ids := range named {
			slices.Sort(ids)
		}
	}
	return all
}

// keptLists reads the lists that the store keeps, and checks their lengths.
func keptLists(t *testing.T, s identity.Store) lists {
	t.Helper()
	all := lists{}
	for list := range expectedLists(t, s) {
		all[list] = map[string][]string{}
		lengths := must.Value(s.Counts(t.Context(), tenant, list))(t)
		for name, length := range lengths {
			entities := must.Value(s.Listed(t.Context(), tenant, list, name))(t)
			ids := make([]string, 0, length)
			for _, e := range entities {
				ids = append(ids, e.ID)
			}
			if list == identity.AllPolicies {
				ids = make([]string, length)
			}
			slices.Sort(ids)
			all[list][name] = ids
			if n, err := s.Count(t.Context(), tenant, list, name); n != length || n != len(ids) || err != nil {
				t.Errorf("%s %q has %d entries, %d and %d are counted: %v", list, name, len(ids), length, n, err)
			}
		}
	}
	return all
}

func identityAbsence(t *testing.T, s identity.Store) {
	h := newHousehold()
	var errs [8]error
	_, errs[0] = s.Account(t.Context(), tenant)
	_, errs[1] = s.Entity(t.Context(), tenant, identity.User, h.user.Name)
	_, errs[2] = s.EntityByID(t.Context(), h.role.ID)
	_, errs[3] = s.Policy(t.Context(), tenant, h.policy.Name)
	_, errs[4] = s.Provider(t.Context(), tenant, h.provider.URL)
	_, errs[5] = s.AccessKey(t.Context(), h.key.AccessKeyID)
	_, errs[6] = s.Session(t.Context(), h.session.AccessKeyID)
	_, errs[7] = s.Deletion(t.Context(), tenant, h.deletion.ID)
	for i, err := range errs {
		wantError(t, fmt.Sprintf("record %d", i), err, fault.ErrNotFound)
	}
	if path, err := s.Organization(t.Context()); path != "" || err != nil {
		t.Errorf("organization %q, %v", path, err)
	}
}

func identityOrganization(t *testing.T, s identity.Store) {
	for _, path := range []string{"o-first", "o-second"} {
		err := s.Change(t.Context(), nil, func(tx identity.Tx) error { return tx.SetOrganization(path) })
		if got, failed := s.Organization(t.Context()); got != path || err != nil || failed != nil {
			t.Errorf("organization %q, not %q: %v, %v", got, path, err, failed)
		}
	}
}

func identityAliases(t *testing.T, s identity.Store) {
	const other = "999988887777"
	change(t, s, newHousehold().insert)
	change(t, s, func(tx identity.Tx) error { return tx.InsertAccount(&identity.Account{ID: other}) })
	for _, c := range []struct {
		account, alias, want string
		err                  error
	}{
		{tenant, "shop", "shop", nil}, {other, "bank", "bank", nil}, {other, "shop", "bank", fault.ErrExists},
		{tenant, "", "", nil}, {other, "shop", "shop", nil},
	} {
		err := s.Change(t.Context(), nil, func(tx identity.Tx) error { return tx.SetAlias(c.account, c.alias) })
		if got, failed := s.Alias(t.Context(), c.account); got != c.want || !errors.Is(err, c.err) || failed != nil {
			t.Errorf("%+v: got %q, %v, %v", c, got, err, failed)
		}
	}
}

func identityProfiles(t *testing.T, s identity.Store) {
	change(t, s, newHousehold().insert)
	try := func(do func(identity.Tx, *identity.InstanceProfile) error, p identity.InstanceProfile, want error) {
		t.Helper()
		if err := s.Change(t.Context(), nil, func(tx identity.Tx) error { return do(tx, new(p)) }); !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
	}
	p := identity.InstanceProfile{Account: tenant, Name: "Web", ID: "AIPA1", Path: "/shop/", Created: instant}
	try(identity.Tx.InsertInstanceProfile, p, nil)
	try(identity.Tx.InsertInstanceProfile, identity.InstanceProfile{Account: tenant, Name: "wEB", ID: "AIPA2"}, fault.ErrExists)
	p.RoleID, p.Tags = "AROA1", []identity.Tag{{Key: "team", Value: "red"}}
	try(identity.Tx.UpdateInstanceProfile, p, nil)
	try(identity.Tx.UpdateInstanceProfile, p, fault.ErrConflict)
	try(identity.Tx.DeleteInstanceProfile, p, fault.ErrConflict)
	p.Version++
	if got, err := s.InstanceProfile(t.Context(), tenant, "WEB"); err != nil || !gocmp.Equal(got, &p) {
		t.Errorf("got %+v, %v", got, err)
	}
	if all, err := s.InstanceProfiles(t.Context(), tenant); err != nil || !gocmp.Equal(all, []*identity.InstanceProfile{&p}) {
		t.Errorf("listed %+v, %v", all, err)
	}
	try(identity.Tx.DeleteInstanceProfile, p, nil)
	_, err := s.InstanceProfile(t.Context(), tenant, p.Name)
	wantError(t, "after the deletion", err, fault.ErrNotFound)
}

func identityUses(t *testing.T, s identity.Store) {
	change(t, s, newHousehold().insert)
	use := identity.Use{Time: instant, Service: "kms", Region: "us-east-1"}
	must.Do(t, s.NoteUses(t.Context(), map[string]identity.Use{"AKIA1": use, "AKIAGONE": use}))
	if k, err := s.AccessKey(t.Context(), "AKIA1"); err != nil || k.LastUsed != use {
		t.Errorf("got %+v, %v", k, err)
	}
}

func identitySessionIssuers(t *testing.T, s identity.Store) {
	like := *newHousehold().session
	for id, facts := range map[string]identity.SessionFacts{
		"plain":     {Kind: identity.RoleSession, Inline: []string{`{"tags":[]}`}},
		"user":      {Kind: identity.UserSession},
		"tagged":    {Kind: identity.RoleSession, Tags: []identity.Tag{{Key: "team", Value: "shop"}}},
		"federated": {Kind: identity.FederatedSession},
	} {
		session := like
		session.AccessKeyID = id
		session.PrincipalID = id
		session.SessionFacts = facts
		change(t, s, func(tx identity.Tx) error { return tx.InsertSession(&session) })
	}

	valid := must.Value(s.SessionIssuers(t.Context(), like.Expires.Add(-time.Millisecond)))(t)
	expired := must.Value(s.SessionIssuers(t.Context(), like.Expires))(t)
	if slices.Sort(valid); !slices.Equal(valid, []string{"federated", "tagged"}) || len(expired) > 0 {
		t.Errorf("got %q, and %q after the sessions have expired", valid, expired)
	}
}

func identityPurge(t *testing.T, s identity.Store) {
	h := newHousehold()
	change(t, s, h.insert)
	for _, c := range []struct {
		what string
		ends time.Time
		read func() error
	}{
		{"deletion", h.deletion.Ended, func() error { _, err := s.Deletion(t.Context(), tenant, h.deletion.ID); return err }},
		{"session", h.session.Expires, func() error { _, err := s.Session(t.Context(), h.session.AccessKeyID); return err }},
	} {
		must.Do(t, s.Purge(t.Context(), c.ends))
		if err := c.read(); err != nil {
			t.Errorf("a %s that has just ended: %v", c.what, err)
		}
		must.Do(t, s.Purge(t.Context(), c.ends.Add(time.Millisecond)))
		wantError(t, fmt.Sprintf("a %s that is over", c.what), c.read(), fault.ErrNotFound)
	}
	_, err := s.Deletion(t.Context(), "999988887777", h.deletion.ID)
	wantError(t, "another account's deletion", err, fault.ErrNotFound)
}
