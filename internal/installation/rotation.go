package installation

import (
	"context"
	"errors"
	"fmt"

	"keyward/internal/base/durable"
	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/services/cloudhsm/fleet"
)

// A rotation of the root key has three steps. Each finds out from stored data whether it is due, so a rotation goes on after any interruption.
//
//  1. RotateRootKey stores the root key with a new secret. Other nodes read it when they notice that, or when they first need it.
//  2. ContinueRotation makes it the database's current secret. From then on, each transaction covers the sealed values that it writes with it.
//  3. ContinueRotation covers all other values. Afterwards the database refuses values under older secrets.
//
// With proofs of records, ContinueRotation then repeats all steps as a second round (rootkey/proof.go).

// ErrUnsealedNodes is returned by RotateRootKey.
var ErrUnsealedNodes = errors.New("a running node was started with a seal that was removed")

// useRootKey connects the open database and the root key.
func (i *Installation) useRootKey(ctx context.Context) error {
	if i.options.RequireProofs && i.Root.ProvenFrom() == 0 {
		return ErrNotAdopted
	}
	if i.place != nil {
		lasting := context.WithoutCancel(ctx) // the database limits the time of each read
		i.Root.Follow(func() ([]byte, error) { return i.storedSeals(lasting) })
	}
	if err := i.ApplyRootKey(ctx); err != nil {
		return fmt.Errorf("opening the database with the root key: %w", err)
	}
	return nil
}

// storedSeals is place.readSeals for an open installation.
func (i *Installation) storedSeals(ctx context.Context) ([]byte, error) {
	if i.Node == nil {
		return rootkey.Read(i.Dir.Path(RootKeyFile))
	}
	content, err := i.DB.Setting(ctx, RootKeySetting)
	if err != nil && !errors.Is(err, fault.ErrNotFound) {
		err = unreadableError{err}
	}
	return content, err
}

// unreadableError is a failure of the nodes' database, which says nothing about the root key in it.
type unreadableError struct{ error }

// Unwrap returns the database's error.
func (e unreadableError) Unwrap() error { return e.error }

// CurrentSeals returns the seals as they are stored now, and adds new secrets to i.Root. It needs no seal.
func (i *Installation) CurrentSeals(ctx context.Context) (*rootkey.Seals, error) {
	for {
		before := i.Root.Newest()
		content, err := i.storedSeals(ctx)
		if err != nil {
			return nil, err
		}
		seals, err := i.Root.Reopen(content)
		if err == nil || i.Root.Newest() == before { // otherwise a rotation may have overtaken the content
			return seals, err
		}
	}
}

// RotateRootKey stores a new secret, even if an earlier rotation is unfinished: a seal that was removed since then opens the secret of that one.
// It returns the seals that open the new secret. With adopt, the rotation proves all records as they are, unless proofs are demanded already.
func (i *Installation) RotateRootKey(ctx context.Context, adopt bool) (*rootkey.Seals, error) {
	for {
		if seals, err := i.addSecret(ctx, adopt); !errors.Is(err, fault.ErrConflict) {
			return seals, err
		}
	}
}

func (i *Installation) addSecret(ctx context.Context, adopt bool) (*rootkey.Seals, error) {
	seals, err := i.CurrentSeals(ctx)
	if err != nil {
		return nil, err
	}
	old, err := seals.Content()
	if err == nil && adopt {
		err = seals.Adopt()
	} else if err == nil {
		err = seals.Rotate()
	}
	if err == nil {
		err = i.requireNodesFollow(ctx, seals)
	}
	if err != nil {
		return nil, err
	}
	return seals, i.storeSeals(ctx, old, seals)
}

// storeSeals is place.replaceSeals for an open installation.
func (i *Installation) storeSeals(ctx context.Context, old []byte, seals *rootkey.Seals) error {
	changed, err := seals.Content()
	if err != nil {
		return err
	}
	if i.Node != nil {
		return i.DB.ReplaceSetting(ctx, RootKeySetting, old, changed)
	}
	return i.place.replaceSeals(ctx, old, changed)
}

// requireNodesFollow returns an error if a node could not read a new secret.
func (i *Installation) requireNodesFollow(ctx context.Context, seals *rootkey.Seals) error {
	if i.Node == nil {
		return nil
	}
	var ids []int
	for _, s := range seals.List() {
		ids = append(ids, s.ID)
	}
	unsealed, err := i.Node.NodesWithOtherSeals(ctx, ids)
	if unsealed > 0 {
		return ErrUnsealedNodes
	}
	return err
}

