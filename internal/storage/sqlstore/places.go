package sqlstore

import (
	"context"

	"keyward/internal/services/cloudhsm/hosts"
)

// placeTable exists only with Dialect.Machines. Package postgres has the other tables of machines.
var placeTable = describe(layout{name: "hsm_place", key: 1}, func(p *hosts.Place) []field {
	return []field{{"hsm", &p.HsmID}, {"host", &p.Host}, {"gone", &p.Gone}}
})

// Places returns where the HSMs of nodes run, sorted by HSM.
func (db *DB) Places(ctx context.Context) ([]hosts.Place, error) {
	if !db.dialect.Machines {
		return nil, nil
	}
	return byValue(placeTable.by("", ` ORDER BY hsm`).all(ctx, db.read))
}

// PutPlace implements hosts.Store.Put.
func (db *DB) PutPlace(ctx context.Context, p hosts.Place) error {
	return db.change(ctx, nil, func(t transaction) error {
		if err := placeTable.put(t, &p); err != nil {
			return err
		}
		return t.Replaces(hosts.Kind, hosts.StateRef)
	})
}
