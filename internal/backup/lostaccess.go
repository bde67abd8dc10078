package backup

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"keyward/internal/backup/rollback"
	"keyward/internal/base/arn"
	"keyward/internal/installation"
	"keyward/internal/services/kms/keys"
	"keyward/internal/storage/sqlstore"
)

// LostAccess is what a backup has of an account's access to keys, and the installation lacks. None
// of it returns with the keys.
type LostAccess struct {
	Account     string
	Made        time.Time             // of the backup
	Differences []rollback.Difference // Original is the resource in the backup
}

// savedAccess is the access in one account, according to the newest file that was left behind.
type savedAccess struct {
	source    *Source
	resources []sqlstore.Resource
	keys      map[keys.KeyRef][]sqlstore.Resource // of named keys
}

// noteAccess reads the access to some keys in a file. The installation's own backups are skipped,
// because it has changed their contents on purpose. An error must not keep the keys from returning.
func (r *KeyReturn) noteAccess(ctx context.Context, s *Source, file *installation.Installation, found []*Candidate) {
	if s.isOwn {
		return
	}
	if r.access == nil {
		r.access = make(map[string]*savedAccess)
	}

	for _, c := range found {
		for _, account := range c.accounts() {
			if known := r.access[account]; known != nil && !s.Made.After(known.source.Made) {
				continue
			}

			resources, err := file.DB.AccountAccess(ctx, account)
			r.accessErr = cmp.Or(r.accessErr, err)
			r.access[account] = &savedAccess{s, resources, make(map[keys.KeyRef][]sqlstore.Resource)}
		}

		if saved := r.access[c.Key.Scope.Account]; saved.source == s && len(r.Names) > 0 {
			resources, err := file.DB.KeyAccess(ctx, c.Key.Ref())
			r.accessErr = cmp.Or(r.accessErr, err)
			saved.keys[c.Key.Ref()] = resources
		}
	}
}

// accounts returns the key's account, and those that its policy and grants name.
func (c *Candidate) accounts() []string {
	names := slices.Collect(maps.Keys(c.Key.Bound))
	for _, g := range c.Grants {
		names = append(names, g.Grantee.ARN)
	}

	accounts := []string{c.Key.Scope.Account}
	for _, name := range names {
		if principal, err := arn.Parse(name); err == nil && !slices.Contains(accounts, principal.Account) {
			accounts = append(accounts, principal.Account)
		}
	}
	return accounts
}

// LostAccess compares the installation's present state with the files that Read or Search has
// found. It may return a part with an error.
func (r *KeyReturn) LostAccess(ctx context.Context) (all []LostAccess, _ error) {
	if len(r.access) == 0 {
		return nil, nil
	}

	err := inspect(ctx, r.config, func(i *installation.Installation) error {
		for _, account := range slices.Sorted(maps.Keys(r.access)) {
			saved := r.access[account]

			lost, err := saved.compare(ctx, i.DB, account)
			if err != nil {
				return err
			}
			if len(lost) > 0 {
				all = append(all, LostAccess{account, saved.source.Made, lost})
			}
		}
		return nil
	})
	return all, cmp.Or(err, r.accessErr)
}

func (a *savedAccess) compare(ctx context.Context, db *sqlstore.DB, account string) ([]rollback.Difference, error) {
	present, err := db.AccountAccess(ctx, account)
	if err != nil {
		return nil, err
	}

	saved := slices.Clone(a.resources)
	for key, inFile := range a.keys {
		here, err := db.KeyAccess(ctx, key)
		if err != nil {
			return nil, err
		}
		if len(here) > 0 { // a missing key returns with its policy and grants
			present = append(present, here...)
			saved = append(saved, inFile...)
		}
	}
	return slices.DeleteFunc(rollback.Compare(present, saved), func(d rollback.Difference) bool { return d.Original == nil }), nil
}
