package installation

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
)

// ChangeLostSeals is ChangeSeals with the root key in a backup instead of a seal. That root key must fit the database. If RootKeyFile is
// missing, damaged or outdated, it is first written from the spare. setAside is as in RestoredRootKey.
func ChangeLostSeals(ctx context.Context, c Config, earlier *rootkey.Seals, change func(*rootkey.Seals) error) (setAside string, err error) {
	stored, unread := c.place(Options{}).readSeals(ctx)
	if unread != nil && !errors.Is(unread, rootkey.ErrMissing) {
		return "", unread
	}
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return "", errors.Join(unread, err)
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	_, unusable := earlier.Key().Reopen(stored)
	if err = i.switchRootKey(ctx, earlier); errors.Is(err, rootkey.ErrLacksSecret) {
		err = errors.New("the backup predates the last root key rotation, or belongs to another installation")
	}
	if d, ok := i.place.(directory); ok && unusable != nil && err == nil {
		setAside, err = i.writeSpare(ctx, d, stored)
	}
	if err != nil {
		return setAside, err
	}
	c.earlier = earlier.Key()
	return setAside, ChangeSeals(ctx, c, change)
}

// writeSpare replaces a RootKeyFile that has the content old, or is missing. It returns the new path of the former file.
func (i *Installation) writeSpare(ctx context.Context, d directory, old []byte) (setAside string, err error) {
	if err := RequireOwner(d.DatabasePath()); err != nil {
		return "", err
	}
	seals, err := i.reopenSpare(ctx)
	if errors.Is(err, fault.ErrNotFound) || errors.Is(err, rootkey.ErrLacksSecret) { // earlier releases kept no spare
		if _, err = i.Root.ReopenOwn(old); err == nil {
			return "", nil
		}
		return "", fmt.Errorf("%s is unusable, and the database has no copy of it: "+
			"recreate it with keyward admin restore-root-key, and pass the new seal to that command", RootKeyFile)
	}
	if err != nil {
		return "", fmt.Errorf("opening the database's copy of %s: %w", RootKeyFile, err)
	}
	if content, err := seals.Content(); err != nil || bytes.Equal(content, old) {
		return "", err
	}
	if old != nil {
		if setAside, err = d.setAside(old); err != nil {
			return "", err
		}
	}
	return setAside, d.writeSeals(ctx, old, seals)
}

// reopenSeals is openSeals for ChangeLostSeals.
func (i *Installation) reopenSeals(ctx context.Context) (err error) {
	if i.sealed, err = i.place.readSeals(ctx); err != nil {
		return err
	}
	i.Root = i.config.earlier
	if i.Seals, err = i.Root.ReopenOwn(i.sealed); err != nil {
		return fmt.Errorf("the backup cannot unlock the stored root key: %w", err)
	}
	return nil
}