// ContinueRotation finishes a rotation to the newest secret in seals, if one is in progress. Only one process may call it.
func (i *Installation) ContinueRotation(ctx context.Context, seals *rootkey.Seals) error {
	to := seals.Newest()
	r, err := i.DB.Rotation(ctx)
	if err != nil {
		return err
	}
	if errors.Is(i.Root.Require(r.Current), rootkey.ErrLacksSecret) {
		return i.DB.RepairRotation(ctx)
	}
	if r.Finished >= to.Number {
		return i.continueSecondRound(ctx, seals)
	}
	if r.Current.Number < to.Number {
		if err := i.beginRotation(ctx, seals); errors.Is(err, fault.ErrConflict) {
			return nil // seals are out of date, and the next call has the stored ones
		} else if err != nil {
			return err
		}
	} else if r.Current != to {
		return i.Root.Require(r.Current) // seals are out of date
	}
	if seals.Renewing() {
		if err := i.DB.FinishRotation(ctx, nil, to); err != nil {
			return err
		}
		return i.continueSecondRound(ctx, seals)
	}
	event := i.Event("FinishRootKeyRotation")
	event.Details.Add("secret", to.Number)
	return i.DB.FinishRotation(ctx, event, to)
}

// continueSecondRound stores the second secret if one is due, and goes on with it. The first round must have finished.
func (i *Installation) continueSecondRound(ctx context.Context, first *rootkey.Seals) error {
	if !first.Renewing() {
		return nil
	}
	old, err := first.Content()
	if err != nil {
		return err
	}
	seals, err := i.Root.Reopen(old) // a copy, because the caller's may be in use
	if err == nil {
		err = seals.BeginSecondRound()
	}
	if err == nil {
		err = i.requireNodesFollow(ctx, seals)
	}
	if err == nil {
		err = i.storeSecondRound(ctx, old, seals)
	}
	if errors.Is(err, fault.ErrConflict) {
		return nil // the next call has the stored seals
	}
	if err == nil {
		seals, err = i.CurrentSeals(ctx)
	}
	if err == nil {
		err = i.KeepSpare(ctx, seals)
	}
	if err != nil {
		return err
	}
	return i.ContinueRotation(ctx, seals)
}

func (i *Installation) storeSecondRound(ctx context.Context, old []byte, seals *rootkey.Seals) error {
	if i.Node == nil {
		return i.storeSeals(ctx, old, seals)
	}
	changed, err := seals.Content()
	if err != nil {
		return err
	}
	return i.DB.StoreSecondRound(ctx, seals.Newest().Number-1, old, changed)
}

func (i *Installation) beginRotation(ctx context.Context, seals *rootkey.Seals) error {
	// A starting node may have read the root key just before step 1. It had its row before that.
	if err := i.requireNodesFollow(ctx, seals); err != nil {
		return err
	}
	var err error
	storedIn := make(map[string][]byte)
	if i.Node != nil {
		storedIn[RootKeySetting], err = seals.Content()
	} else { // step 1 may have ended between renaming the file and syncing its directory
		err = durable.SyncDir(string(i.Dir))
	}
	var share []byte
	if isSecond := !seals.Renewing() && i.DB.DemandsProofs(); err == nil && !isSecond {
		share, err = fleet.NewShare(i.PlatformSecret)
	}
	if err != nil {
		return err
	}
	return i.DB.BeginRotation(ctx, seals.Newest(), storedIn, share)
}

// CurrentSecret returns the secret of the root key with which an installation writes. The installation may be running.
func CurrentSecret(ctx context.Context, c Config) (rootkey.SecretID, error) {
	i, err := Open(ctx, c, Options{Mode: Read})
	if err != nil {
		return rootkey.SecretID{}, err
	}
	r, err := i.DB.Rotation(ctx)
	return r.Current, errors.Join(err, i.Close())
}

// ApplyRootKey makes i.DB use i.Root. See sqlstore.DB.UseRootKey.
func (i *Installation) ApplyRootKey(ctx context.Context) error {
	i.DB.CheckShares = func(shares []byte) error { return fleet.CheckShare(i.PlatformSecret, shares) }
	return i.DB.UseRootKey(ctx, i.Root)
}
