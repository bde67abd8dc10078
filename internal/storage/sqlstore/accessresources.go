package sqlstore

import (
	"context"
	"fmt"
	"slices"

	"keyward/internal/services/kms/keys"
)

// accessKinds select what lets an account's applications call KMS. Each takes the account.
var accessKinds = []resourceKind{
	kindWhere(AccountResource, "id = ?"),
	kindWhere(IdentityResource, "account = ?"),
	kindWhere(PolicyResource, "account = ?"),
	kindWhere(ProviderResource, "account = ?"),
	{AccessKeyResource, `SELECT k.id, ` + accessKeyOwner + `, '', created_ms, 0
		FROM access_key k WHERE k.account = ? AND k.status = 'Active'`, nil},
}

// keyAccessKinds take the account, Region and ID of a key.
var keyAccessKinds = []resourceKind{
	{KeyResource, `SELECT ` + kmsARN + ` || 'key/' || id, '', '', created_ms, version, policy
		FROM kms_key WHERE account = ? AND region = ? AND id = ?`,
		[]string{"policy"}},
	kindWhere(GrantResource, "account = ? AND region = ? AND key_id = ?"),
}

func kindWhere(name, condition string) resourceKind {
	kind := resourceKinds[slices.IndexFunc(resourceKinds, func(k resourceKind) bool { return k.name == name })]
	kind.query += " WHERE " + condition
	return kind
}

// AccountAccess returns an account, with its identities, policies and active access keys.
func (db *DB) AccountAccess(ctx context.Context, account string) ([]Resource, error) {
	return db.resourcesOf(ctx, accessKinds, account)
}

// KeyAccess returns a key, with only its policy, and its grants. It returns nothing for a missing key.
func (db *DB) KeyAccess(ctx context.Context, key keys.KeyRef) ([]Resource, error) {
	return db.resourcesOf(ctx, keyAccessKinds, key.Scope.Account, key.Scope.Region, key.ID)
}

func (db *DB) resourcesOf(ctx context.Context, kinds []resourceKind, args ...any) (all []Resource, _ error) {
	for _, kind := range kinds {
		found, err := queryAll(ctx, db.read, kind.scan, kind.query, args...)
		if err != nil {
			return nil, fmt.Errorf("listing each %s: %w", kind.name, err)
		}
		all = append(all, found...)
	}
	return all, nil
}
