package server

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/usertext"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/postgres"
	"keyward/internal/storage/sqlstore"
)

// lastDelivery bounds the delivery of the trail's files when the installation closes.
const lastDelivery = 20 * time.Second

// openTrail starts the audit trail, whose files are delivered to a folder. An empty dir means that this process delivers none. shared is
// set if other processes use the database. openTrail runs before the services are opened, so that the trail is closed after them and also
// delivers their last events.
func (i *core) openTrail(ctx context.Context, dir string, shared bool) error {
	bucket, err := cloudtrail.ChooseBucket(ctx, i.db, i.common.TrailBucket)
	if err != nil {
		return err
	}
	if asked := i.common.TrailBucket; asked != "" && asked != bucket {
		i.common.Log.Warn("only the first start chooses --trail-bucket", "ignored", asked, "used", bucket)
	}
	i.trail = cloudtrail.New(cloudtrail.Config{
		Store: i.db.Trail(), Sealer: i.root, Dir: dir, Bucket: bucket, Shared: shared,
		Days: i.common.TrailDays, Now: i.clock.Now, Log: i.common.Log, RegionSetting: regionSetting,
	})
	i.onClose(func() error {
		if dir == "" || i.work.isClosed() {
			return nil
		}
		ctx, cancel := context.WithTimeout(context.Background(), lastDelivery)
		defer cancel()
		if err := i.trail.Deliver(ctx); err != nil {
			// The events are in the database and will be delivered after the next start.
			i.common.Log.Error("delivering the audit trail failed; the next start delivers the rest", "error", err)
		}
		return nil
	})
	i.clock.OnMove(i.trail.Wake)
	i.background(i.work.whileOpen(i.trail.Run))
	i.background(i.work.whileOpen(i.trail.RunRemoval))
	i.alone("segments", i.work.whileOpen(i.trail.MergeSegments))
	return nil
}

// TrailFiles selects the files that VerifyTrail verifies, and the keys that prove their signatures.
type TrailFiles struct {
	Data     string    // the data folder; not used with Database
	Database string    // the URL of the database of `keyward serve`
	Folder   string    // the folder with the files; "trail" in Data if empty
	Keys     string    // optional: a file with the public keys, as TrailKeys returns them, that the auditor keeps elsewhere
	From, To time.Time // zero means no limit

	SealConfig                                        // not used with Keys
	Progress   func(step string, usual time.Duration) // as in Common
}

// TrailReport is the outcome of VerifyTrail.
type TrailReport struct {
	cloudtrail.Report
	// Unproven wraps ErrUnproven if the digests were only compared with the public keys that the database lists.
	Unproven error
}

// ErrUnproven is returned if nothing proves the public keys.
var ErrUnproven = errors.New("the trail's public keys are unproven: anyone who can write to the data folder can replace them")

// Dir returns the folder with the files.
func (t *TrailFiles) Dir() string {
	if t.Folder != "" {
		return t.Folder
	}
	return filepath.Join(t.Data, "trail")
}

func (t *TrailFiles) openDatabase(ctx context.Context) (*sqlstore.DB, error) {
	if t.Database != "" {
		return postgres.OpenReadOnly(ctx, t.Database)
	}
	return openReadOnly(ctx, t.Data)
}

// VerifyTrail verifies files of the audit trail against the database, whether or not an installation runs. It changes nothing.
func VerifyTrail(ctx context.Context, t TrailFiles) (r TrailReport, err error) {
	db, err := t.openDatabase(ctx)
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	keys, err := t.keys(ctx, db)
	if errors.Is(err, ErrUnproven) {
		r.Unproven = err
		keys, err = listedKeys(ctx, db)
	}
	if err != nil {
		return r, err
	}
	offset, err := clockOffset(ctx, db)
	if err != nil {
		return r, err
	}
	r.Report, err = cloudtrail.Verify(ctx, cloudtrail.Source{
		Dir: t.Dir(), Keys: keys, Store: db.Trail(), From: t.From, To: t.To, Now: time.Now().Add(offset), Shared: t.Database != "",
	})
	return r, err
}

// keys returns authentic public keys: those in the file t.Keys or, without one, those that the root key proves.
func (t *TrailFiles) keys(ctx context.Context, db *sqlstore.DB) ([]cloudtrail.PublicKey, error) {
	if t.Keys != "" {
		text, err := os.ReadFile(t.Keys)
		if err == nil {
			text, err = usertext.Decode(text) // PowerShell saves what commands print as UTF-16
		}
		if err != nil {
			return nil, fmt.Errorf("reading the public keys: %w", err)
		}
		return cloudtrail.ReadPublicKeys(text)
	}
	root, err := t.openRoot(ctx, db)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	keys, err := cloudtrail.ProvenKeys(ctx, db, root)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	return keys, nil
}

func (t *TrailFiles) openRoot(ctx context.Context, db *sqlstore.DB) (rootkey.Key, error) {
	c := Config{Data: t.Data, Common: Common{SealConfig: t.SealConfig, Progress: t.Progress}}
	if t.Database != "" {
		return readNodesRoot(ctx, db, NodeConfig{Common: c.Common})
	}
	return openExistingRoot(ctx, c)
}

// listedKeys returns the public keys in the database, without proof that they are authentic.
func listedKeys(ctx context.Context, db *sqlstore.DB) ([]cloudtrail.PublicKey, error) {
	text, err := db.Setting(ctx, cloudtrail.PublicKeysSetting)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil // nothing was signed yet
	}
	if err != nil {
		return nil, err
	}
	return cloudtrail.ReadPublicKeys(text)
}

// TrailKeys returns the public keys of a trail, in the format of the file TrailFiles.Keys.
func TrailKeys(ctx context.Context, t TrailFiles) (_ []byte, err error) {
	db, err := t.openDatabase(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	keys, err := t.keys(ctx, db)
	if err == nil && len(keys) == 0 {
		err = errors.New("nothing has been signed yet")
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(keys)
}
