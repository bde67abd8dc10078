package sqlstore

import (
	"context"

	"keyward/internal/services/kms/keys"
)

// KeyIDs implements keys.Store.
func (s *kmsStore) KeyIDs(ctx context.Context, after string, limit int) ([]string, error) {
	return queryAll(ctx, s.db.read, scanValue[string], `SELECT DISTINCT id FROM kms_key WHERE id > ? ORDER BY id LIMIT ?`, after, limit)
}

// withIDs is the condition for the keys whose IDs are in its parameter, an array as JSON.
func (s *kmsStore) withIDs() string { return `id IN (` + s.db.dialect.Texts + `)` }

// ofIDs adds the condition for the aliases or grants of such keys.
func (s *kmsStore) ofIDs() string {
	return ` AND (account, region, key_id) IN (SELECT account, region, id FROM kms_key WHERE ` + s.withIDs() + `)`
}

// WithIDs implements keys.Store.
func (s *kmsStore) WithIDs(ctx context.Context, ids []string) ([]*keys.Key, error) {
	return keyTable.by("", ` AND `+s.withIDs()+` ORDER BY account, region`).all(ctx, s.db.read, asJSON(&ids))
}

// AliasesOfIDs implements keys.Store.
func (s *kmsStore) AliasesOfIDs(ctx context.Context, ids []string) ([]*keys.Alias, error) {
	return aliasTable.by("", s.ofIDs()+` ORDER BY name`).all(ctx, s.db.read, asJSON(&ids))
}

// GrantsOfIDs implements keys.Store.
func (s *kmsStore) GrantsOfIDs(ctx context.Context, ids []string, limit int) ([]keys.Grant, error) {
	return byValue(grantTable.by("", s.ofIDs()+` LIMIT ?`).page(ctx, s.db.read, limit, asJSON(&ids)))
}
