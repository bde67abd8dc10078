package fleet

import (
	"context"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Manifest implements cloudhsm.Fleet.
func (f *Fleet) Manifest(ctx context.Context, hsmID string) (*hsmproto.Manifest, error) {
	if u := f.unit(hsmID); u != nil {
		if c := u.connection(); c != nil {
			return c.Manifest(ctx)
		}
	}
	return nil, errNotRunning
}

// ExportKeys implements cloudhsm.Fleet.
func (f *Fleet) ExportKeys(ctx context.Context, _ string, b *cloudhsm.Backup, keys hsmproto.Export) ([][]byte, error) {
	found, err := f.inspectBackup(ctx, b, &keys)
	if err != nil {
		return nil, err
	}
	return found.Records, nil
}
