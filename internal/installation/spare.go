package installation

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// The database has a spare of RootKeyFile or RootKeySetting (rootkey.Seals.Spare), from which RestoreRootKey writes the original again.

// ErrForeignRootKey is returned by RestoreRootKey for the root key of another installation.
var ErrForeignRootKey = errors.New("the root key cannot decrypt the database: it belongs to another installation")

// KeepSpare stores a spare of the seals. Call it before the database needs their newest secret.
func (i *Installation) KeepSpare(ctx context.Context, seals *rootkey.Seals) error {
	old, err := i.DB.Setting(ctx, SpareSetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	spare, err := seals.Spare(old)
	if err != nil || bytes.Equal(spare, old) {
		return err
	}
	return i.DB.PutSetting(ctx, SpareSetting, spare)
}

// RestoredRootKey is the result of RestoreRootKey.
type RestoredRootKey struct {
	Seals    []rootkey.Seal
	Written  bool   // false if the file needed no repair
	NoSpare  bool   // the database has none that fits, so the file has only the configured seal
	SetAside string // the new path of the former file, if that may have secrets that the new one lacks
}

// RestoreRootKey repairs a stored root key that is missing, damaged or outdated, and changes nothing else. earlier is any state of the root key,
// such as that in a backup. The installation may be running.
func RestoreRootKey(ctx context.Context, c Config, earlier *rootkey.Seals) (r RestoredRootKey, err error) {
	d := directory{Config: c, Dir: Dir(c.Data)}
	if c.Database == "" {
		if err := RequireOwner(d.DatabasePath()); err != nil {
			return r, err
		}
	}
	sealer, err := c.Sealer(ctx)
	if err != nil {
		return r, fmt.Errorf("%w: %w", ErrSealed, err)
	}
	old, err := c.place(Options{}).readSeals(ctx)
	if err != nil && !errors.Is(err, rootkey.ErrMissing) && !errors.Is(err, ErrNeverServed) {
		return r, err
	}
	present, unopened := rootkey.OpenSeals(old, sealer) // nil unless it opens
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	repaired, err := i.openSpare(ctx, earlier.Key(), sealer)
	if present != nil && i.switchRootKey(ctx, present) == nil && (repaired == nil || present.Follows(repaired)) {
		return RestoredRootKey{Seals: present.List()}, nil
	}
	if c.Database != "" && present == nil {
		// A row is not set aside like a file, so a wrong seal must not replace an intact one.
		if _, err := earlier.Key().Reopen(old); err == nil && repaired == nil {
			return r, unopened
		}
	}
	r.NoSpare = repaired == nil && err == nil
	if r.NoSpare {
		repaired, err = i.reseal(ctx, earlier, sealer)
	}
	if err != nil {
		return r, err
	}
	r.Seals, r.Written = repaired.List(), true
	if c.Database != "" {
		return r, shared{Config: c}.writeSeals(ctx, old, repaired)
	}
	if old != nil && (present == nil || !repaired.Follows(present)) {
		if r.SetAside, err = d.setAside(old); err != nil {
			return r, err
		}
	}
	return r, d.writeSeals(ctx, old, repaired)
}

// openSpare returns the root key in the spare. It returns nil if there is none that fits, because only earlier releases have used the database
// since the last rotation.
func (i *Installation) openSpare(ctx context.Context, earlier *rootkey.Ring, sealer rootkey.Sealer) (*rootkey.Seals, error) {
	spare, err := i.DB.Setting(ctx, SpareSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	content, err := earlier.OpenSpare(spare)
	if err != nil {
		return nil, nil // the spare is damaged, or switchRootKey rejects this root key
	}
	seals, err := rootkey.OpenSeals(content, sealer)
	if err == nil {
		err = i.switchRootKey(ctx, seals)
	}
	switch {
	case errors.Is(err, rootkey.ErrLacksSecret):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return seals, nil
}

// reseal returns an earlier root key with one seal, if it fits the database. Its own seals may have been removed since.
func (i *Installation) reseal(ctx context.Context, earlier *rootkey.Seals, sealer rootkey.Sealer) (*rootkey.Seals, error) {
	if err := i.switchRootKey(ctx, earlier); err != nil {
		return nil, err
	}
	content, err := earlier.Replace(sealer)
	if err != nil {
		return nil, err
	}
	return rootkey.OpenSeals(content, sealer)
}

// switchRootKey replaces i.Root, also if it fails. It fails unless the key has the database's current secret, and opens a sealed value in it.
func (i *Installation) switchRootKey(ctx context.Context, seals *rootkey.Seals) error {
	i.Root = seals.Key()
	if err := i.ApplyRootKey(ctx); err != nil {
		return err
	}
	ctx = sqlstore.WithoutChecks(ctx) // the database may be older than the root key
	_, plain, err := i.AdministratorKey(ctx)
	plain.Wipe()
	if errors.Is(err, fault.ErrNotFound) && i.config.Database != "" { // nodes store no access key
		if _, err = i.DB.Setting(ctx, sealedsetting.HSMAuthority); err == nil { // OpenAuthority would create a missing one
			_, err = cloudhsm.OpenAuthority(ctx, i.DB, i.Root, time.Now)
		}
	}
	if errors.Is(err, rootkey.ErrNotSealedHere) {
		if i.DB.HasTagsOf(ctx, i.Root) {
			return nil // only that row is corrupted
		}
		return ErrForeignRootKey
	}
	return err
}

// setAside keeps the former content of RootKeyFile, and returns its new path.
func (d directory) setAside(old []byte) (string, error) {
	path := d.Path(RootKeyFile + ".replaced-" + time.Now().UTC().Format("20060102T150405.000Z"))
	return path, durable.WriteFile(path, old)
}

// writeSeals writes RootKeyFile, which has the content old or is missing.
func (d directory) writeSeals(ctx context.Context, old []byte, seals *rootkey.Seals) error {
	content, err := seals.Content()
	switch {
	case err != nil:
		return err
	case old == nil:
		return durable.WriteFile(d.Path(RootKeyFile), content)
	default:
		return d.replaceSeals(ctx, old, content)
	}
}

// writeSeals writes RootKeySetting, which has the value old or is missing.
func (s shared) writeSeals(ctx context.Context, old []byte, seals *rootkey.Seals) error {
	content, err := seals.Content()
	if err != nil {
		return err
	}

	node, err := s.join(ctx)
	if err != nil {
		return err
	}
	return errors.Join(node.CompareAndPutSetting(ctx, RootKeySetting, old, content), node.Close())
}
