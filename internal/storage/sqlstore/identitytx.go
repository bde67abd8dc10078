package sqlstore

import (
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
)

// identityTx implements identity.Tx.
type identityTx struct {
	identityReader
	transaction
}

func (t identityTx) InsertAccount(a *identity.Account) error {
	return accountTable.insert(t.transaction, a)
}

func (t identityTx) SetAlias(account, alias string) error {
	if err := t.exec(`DELETE FROM account_alias WHERE account = ?`, account); err != nil || alias == "" {
		return err
	}
	return accountAliasTable.insert(t.transaction, &accountAlias{account, alias})
}

func (t identityTx) SetOrganization(path string) error {
	return t.storeSetting(organizationSetting, []byte(path))
}

func (t identityTx) InsertEntity(e *identity.Entity) error {
	return entityTable.insert(t.transaction, e)
}

func (t identityTx) InsertPolicy(p *identity.ManagedPolicy) error {
	return policyTable.insert(t.transaction, p)
}

func (t identityTx) InsertProvider(p *identity.Provider) error {
	return providerTable.insert(t.transaction, p)
}

func (t identityTx) InsertInstanceProfile(p *identity.InstanceProfile) error {
	return profileTable.insert(t.transaction, p)
}

func (t identityTx) InsertAccessKey(k *identity.AccessKey) error {
	return accessKeyTable.insert(t.transaction, k)
}

func (t identityTx) InsertSession(s *identity.Session) error {
	return sessionTable.insert(t.transaction, s)
}

func (t identityTx) InsertDeletion(d *identity.Deletion) error {
	return t.insert(`INSERT INTO iam_role_deletion (account, id, ended_ms) VALUES (?, ?, ?)`, d.Account, d.ID, millis(d.Ended))
}

func (t identityTx) UpdateEntity(e *identity.Entity) error {
	return entityTable.update(t.transaction, e, &e.Version)
}

func (t identityTx) UpdatePolicy(p *identity.ManagedPolicy) error {
	return policyTable.update(t.transaction, p, &p.Version)
}

func (t identityTx) UpdateProvider(p *identity.Provider) error {
	return providerTable.update(t.transaction, p, &p.Version)
}

func (t identityTx) UpdateInstanceProfile(p *identity.InstanceProfile) error {
	return profileTable.update(t.transaction, p, &p.Version)
}

func (t identityTx) UpdateAccessKey(k *identity.AccessKey) error {
	return accessKeyTable.write(t.transaction, k, fault.ErrConflict, accessKeyTable.updateSQL)
}

func (t identityTx) DeleteEntity(e *identity.Entity) error {
	return t.swap(`DELETE FROM iam_entity WHERE id = ? AND version = ?`, e.ID, e.Version)
}

func (t identityTx) DeletePolicy(p *identity.ManagedPolicy) error {
	return t.swap(`DELETE FROM iam_policy WHERE id = ? AND version = ?`, p.ID, p.Version)
}

func (t identityTx) DeleteProvider(p *identity.Provider) error {
	return t.swap(`DELETE FROM iam_provider WHERE account = ? AND url = ? AND version = ?`, p.Account, p.URL, p.Version)
}

func (t identityTx) DeleteInstanceProfile(p *identity.InstanceProfile) error {
	return t.swap(`DELETE FROM iam_instance_profile WHERE id = ? AND version = ?`, p.ID, p.Version)
}

func (t identityTx) DeleteAccessKey(k *identity.AccessKey) error {
	return t.swap(`DELETE FROM access_key WHERE id = ?`, k.AccessKeyID)
}
