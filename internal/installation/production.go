package installation

import (
	"context"
	"errors"
	"os"
	"syscall"

	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
)

// ProductionFacts gathers the facts that only `keyward doctor --production` needs.
func (i *Installation) ProductionFacts(ctx context.Context) (facts diagnosis.ProductionFacts, err error) {
	if facts.SharedKeys, err = i.FirstKeys(ctx); err != nil {
		return facts, err
	}
	if facts.InitialKey, _, err = i.AdministratorKey(ctx); err != nil && !errors.Is(err, fault.ErrNotFound) {
		return facts, err
	}

	if i.Advice != nil {
		advice, err := i.Advice(ctx)
		facts.DatabaseError = err
		for _, a := range advice {
			facts.Database = append(facts.Database, diagnosis.DatabaseSetting{Name: a.Setting, Warning: a.Warning})
		}
	}
	return facts, nil
}

// SharesFileSystem reports whether an existing file is on the same file system as the directory.
func (d Dir) SharesFileSystem(path string) (bool, error) {
	own, err := os.Stat(string(d))
	if err != nil {
		return false, err
	}
	other, err := os.Stat(path)
	if err != nil {
		return false, err
	}
	return own.Sys().(*syscall.Stat_t).Dev == other.Sys().(*syscall.Stat_t).Dev, nil
}
