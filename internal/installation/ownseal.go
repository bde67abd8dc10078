package installation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/installation/deviceseal"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/storage/sqlstore"
)

// The HSMs and the KMS of an installation work only after its root key was opened. A seal with one of their keys opens while the installation
// runs, and never again after it has stopped.

var (
	// ErrOwnKey is returned for a seal whose key is in the installation that it should unlock.
	ErrOwnKey = kmsseal.ErrItself
	// ErrOwnHSMs is ErrOwnKey for a key in its HSMs.
	ErrOwnHSMs = fmt.Errorf("%w, because its HSMs start only after the root key is unlocked", ErrOwnKey)
)

// RequireOutside returns ErrOwnKey if a seal's URI names a key of this installation. It does not log in to a device.
func (i *Installation) RequireOutside(ctx context.Context, uri string) error {
	return requireOutside(ctx, uri, func(read func(*sqlstore.DB) error) error { return read(i.DB) })
}

// RequireOutside is Installation.RequireOutside for an installation that is not open.
func (c Config) RequireOutside(ctx context.Context, uri string) error {
	return requireOutside(ctx, uri, func(read func(*sqlstore.DB) error) error { return c.readIfPresent(ctx, read) })
}

// readIfPresent calls read with the database, if there is one.
func (c Config) readIfPresent(ctx context.Context, read func(*sqlstore.DB) error) error {
	i, err := Open(ctx, c, Options{Mode: Read})
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, sqlstore.ErrEmpty) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(read(i.DB), i.Close())
}

// requireOutside reads the database only for keys that a keyward may hold.
func requireOutside(ctx context.Context, uri string, withDB func(read func(*sqlstore.DB) error) error) error {
	if name, ok := strings.CutPrefix(uri, kmsseal.Prefix); ok {
		return withDB(func(db *sqlstore.DB) error { return requireOtherKMS(ctx, db, name) })
	}
	if !strings.HasPrefix(uri, deviceseal.Prefix) {
		return nil
	}
	serial, err := deviceseal.ClusterSerial(ctx, uri)
	if err != nil || serial == "" {
		return err
	}
	return withDB(func(db *sqlstore.DB) error { return requireOtherCluster(ctx, db, serial) })
}

// requireOtherKMS also finds keys with the material of a seed file, which kmsseal cannot recognize by their ciphertexts.
func requireOtherKMS(ctx context.Context, db *sqlstore.DB, name string) error {
	key, err := arn.Parse(name)
	if err != nil {
		return nil // kmsseal reports it
	}
	scopes, err := db.ScopesOfKey(ctx, strings.TrimPrefix(key.Resource, "key/"))
	if slices.Contains(scopes, key.Scope()) {
		return fmt.Errorf("%w: %s is one of its KMS keys", ErrOwnKey, key)
	}
	return err
}

func requireOtherCluster(ctx context.Context, db *sqlstore.DB, serial string) error {
	clusters, err := db.CloudHSM().AllClusters(ctx)
	for _, r := range fault.Corrupted(err) {
		clusters = append(clusters, &cloudhsm.Cluster{ID: r.ID()})
	}
	for _, c := range clusters {
		if strings.HasSuffix(c.ID, serial) {
			return fmt.Errorf("%w: the token is its cluster %s", ErrOwnHSMs, c.ID)
		}
	}
	return fault.UnlessNoProof(err)
}

// RequireSealOutside returns ErrOwnKey if a seal is known to have a key of this installation.
func (c Config) RequireSealOutside(ctx context.Context, seal rootkey.Seal) error {
	if err := c.RequireOutside(ctx, c.uriOf(seal)); err != nil {
		return fmt.Errorf("seal %v: %w", seal, err)
	}
	return nil
}

// uriOf returns the URI of a seal in a KMS, or of a device's seal that has opened the root key. That of others is unknown, and "".
func (c Config) uriOf(seal rootkey.Seal) string {
	if uri, ok := kmsseal.KeyOf(seal.Kind); ok {
		return uri
	}
	if seal.Opener && deviceseal.IsKind(seal.Kind) {
		return c.Seal
	}
	return ""
}

// ownOpener returns ErrOwnKey if a key of the installation has opened the root key. A node can start like that while another one runs.
func (i *Installation) ownOpener(ctx context.Context, seals *rootkey.Seals) error {
	for _, s := range seals.List() {
		if s.Opener {
			if err := i.RequireOutside(ctx, i.config.uriOf(s)); errors.Is(err, ErrOwnKey) {
				return err
			}
		}
	}
	return nil
}

// keepingLastingSeal returns change with a check: no seal is removed on the strength of one that stops working with the installation.
func (c Config) keepingLastingSeal(ctx context.Context, change func(*rootkey.Seals) error) func(*rootkey.Seals) error {
	return func(seals *rootkey.Seals) error {
		before := len(seals.List())
		if err := change(seals); err != nil {
			return err
		}
		after := seals.List()
		if at := slices.IndexFunc(after, func(s rootkey.Seal) bool { return s.Opener }); at >= 0 && len(after) < before {
			if err := c.RequireSealOutside(ctx, after[at]); err != nil {
				return err
			}
			return c.adoptSeal()
		}
		return nil
	}
}

// ActivatedClusters returns the IDs of the clusters that may have keys.
func (c Config) ActivatedClusters(ctx context.Context) (ids []string, err error) {
	err = c.readIfPresent(ctx, func(db *sqlstore.DB) error {
		clusters, err := db.CloudHSM().AllClusters(ctx)
		for _, cluster := range clusters {
			if cluster.Serving() {
				ids = append(ids, cluster.ID)
			}
		}
		for _, r := range fault.Corrupted(err) {
			ids = append(ids, r.ID())
		}
		return fault.UnlessNoProof(err)
	})
	return ids, err
}
