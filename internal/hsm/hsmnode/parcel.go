package hsmnode

import (
	"keyward/internal/base/crypto/xaes"
	"keyward/internal/hsm/hsmproto"
)

// Parcel carries a key from a backup to a process that can log in to the cluster, but cannot read the
// backup. The key material stays wrapped. A Parcel must be encrypted in transit, because an HSM admin
// could use its SealingKey to forge a key's attributes.
type Parcel struct {
	Record     []byte
	SealingKey []byte // of all records in the cluster and its clones
}

// Parcels returns keys of the backup's manifest, in the given order.
func (b *OpenedBackup) Parcels(keys []hsmproto.ManifestKey) ([]Parcel, error) {
	records, err := b.machine.ExportListed(keys)
	if err != nil {
		return nil, err
	}

	parcels := make([]Parcel, len(records))
	for n, record := range records {
		parcels[n] = Parcel{Record: record, SealingKey: b.sealingKey.Expose()}
	}
	return parcels, nil
}

// For returns hsmproto.InsertKeyRequest.Record for the session with a ticket.
func (p Parcel) For(ticket []byte) ([]byte, error) {
	aead, err := xaes.New(p.SealingKey)
	if err != nil {
		return nil, err
	}
	return sealer{aead}.seal(p.Record, ticket), nil
}
