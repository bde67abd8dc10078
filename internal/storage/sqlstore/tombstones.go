package sqlstore

import (
	"cmp"
	"context"
	"errors"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/keys"
)

// tombstonePrefix is followed by a key ARN in the name of a setting, whose value is the backing key
// ID. Earlier releases ignore unknown settings, but back them up and renew their integrity tags.
const tombstonePrefix = "deleted key/"

func (t kmsTx) InsertTombstone(k *keys.Key) error {
	return t.storeSetting(tombstonePrefix+k.ARN(), []byte(k.Material.BackingKeyID))
}

// Tombstone implements keystore.Store.
func (s keyStores) Tombstone(ctx context.Context, scope arn.Scope, keyID string) (string, error) {
	_, err := selectKey.one(ctx, s.db.read, scope.Account, scope.Region, keyID)
	if !errors.Is(err, fault.ErrNotFound) {
		return "", cmp.Or(err, fault.ErrNotFound)
	}

	backingKeyID, err := s.db.Setting(ctx, tombstonePrefix+scope.Key(keyID))
	return string(backingKeyID), err
}

func (n RowName) isTombstone() bool {
	return n.Table == settingTable.name && strings.HasPrefix(n.Key[0], tombstonePrefix)
}
