package sqlstore

import (
	"cmp"
	"context"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/cloudhsm"
)

// backupTable has the hash of a backup's contents, so their parts need no proofs.
var backupTable = describe(
	layout{name: "backup", key: 3, beside: ofCopy("serial") + ofCopy("kind"), besideProof: ofCopy("proof"), material: true},
	func(b *cloudhsm.Backup) []field {
		return []field{
			{"account", &b.Scope.Account}, {"region", &b.Scope.Region}, {"id", &b.ID},
			{"version", &b.Version}, {"created_ms", asMillis(&b.Created)}, {"body", asJSON(b)},
		}
	}).then(openCopy)

// copyTable has further fields of backups. A backup of an earlier release may have no row.
var copyTable = describe(layout{name: "cluster_copy", key: 1, material: true}, func(b *cloudhsm.Backup) []field {
	return []field{{"id", &b.ID}, {"serial", &b.Serial}, {"kind", &b.Kind}}
})

// ofCopy uses a range, because for an equality SQLite prefers the primary key to a covering index.
func ofCopy(column string) string {
	return `, (SELECT c.` + column + ` FROM cluster_copy c WHERE c.id BETWEEN backup.id AND backup.id)`
}

func openCopy(b *cloudhsm.Backup, v verifier, r row) error {
	if r.beside[0] == nil {
		return nil
	}
	stored := row{values: []any{b.ID, r.beside[0], r.beside[1]}}
	if v.demands() {
		stored.proof, _ = r.beside[2].([]byte)
	}
	return copyTable.open(v, stored, b)
}

type manifest struct {
	id     string
	sealed []byte
}

// manifestTable is the large column of cluster_copy. It needs no proof: it is sealed, and has the hash of its backup.
var manifestTable = describe(layout{name: "cluster_copy", key: 1, sealed: []string{"manifest"}}, func(m *manifest) []field {
	return []field{{"id", &m.id}, {"manifest", &m.sealed}}
})

var (
	selectBackup = backupTable.by("account, region, id", "")
	listBackups  = backupTable.by("account, region", ` ORDER BY created_ms, id`)
)

const (
	deleteBackup = `DELETE FROM backup WHERE account = ? AND region = ? AND id = ? AND version = ?`

	insertCopy    = `INSERT INTO cluster_copy (id, serial, kind, proof, manifest) VALUES (?, ?, ?, ?, ?) ON CONFLICT (id) DO UPDATE SET `
	putCopy       = insertCopy + `serial = excluded.serial, kind = excluded.kind, proof = excluded.proof`
	putManifest   = insertCopy + `manifest = excluded.manifest`
	deleteCopy    = `DELETE FROM cluster_copy WHERE id = ?`
	selectKmsKeys = `SELECT k.account, k.region, k.id, k.backing_key_id, s.cluster_id,
		(SELECT coalesce(min(a.name), '') FROM kms_alias a WHERE a.account = k.account AND a.region = k.region AND a.key_id = k.id)
		FROM key_store s JOIN kms_key k ON k.store_id = s.id
		WHERE k.store_id <> '' AND s.cluster_id <> '' ORDER BY k.created_ms, k.id`

	selectBackupPart = `SELECT data FROM backup_part WHERE id = ? AND part = ?`
	putBackupPart    = `INSERT INTO backup_part (id, part, data) VALUES (?, ?, ?) ON CONFLICT (id, part) DO UPDATE SET data = excluded.data`
	deleteLastPart   = `DELETE FROM backup_part WHERE id = ? AND part = (SELECT max(part) FROM backup_part WHERE id = ?)`
)

func (s clusters) Backup(ctx context.Context, scope arn.Scope, id string) (*cloudhsm.Backup, error) {
	return selectBackup.one(ctx, s.db.read, scope.Account, scope.Region, id)
}

func (s clusters) Backups(ctx context.Context, scope arn.Scope) ([]*cloudhsm.Backup, error) {
	return listBackups.all(ctx, s.db.read, scope.Account, scope.Region)
}

func (s clusters) AllBackups(ctx context.Context) ([]*cloudhsm.Backup, error) {
	return backupTable.by("", ` ORDER BY created_ms, id`).all(ctx, s.db.read)
}

func (s clusters) UnverifiedBackup(ctx context.Context, id string) (*cloudhsm.Backup, error) {
	rows, err := backupTable.read(ctx, s.db.read, backupTable.selectSQL(false)+` WHERE id = ?`, id)
	if err != nil || len(rows) != 1 {
		return nil, cmp.Or(err, fault.ErrNotFound)
	}

	b := new(cloudhsm.Backup)
	_ = backupTable.decode(rows[0], b) // the other columns are still decoded
	return b, openCopy(b, verifier{db: s.db}, rows[0])
}

func (s clusters) BackupPart(ctx context.Context, id string, number int) (data []byte, err error) {
	err = s.db.read.QueryRowContext(ctx, selectBackupPart, id, number).Scan(&data)
	return data, asNotFound(err)
}

func (s clusters) Manifest(ctx context.Context, id string) ([]byte, error) {
	m, err := manifestTable.by("id", ` AND length(manifest) > 0`).one(ctx, s.db.read, id)
	if err != nil {
		return nil, err
	}
	return m.sealed, nil
}

func (s clusters) KmsKeys(ctx context.Context) ([]cloudhsm.KmsKey, error) {
	rows, err := s.db.read.QueryContext(ctx, selectKmsKeys)
	all, err := collect(rows, err, func(row scanner) (k cloudhsm.KmsKey, err error) {
		err = row.Scan(&k.Scope.Account, &k.Scope.Region, &k.ID, &k.BackingKeyID, &k.ClusterID, &k.Alias)
		return k, err
	})
	if err != nil {
		return nil, err
	}

	_, err = verifyReferences(ctx, s.db.read)
	return all, err
}

func (t clusterTx) Backup(scope arn.Scope, id string) (*cloudhsm.Backup, error) {
	return selectBackup.one(t.ctx, t, scope.Account, scope.Region, id)
}

func (t clusterTx) Backups(scope arn.Scope) ([]*cloudhsm.Backup, error) {
	return listBackups.all(t.ctx, t, scope.Account, scope.Region)
}

func (t clusterTx) InsertBackup(b *cloudhsm.Backup) error {
	if err := backupTable.insert(t.transaction, b); err != nil {
		return err
	}
	return copyTable.write(t.transaction, b, nil, putCopy, []byte{})
}

func (t clusterTx) UpdateBackup(b *cloudhsm.Backup) error {
	if err := backupTable.update(t.transaction, b, &b.Version); err != nil {
		return err
	}
	return copyTable.write(t.transaction, b, nil, putCopy, []byte{})
}

func (t clusterTx) DeleteBackup(b *cloudhsm.Backup) error {
	if err := t.swap(deleteBackup, b.Scope.Account, b.Scope.Region, b.ID, b.Version); err != nil {
		return err
	}
	return t.exec(deleteCopy, b.ID)
}

func (t clusterTx) PutManifest(id string, sealed []byte) error {
	covered, err := manifestTable.stored(t.transaction, &manifest{id, sealed})
	if err != nil {
		return err
	}
	return copyTable.write(t.transaction, &cloudhsm.Backup{ID: id}, nil, putManifest, covered[1])
}

func (t clusterTx) PutBackupPart(id string, number int, data []byte) error {
	return t.exec(putBackupPart, id, number, data)
}

func (t clusterTx) DeleteLastBackupPart(id string) error { return t.modify(deleteLastPart, id, id) }
