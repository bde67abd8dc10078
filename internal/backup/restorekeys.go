package backup

import (
	"context"

	"keyward/internal/base/hardening"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// KeyRestoration is the input of RestoreKeys.
type KeyRestoration struct {
	installation.Config // its root key opens the file
	File                string
	Storage             *Storage
	Keys                []string // IDs or ARNs
	Force               bool
	Report              func(key string, results []installation.RepairedKey) // is called for each of Keys
}

// RestoreKeys replaces the damaged parts of keys with those in a backup file.
func RestoreKeys(ctx context.Context, r KeyRestoration) error {
	if err := hardening.Process(); err != nil {
		return err
	}
	return installation.RepairKeys(ctx, r.Config, func(root *rootkey.Ring, repair installation.RepairFunc) error {
		file := &archive{storage: r.Storage}
		return file.withDatabase(ctx, r.File, root, func(from *installation.Installation) error {
			return r.restore(ctx, from, file.record.isSound(), repair)
		})
	})
}

// restore cannot verify the file's proofs, which a later rotation may have ended. The backup has verified them if the file is sound.
func (r *KeyRestoration) restore(ctx context.Context, from *installation.Installation, sound bool, repair installation.RepairFunc) error {
	for _, key := range r.Keys {
		request := installation.KeyRepair{Key: key, File: r.File, Force: r.Force, Sound: sound}
		err := from.DB.EachKey(ctx, request.ID(), func(k sqlstore.FoundKey) {
			if k.Readable && k.ID == request.ID() {
				request.From = append(request.From, k.Key)
			}
		})
		if err != nil {
			return err
		}
		results, err := repair(ctx, request)
		if err != nil {
			return err
		}
		r.Report(key, results)
	}
	return nil
}
