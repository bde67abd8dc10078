package sqlstore

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/services/kms/keys"
)

// Fingerprint is a short hash for detecting changes. The fingerprint of a set is the sum of its
// members' fingerprints, so their order does not matter.
type Fingerprint uint64

// FingerprintOf hashes values of the types int64, string and []byte.
func FingerprintOf(values ...any) Fingerprint {
	var text []byte
	for _, value := range values {
		text = appendValue(text, value)
	}

	sum := sha256.Sum256(text)
	return Fingerprint(binary.BigEndian.Uint64(sum[:]))
}

func (f Fingerprint) String() string { return fmt.Sprintf("%016x", uint64(f)) }

// KeyMaterial identifies one version of a key's material without revealing it.
type KeyMaterial struct {
	ID Fingerprint
	// Key is the same for all versions. For a key in HSMs, it is the hash of the backing key ID.
	Key Fingerprint
	// Record is the hash of the KMS key's ARN.
	Record Fingerprint
	// Added is when the material was added. It is only a lower bound unless Exact is set.
	Added time.Time
	Exact bool
}

// materialColumns is the part of keyTable that KeyMaterials reads.
var materialColumns = describe(layout{name: "kms_key", key: 3}, func(k *keys.Key) []field {
	return []field{
		{"account", &k.Scope.Account}, {"region", &k.Scope.Region}, {"id", &k.ID},
		{"created_ms", asMillis(&k.Created)}, {"origin", &k.Origin}, {"store_id", &k.StoreID},
		{"wrapped", &k.Material.Wrapped}, {"backing_key_id", &k.Material.BackingKeyID},
		{"details", (*detailsColumn)(k)},
	}
})

// KeyMaterials lists the material of all KMS keys. It does not verify integrity tags.
func (db *DB) KeyMaterials(ctx context.Context) (all []KeyMaterial, err error) {
	err = db.scan(ctx, materialColumns.layout, func(r row) {
		var k keys.Key
		_ = materialColumns.decode(r, &k) // a corrupted key counts with its readable columns

		all = append(all, db.identifyMaterials(&k)...)
	})
	return all, err
}

// SameMaterials reports whether some keys still have the material that KeyMaterials has listed. It
// returns false if one of them cannot be read.
func (db *DB) SameMaterials(ctx context.Context, listed []KeyMaterial, some []keys.KeyRef) bool {
	var difference Fingerprint
	records := make(map[Fingerprint]bool)

	for _, ref := range some {
		k, err := selectKey.one(WithoutChecks(ctx), db.read, ref.Scope.Account, ref.Scope.Region, ref.ID)
		if err != nil {
			return false
		}

		records[FingerprintOf(ref.Scope.Key(ref.ID))] = true
		for _, m := range db.identifyMaterials(k) {
			difference += m.ID
		}
	}

	for _, m := range listed {
		if records[m.Record] {
			difference -= m.ID
		}
	}
	return difference == 0
}

func (db *DB) identifyMaterials(k *keys.Key) (all []KeyMaterial) {
	for _, m := range k.Materials() {
		if len(m.Wrapped) > 0 || m.BackingKeyID != "" {
			all = append(all, db.identifyMaterial(k, m))
		}
	}
	return all
}

func (db *DB) identifyMaterial(k *keys.Key, m *keys.MaterialRecord) KeyMaterial {
	wrapped, err := db.root.Uncover(m.Wrapped) // a root key rotation changes only the cover
	if err != nil {
		wrapped = m.Wrapped
	}

	name := k.Scope.Key(k.ID)
	if k.InCluster() {
		name = m.BackingKeyID
	}

	return KeyMaterial{
		ID:     FingerprintOf(name, wrapped),
		Key:    FingerprintOf(name),
		Record: FingerprintOf(k.Scope.Key(k.ID)),
		Added:  slices.MaxFunc([]time.Time{k.Created, m.Rotated, m.Imported}, time.Time.Compare),
		// Most imports and pending rotations have no date.
		Exact: k.Origin != types.OriginTypeExternal && (len(k.Others) == 0 || !m.Rotated.IsZero()),
	}
}

// KeysFingerprint covers KMS keys, aliases and grants, of which there can be very many. It does not
// verify integrity tags.
func (db *DB) KeysFingerprint(ctx context.Context) (Fingerprint, error) {
	tables := []*layout{versionColumns("kms_key"), aliasTable.layout, grantTable.layout}
	return db.fingerprint(ctx, tables, nil)
}

// StateFingerprint covers IAM, key stores, networks and the selected settings. It omits sessions,
// events and usage data, and does not verify integrity tags.
func (db *DB) StateFingerprint(ctx context.Context, selected func(setting string) bool) (Fingerprint, error) {
	tables := []*layout{
		settingTable.layout, accountTable.layout, accountAliasTable.layout, entityTable.layout,
		policyTable.layout, providerTable.layout, profileTable.layout, revocationTable.layout,
		accessKeyTable.layout, keyStoreTable.layout, testTable.layout,
		controlPolicyTable.layout, targetTable.layout,
	}
	for _, name := range []string{"vpc", "subnet", "security_group", "network_acl", "network_interface"} {
		tables = append(tables, versionColumns(name))
	}

	return db.fingerprint(ctx, tables, func(setting string) bool {
		return setting == organizationSetting || selected(setting)
	})
}

// versionColumns is the part of a table that changes with every change of a record.
func versionColumns(table string) *layout {
	return &layout{name: table, key: 3, columns: []string{"account", "region", "id", "version", "tags"}}
}

// fingerprint is the same for a database and its copy, even if they use different engines.
func (db *DB) fingerprint(
	ctx context.Context, tables []*layout, selected func(setting string) bool,
) (Fingerprint, error) {
	applied, err := appliedMigration(ctx, db.read)
	if err != nil {
		return 0, err
	}

	var sum Fingerprint
	for _, l := range tables {
		if l.since > applied {
			continue
		}

		err := db.scan(ctx, l, func(r row) {
			if l == settingTable.layout && !selected(fmt.Sprint(r.values[0])) {
				return
			}

			values := []any{l.name}
			for n, column := range l.columns {
				if !slices.Contains(l.exempt, column) { // such as an access key's last use
					values = append(values, r.values[n])
				}
			}
			sum += FingerprintOf(values...)
		})
		if err != nil {
			return 0, err
		}
	}
	return sum, nil
}

// scan visits all rows of a table, including corrupted ones.
func (db *DB) scan(ctx context.Context, l *layout, visit func(row)) error {
	return db.walk(WithoutChecks(ctx), l, false, func(_ verifier, page []row) error {
		for _, r := range page {
			visit(r)
		}
		return nil
	})
}
