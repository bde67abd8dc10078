package testmark

import (
	"context"
	"crypto/hmac"
	"encoding/hex"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// peekTimeout limits Peek at a database that does not respond.
const peekTimeout = 15 * time.Second

// markOf returns the value of an installation's mark, which only its root key can compute and no
// rotation changes. The row's own integrity tag is not enough: older installations do not verify
// tags, and enabling that protection or accepting records trusts any row.
func markOf(i *installation.Installation) []byte {
	return hex.AppendEncode(nil, i.Root.Derive("mark of a test installation").Expose())
}

// Check is Admit for an installation that is not open. Call it before opening one for a startup,
// which would migrate the database and shut the previous release out.
func (f Features) Check(ctx context.Context, c installation.Config) error {
	if f == (Features{}) {
		return nil
	}
	return f.Admit(Peek(ctx, c))
}

// Peek returns the kind of an installation, which may be running or belong to an earlier release.
// It changes nothing and uses no seal, so it cannot verify the mark. Settle does.
func Peek(ctx context.Context, c installation.Config) Kind {
	dir := installation.Dir(c.Data)
	if c.Database == "" && installation.RequireOwner(dir.DatabasePath()) != nil {
		return New // SQLite may create files even for a reader
	}

	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()

	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Read})
	if err != nil {
		return New
	}
	defer func() { _ = i.Close() }() // it was only read

	unused, err := i.DB.IsUnused(ctx) // first, because a concurrent startup stores the mark first
	if err != nil {
		return New
	}

	switch _, err := i.DB.Setting(ctx, sqlstore.TestMarkSetting); {
	case err == nil:
		return Test
	case errors.Is(err, fault.ErrNotFound) && !unused:
		return Real
	}
	return New
}

// Settle marks a new installation if it starts with --dev, and then admits the features. A startup
// must call it before it creates the first account, so that an interrupted one can be repeated.
func (f Features) Settle(ctx context.Context, i *installation.Installation) (Kind, error) {
	if f.Dev {
		if err := markIfNew(ctx, i); err != nil {
			return Real, fmt.Errorf("marking the new installation as a test: %w", err)
		}
	}

	kind, err := read(ctx, i)
	if errors.Is(err, fault.ErrDamaged) && f == (Features{}) {
		return Real, nil // a corrupted mark must not keep anyone from the keys
	}
	if err != nil {
		return Real, err
	}
	return kind, f.Admit(kind)
}

func markIfNew(ctx context.Context, i *installation.Installation) error {
	if i.Dir != "" { // unlike the database, this file is out of a database writer's reach
		if used, err := installation.Exists(i.Dir.Path(installation.EnvFile)); used || err != nil {
			return err
		}
	}

	if unused, err := i.DB.IsUnused(ctx); !unused || err != nil { // spares later startups a write
		return err
	}
	return i.DB.MarkIfUnused(ctx, markOf(i))
}

// read returns Test if the installation has a valid mark, and otherwise Real.
func read(ctx context.Context, i *installation.Installation) (Kind, error) {
	stored, err := i.DB.Setting(ctx, sqlstore.TestMarkSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return Real, nil
	}
	if err != nil || !hmac.Equal(stored, markOf(i)) {
		return Real, err
	}
	return Test, nil
}

// Set marks an existing installation as a test, for good. It replaces a corrupted mark, and
// returns installation.ErrInUse while `keyward up` runs.
func Set(ctx context.Context, c installation.Config) (err error) {
	i, err := installation.Open(ctx, c, installation.Options{Mode: installation.Change})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, i.Close()) }()

	keys, err := i.DB.CountAllKeys(ctx)
	if err != nil {
		return err
	}

	event := i.HomeEvent(ctx, "MarkAsTest")
	event.Details.Add("keys", keys)
	return i.DB.ChangeSetting(ctx, event, sqlstore.TestMarkSetting, markOf(i))
}
