package sqlstore

import (
	"encoding/json"
	"errors"

	"keyward/internal/base/fault"
	"keyward/internal/services/keystore"
)

// loginGuardPrefix is followed by a key store ID in the name of a setting.
const loginGuardPrefix = "key store login/"

func (t keyStoreTx) LoginGuard(storeID string) (guard keystore.LoginGuard, err error) {
	value, err := t.db.readSetting(t.ctx, t, loginGuardPrefix+storeID)
	if errors.Is(err, fault.ErrNotFound) {
		return guard, nil
	}
	if err != nil {
		return guard, err
	}

	err = json.Unmarshal(value, &guard)
	return guard, err
}

func (t keyStoreTx) PutLoginGuard(storeID string, guard keystore.LoginGuard) error {
	value, err := json.Marshal(guard)
	if err != nil {
		return err
	}
	return t.storeSetting(loginGuardPrefix+storeID, value)
}

func (t keyStoreTx) DeleteLoginGuard(storeID string) error {
	return t.exec(`DELETE FROM setting WHERE name = ?`, loginGuardPrefix+storeID)
}
