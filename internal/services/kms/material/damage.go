package material

import "keyward/internal/services/kms/keys"

// Damaged returns the materials of k that do not open. It does not parse them, which is slow for private keys: their encryption is
// authenticated. Deleted imported material is not damaged, and a key in a cluster has no material here.
func (d *DefaultStore) Damaged(k *keys.Key) (damaged []*keys.MaterialRecord) {
	if k.InCluster() {
		return nil
	}
	for _, m := range k.Materials() {
		deleted := k.Imported() && !m.Present()
		if !deleted && !d.opens(k, m.ID, m.Wrapped) {
			damaged = append(damaged, m)
		}
	}
	return damaged
}

// Repair replaces damaged materials of k with the same ones from an earlier record of the key, and returns their IDs.
func (d *DefaultStore) Repair(k, earlier *keys.Key) (repaired []string) {
	for _, m := range d.Damaged(k) {
		for _, old := range earlier.Materials() {
			switch {
			case old.ID == m.ID && d.opens(k, m.ID, old.Wrapped):
				m.Wrapped = old.Wrapped
			case d.opens(k, old.ID, m.Wrapped): // the damage is in the ID
				m.ID = old.ID
			default:
				continue
			}
			repaired = append(repaired, m.ID)
			break
		}
	}
	return repaired
}

func (d *DefaultStore) opens(k *keys.Key, materialID string, wrapped []byte) bool {
	material, err := d.root.Open(wrapPurpose(k, materialID), wrapped)
	clear(material)
	return err == nil
}

// Rewrap encrypts key material from a backup under the newest secret of the root key.
func (d *DefaultStore) Rewrap(k *keys.Key, m *keys.MaterialRecord) ([]byte, error) {
	material, err := d.root.Open(wrapPurpose(k, m.ID), m.Wrapped)
	if err != nil {
		return nil, err
	}
	defer clear(material)

	return d.root.Seal(wrapPurpose(k, m.ID), material)
}
