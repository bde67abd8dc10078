package gather

import (
	"context"
	"maps"
	"slices"

	"keyward/internal/diagnosis"
)

// compareBackups returns diagnosis.Store.CompleteBackups for the backups that a repair may choose.
func (g *gatherer) compareBackups(ctx context.Context, s *diagnosis.Store) map[string]bool {
	cluster := s.Cluster.Value
	if s.Keys.Known() && !s.HiddenKeys || cluster == nil {
		return nil
	}
	if !slices.ContainsFunc(slices.Collect(maps.Values(cluster.SubnetMapping)), s.LacksSubnet) {
		return nil
	}

	var candidates []*string
	for _, b := range s.Backups.Value {
		if maker(b) == *cluster.ClusterId && b.BackupState == "READY" {
			candidates = append(candidates, b.BackupId)
			break
		}
	}
	for _, c := range s.Relatives {
		if c.SourceBackupId != nil {
			candidates = append(candidates, c.SourceBackupId)
		}
	}

	complete := make(map[string]bool)
	for _, id := range candidates {
		in := struct{ CustomKeyStoreId, BackupId *string }{s.Entry.CustomKeyStoreId, id}
		if missing := callKeyward[diagnosis.KeySet](ctx, g, "CompareKeyMaterial", &in); missing.Known() {
			complete[*id] = missing.Value.Empty()
		}
	}
	return complete
}
