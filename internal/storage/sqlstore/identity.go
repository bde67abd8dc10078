package sqlstore

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/services/identity"
)

// Identity returns the store of accounts, users, roles, policies, providers, access keys and sessions.
func (db *DB) Identity() identity.Store {
	return &identities{identityReader: identityReader{db.read}, db: db}
}

type identities struct {
	identityReader
	db *DB
}

func (s *identities) Change(ctx context.Context, event *audit.Event, fn func(identity.Tx) error) error {
	return s.db.change(ctx, event, func(t transaction) error {
		return fn(identityTx{identityReader{t}, t})
	})
}

func (s *identities) NoteUses(ctx context.Context, uses map[string]identity.Use) error {
	return s.db.change(ctx, nil, func(t transaction) error {
		for _, id := range slices.Sorted(maps.Keys(uses)) { // in one order, so that two nodes cannot block each other
			u := uses[id]
			err := t.exec(`UPDATE access_key SET used_ms = ?1, used_service = ?2, used_region = ?3 WHERE id = ?4 AND used_ms <= ?1`,
				millis(u.Time), u.Service, u.Region, id)
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// selectSessionIssuers needs no integrity check, because an edited session cannot be used.
const selectSessionIssuers = `SELECT DISTINCT principal_id FROM session
	WHERE expires_ms > ? AND (facts LIKE '{"kind":"federated"%' OR facts LIKE '%"tags":%')`

func (s *identities) SessionIssuers(ctx context.Context, at time.Time) ([]string, error) {
	rows, err := s.q.QueryContext(ctx, selectSessionIssuers, millis(at))
	return collect(rows, err, func(row scanner) (id string, err error) {
		err = row.Scan(&id)
		return id, err
	})
}

func (s *identities) Purge(ctx context.Context, then time.Time) error {
	return s.db.change(ctx, nil, func(t transaction) error {
		if err := t.exec(`DELETE FROM session WHERE expires_ms < ?`, millis(then)); err != nil {
			return err
		}
		return t.exec(`DELETE FROM iam_role_deletion WHERE ended_ms < ?`, millis(then))
	})
}

// lower returns a name as the generated columns name_key and url_key have it. Like the databases' function, it changes only ASCII.
func lower(name string) string {
	return strings.Map(func(r rune) rune {
		if 'A' <= r && r <= 'Z' {
			r += 'a' - 'A'
		}
		return r
	}, name)
}

// identityReader reads from the pool of reading connections, or in a transaction.
type identityReader struct{ q source }

// list leaves out rows without a valid proof, except in a change, whose checks need all records.
func list[T any](ctx context.Context, r identityReader, q query[T], args ...any) ([]*T, error) {
	if _, changes := r.q.(transaction); changes {
		return q.all(ctx, r.q, args...)
	}
	return q.proved(ctx, r.q, args...)
}

func (r identityReader) Account(ctx context.Context, id string) (*identity.Account, error) {
	return accountTable.by("id", "").one(ctx, r.q, id)
}

func (r identityReader) Accounts(ctx context.Context) ([]*identity.Account, error) {
	return list(ctx, r, accountTable.by("", ` ORDER BY id`))
}

func (r identityReader) Alias(ctx context.Context, account string) (string, error) {
	all, err := accountAliasTable.by("account", "").all(ctx, r.q, account)
	if len(all) == 0 {
		return "", err
	}
	return all[0].alias, err
}

// organizationSetting holds the path of identity.Reader.Organization.
const organizationSetting = "organization"

func (r identityReader) Organization(ctx context.Context) (string, error) {
	all, err := settingTable.by("name", "").all(ctx, r.q, organizationSetting)
	if len(all) == 0 {
		return "", err
	}
	return string(all[0].value), err
}

func (r identityReader) Entity(ctx context.Context, account string, kind identity.Kind, name string) (*identity.Entity, error) {
	return entityTable.by("account, kind, name_key", "").one(ctx, r.q, account, kind, lower(name))
}

func (r identityReader) EntityByID(ctx context.Context, id string) (*identity.Entity, error) {
	return entityTable.by("id", "").one(ctx, r.q, id)
}

func (r identityReader) Entities(ctx context.Context, account string, kind identity.Kind) ([]*identity.Entity, error) {
	return list(ctx, r, entityTable.by("account, kind", ` ORDER BY name_key`), account, kind)
}

var selectListed = entityTable.by("", ` AND id IN (SELECT id FROM iam_list WHERE account = ? AND list = ? AND name = ?) ORDER BY name_key`)

const (
	listLength    = `SELECT coalesce(max(length), 0) FROM iam_list_length WHERE account = ? AND list = ? AND name = ?`
	selectLengths = `SELECT name, length FROM iam_list_length WHERE account = ? AND list = ?`
)

// listName returns a list's name as it is stored.
func listName(list identity.List, name string) string {
	if list == identity.Members {
		return lower(name)
	}
	return name
}

// Listed asks each entity too, because iam_list has no proofs.
func (r identityReader) Listed(ctx context.Context, account string, of identity.List, name string) ([]*identity.Entity, error) {
	name = listName(of, name)
	all, err := list(ctx, r, selectListed, account, of, name)
	return slices.DeleteFunc(all, func(e *identity.Entity) bool {
		names := map[identity.List][]string{
			identity.Members: e.Groups, identity.Attached: e.Attached, identity.Bounded: {e.Boundary}, identity.List(e.Kind): {""},
		}
		return e.Account != account || !slices.ContainsFunc(names[of], func(n string) bool { return listName(of, n) == name })
	}), err
}

func (r identityReader) Count(ctx context.Context, account string, list identity.List, name string) (n int, err error) {
	return n, r.q.QueryRowContext(ctx, listLength, account, list, listName(list, name)).Scan(&n)
}

func (r identityReader) Counts(ctx context.Context, account string, list identity.List) (map[string]int, error) {
	all := make(map[string]int)
	rows, err := r.q.QueryContext(ctx, selectLengths, account, list)
	_, err = collect(rows, err, func(row scanner) (_ struct{}, err error) {
		var name string
		var length int
		err = row.Scan(&name, &length)
		all[name] = length
		return struct{}{}, err
	})
	return all, err
}

func (r identityReader) Policy(ctx context.Context, account, name string) (*identity.ManagedPolicy, error) {
	return policyTable.by("account, name_key", "").one(ctx, r.q, account, lower(name))
}

func (r identityReader) Policies(ctx context.Context, account string) ([]*identity.ManagedPolicy, error) {
	return list(ctx, r, policyTable.by("account", ` ORDER BY name_key`), account)
}

func (r identityReader) Provider(ctx context.Context, account, url string) (*identity.Provider, error) {
	return providerTable.by("account, url_key", "").one(ctx, r.q, account, lower(url))
}

func (r identityReader) Providers(ctx context.Context, account string) ([]*identity.Provider, error) {
	return list(ctx, r, providerTable.by("account", ` ORDER BY url_key`), account)
}

func (r identityReader) InstanceProfile(ctx context.Context, account, name string) (*identity.InstanceProfile, error) {
	return profileTable.by("account, name_key", "").one(ctx, r.q, account, lower(name))
}

func (r identityReader) InstanceProfiles(ctx context.Context, account string) ([]*identity.InstanceProfile, error) {
	return list(ctx, r, profileTable.by("account", ` ORDER BY name_key`), account)
}

func (r identityReader) AccessKey(ctx context.Context, id string) (*identity.AccessKey, error) {
	return accessKeyTable.by("id", "").one(ctx, r.q, id)
}

func (r identityReader) AccessKeys(ctx context.Context, account, principalID string) ([]*identity.AccessKey, error) {
	return list(ctx, r, accessKeyTable.by("account, principal_id", ` ORDER BY created_ms, id`), account, principalID)
}

func (r identityReader) Session(ctx context.Context, id string) (*identity.Session, error) {
	return sessionTable.by("id", "").one(ctx, r.q, id)
}

func (r identityReader) Deletion(ctx context.Context, account, id string) (*identity.Deletion, error) {
	d := &identity.Deletion{Account: account, ID: id}
	err := r.q.QueryRowContext(ctx, `SELECT ended_ms FROM iam_role_deletion WHERE account = ? AND id = ?`, account, id).Scan(asMillis(&d.Ended))
	return d, asNotFound(err)
}
