package cloudhsm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/hsm/hsmproto"
)

// Manifest lists the keys of a backup, and says how far the cluster had come. The JSON names are the stored form.
type Manifest struct {
	hsmproto.Manifest
	// Generation is the Cluster.Generation of the log in which Progress counts.
	Generation uint64 `json:"generation,omitempty"`
	// Content is the SHA-256 of the backup. A node of an earlier release may repeat an interrupted backup, and leave the manifest.
	Content []byte `json:"content"`
}

// NewManifest returns the manifest for contents that an incarnation has made. The incarnation is empty if it is unknown.
func NewManifest(m *hsmproto.Manifest, incarnation string, c Content) *Manifest {
	return &Manifest{Manifest: *m, Generation: generationOf(incarnation), Content: c.SHA256}
}

// behind reports whether m is from an earlier point in the cluster's history than other.
func (m *Manifest) behind(other *Manifest) bool {
	return m.Generation < other.Generation || m.Generation == other.Generation && m.Progress.Before(other.Progress)
}

// ErrNoManifest is returned for a backup whose manifest has not been computed yet, or is damaged.
var ErrNoManifest = errors.New("the backup has no manifest")

// manifestPurpose seals manifests, because the names of users and the labels of keys are not in the database otherwise.
const manifestPurpose = "cloudhsm manifest"

// Manifest returns the manifest of a backup, or ErrNoManifest.
func (s *Service) Manifest(ctx context.Context, b *Backup) (*Manifest, error) {
	return ReadManifest(ctx, s.store, s.authority.sealer, b)
}

// ReadManifest is Service.Manifest for a database that no service uses.
func ReadManifest(ctx context.Context, store Store, sealer rootkey.Key, b *Backup) (*Manifest, error) {
	m, err := openManifest(ctx, store, sealer, b.ID)
	if err == nil && !bytes.Equal(m.Content, b.Content.SHA256) {
		return nil, ErrNoManifest // it will be computed again
	}
	return m, err
}

// openManifest does not check that the manifest describes the backup's present contents.
func openManifest(ctx context.Context, store Store, sealer rootkey.Key, id string) (*Manifest, error) {
	sealed, err := store.Manifest(ctx, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, ErrNoManifest
	}
	if err != nil {
		return nil, fmt.Errorf("reading the manifest of backup %s: %w", id, err)
	}
	m := new(Manifest)
	plain, err := sealer.Open(manifestPurpose, sealed)
	if err != nil || json.Unmarshal(plain, m) != nil {
		return nil, ErrNoManifest // it will be computed again
	}
	return m, nil
}

// StoreManifest stores the manifest of a backup. It returns fault.ErrConflict if the backup's state has changed since b was read.
func StoreManifest(ctx context.Context, store Store, a *Authority, b *Backup, m *Manifest) error {
	plain, err := json.Marshal(m)
	if err != nil {
		return err
	}
	sealed, err := a.sealer.Seal(manifestPurpose, plain)
	if err == nil {
		err = changeContents(ctx, store, b, func(tx Tx) error { return tx.PutManifest(b.ID, sealed) })
	}
	if err != nil {
		return fmt.Errorf("storing the manifest of backup %s: %w", b.ID, err)
	}
	return nil
}

// RestorableKeys is like ReadManifest, but returns an empty manifest unless the backup is READY and
// its contents and manifest are intact.
func RestorableKeys(
	ctx context.Context, store Store, sealer rootkey.Key, b *Backup,
) (*hsmproto.Manifest, error) {
	if b.State != types.BackupStateReady {
		return new(hsmproto.Manifest), nil
	}

	m, err := ReadManifest(ctx, store, sealer, b)
	if err == nil {
		err = ReadContents(ctx, store, b, io.Discard)
	}
	if errors.Is(err, ErrNoManifest) || errors.As(err, new(*BadBackup)) {
		return new(hsmproto.Manifest), nil
	}
	if err != nil {
		return nil, err
	}
	return &m.Manifest, nil
}

// KeysOnlyIn returns the keys of a corrupted backup that no intact backup contains. It returns
// ErrNoManifest if they are unknown.
func KeysOnlyIn(
	ctx context.Context, store Store, sealer rootkey.Key, id string,
) ([]hsmproto.ManifestKey, error) {
	if _, err := store.BackupPart(ctx, id, 0); errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}

	only, err := openManifest(ctx, store, sealer, id)
	if err != nil {
		return nil, err
	}
	intact, err := fault.SkipCorrupted(store.AllBackups(ctx))
	if err != nil {
		return nil, err
	}

	for _, b := range slices.Backward(intact) {
		if len(only.Keys) == 0 {
			break
		}
		other, err := RestorableKeys(ctx, store, sealer, b)
		if err != nil {
			return nil, err
		}
		only.Keys = only.KeysNotIn(other)
	}
	return only.Keys, nil
}
