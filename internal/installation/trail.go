package installation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"time"

	"keyward/internal/base/fault"
	"keyward/internal/base/usertext"
	"keyward/internal/services/cloudtrail"
	"keyward/internal/storage/sqlstore"
)

// TrailFiles selects the files that VerifyTrail verifies, and the keys that prove their signatures.
type TrailFiles struct {
	Config             // its seal is not used with Keys
	Trail    string    // the directory with the files; TrailDir in Data if empty
	Keys     string    // optional: a file with the public keys, as TrailKeys returns them, that the auditor keeps elsewhere
	From, To time.Time // zero means no limit
}

// TrailReport is the outcome of VerifyTrail.
type TrailReport struct {
	cloudtrail.Report
	// Unproven wraps ErrUnproven if the digests were only compared with the public keys that the database lists.
	Unproven error
}

// ErrUnproven is returned if nothing proves the public keys.
var ErrUnproven = errors.New("the audit log's public keys are unverified: anyone who can write to the data directory can replace them")

// Dir returns the directory with the files.
func (t *TrailFiles) Dir() string { return cmp.Or(t.Trail, Dir(t.Data).Path(TrailDir)) }

// VerifyTrail verifies files of the audit trail against the database, whether or not an installation runs. It changes nothing.
func VerifyTrail(ctx context.Context, t TrailFiles) (r TrailReport, err error) {
	i, err := Open(ctx, t.Config, Options{Mode: Read})
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	keys, err := t.keys(ctx, i)
	if errors.Is(err, ErrUnproven) {
		r.Unproven = err
		keys, err = listedKeys(ctx, i.DB)
	}
	if err != nil {
		return r, err
	}
	offset, err := i.ClockOffset(ctx)
	if err != nil {
		return r, err
	}
	r.Report, err = cloudtrail.Verify(ctx, cloudtrail.Source{
		Dir: t.Dir(), Keys: keys, Store: i.DB.Trail(), From: t.From, To: t.To, Now: time.Now().Add(offset), Shared: t.Database != "",
	})
	return r, err
}

// keys returns authentic public keys. They come from the file t.Keys or, without one, the root key proves them.
func (t *TrailFiles) keys(ctx context.Context, i *Installation) ([]cloudtrail.PublicKey, error) {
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
	root, err := i.place.unseal(ctx, i.DB)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	keys, err := cloudtrail.ProvenKeys(ctx, i.DB, root)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnproven, err)
	}
	return keys, nil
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
	i, err := Open(ctx, t.Config, Options{Mode: Read})
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, i.Close()) }()
	keys, err := t.keys(ctx, i)
	if err == nil && len(keys) == 0 {
		err = errors.New("nothing has been signed yet")
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(keys)
}
