package fleet

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

// Two shares form the key that seals backups.
// providerShare is the name of the platform secret that is the installation's share.
const providerShare = "backups"

// Backup implements cloudhsm.Fleet. The HSM keeps the backup for one connection only, so all requests must use the same one.
func (f *Fleet) Backup(ctx context.Context, hsmID string, b *cloudhsm.Backup) (cloudhsm.Content, error) {
	u := f.unit(hsmID)
	if u == nil {
		return cloudhsm.Content{}, errNotRunning
	}
	c := u.connection()
	if c == nil {
		return cloudhsm.Content{}, errNotRunning
	}
	content, err := cloudhsm.StoreContents(ctx, f.config.Backups, b, func(w io.Writer) error { return f.readBackup(ctx, hsmID, c, w) })
	if err != nil {
		return content, err
	}
	m, err := c.BackupManifest(ctx, content.SHA256)
	if err == nil {
		err = cloudhsm.StoreManifest(ctx, f.config.Backups, f.config.Authority, b, cloudhsm.NewManifest(m, u.spec.IncarnationID, content))
	}
	if err != nil && ctx.Err() == nil {
		f.config.Log.Warn("a backup has no manifest yet", "backup", b.ID, "hsm", hsmID, "error", err)
	}
	return content, ctx.Err()
}

func (f *Fleet) readBackup(ctx context.Context, hsmID string, c *hsmproto.Conn, w io.Writer) error {
	share, err := f.shareOf(ctx, c)
	if err != nil {
		return fmt.Errorf("reading the HSMs' share of the key for backups: %w", err)
	}
	for read, size := 0, 1; read < size; {
		var piece hsmproto.BackupReply
		if err := c.Call(ctx, hsmproto.OpBackup, hsmproto.BackupRequest{Offset: read, Share: share}, &piece); err != nil {
			return fmt.Errorf("reading a backup from %s: %w", hsmID, err)
		}
		if len(piece.Data) == 0 || piece.Size > hsmproto.MaxBackup || read+len(piece.Data) > piece.Size {
			return errBadReply
		}
		if _, err := w.Write(piece.Data); err != nil {
			return err
		}
		read, size, share = read+len(piece.Data), piece.Size, nil
	}
	return nil
}

// OpenBackup restores an HSM of a cluster in memory from the file of a backup. Of the configuration, it needs PlatformSecret and Settings.
func OpenBackup(ctx context.Context, c Config, mode types.ClusterMode, path string) (*hsmnode.OpenedBackup, error) {
	provider, err := c.PlatformSecret(providerShare)
	if err != nil {
		return nil, err
	}
	defer clear(provider)
	shares, err := storedShares(ctx, c.Settings)
	if err != nil {
		return nil, err
	}
	return hsmnode.OpenBackup(&hsmproto.BootConfig{Backup: path, Mode: string(mode), ProviderShare: provider, ManufacturerShares: shares})
}

// errBadReply is returned if an HSM violates the protocol.
var errBadReply = errors.New("fleet: the HSM sent an invalid reply")

// shareOf returns the HSMs' share, which the HSM at c creates for the first backup of the installation.
func (f *Fleet) shareOf(ctx context.Context, c *hsmproto.Conn) ([]byte, error) {
	shares, err := storedShares(ctx, f.config.Settings)
	if err != nil {
		return nil, err
	}
	if len(shares) > 0 {
		return shares[:min(len(shares), hsmnode.SealedShareSize)], nil
	}
	if exists(f.shareFile()) { // see importShare
		return nil, fmt.Errorf("%s is corrupted: restore an intact copy and restart, "+
			"or remove the file and lose access to the cluster backups that depend on it", f.shareFile())
	}
	var made hsmproto.CreateShareReply
	if err := c.Call(ctx, hsmproto.OpCreateShare, hsmproto.Empty{}, &made); err != nil {
		return nil, err
	}
	return f.config.Settings.InitSetting(ctx, sealedsetting.ManufacturerShares, made.Share)
}

// NewShare returns a manufacturer's share for a rotation of the root key. platformSecret is Config.PlatformSecret.
func NewShare(platformSecret func(name string) ([]byte, error)) ([]byte, error) {
	provider, err := platformSecret(providerShare)
	if err != nil {
		return nil, err
	}
	defer clear(provider)
	return hsmnode.CreateShare(secret.New(provider))
}

// CheckShare returns an error unless the first of the shares, which new backups use, decrypts.
func CheckShare(platformSecret func(name string) ([]byte, error), shares []byte) error {
	provider, err := platformSecret(providerShare)
	if err != nil {
		return err
	}
	defer clear(provider)
	return hsmnode.CheckShare(secret.New(provider), shares[:min(len(shares), hsmnode.SealedShareSize)])
}

// storedShares returns the setting sealedsetting.ManufacturerShares, or nil before the first backup.
func storedShares(ctx context.Context, settings cloudhsm.Settings) ([]byte, error) {
	shares, err := settings.Setting(ctx, sealedsetting.ManufacturerShares)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, nil
	}
	return shares, err
}

// shareFile returns the file in which earlier releases kept the HSMs' share.
func (f *Fleet) shareFile() string {
	return filepath.Join(f.config.Dir, "manufacturer", "manufacturer.sealed")
}

// importShare moves the HSMs' share from its file into the database. A damaged file stays. Until the operator repairs that, no new share
// is created: it would open none of the existing backups.
func (f *Fleet) importShare() error {
	path := f.shareFile()
	share, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("importing the HSMs' share of the key for backups: %w", err)
	}
	provider, err := f.config.PlatformSecret(providerShare)
	if err != nil {
		return fmt.Errorf("deriving the installation's share of the key for backups: %w", err)
	}
	defer clear(provider)
	if err := hsmnode.CheckShare(secret.New(provider), share); err != nil {
		f.config.Log.Error("the HSMs' share of the key for backups cannot be imported, so clusters are not backed up: put back a good copy, and start again", "file", path, "error", err)
		return nil
	}
	stored, err := storedShares(f.ctx, f.config.Settings)
	if err == nil && !bytes.Contains(stored, share) { // backups may have been made without the file, and so with a new share
		err = f.config.Settings.PutSetting(f.ctx, sealedsetting.ManufacturerShares, append(stored, share...))
	}
	if err != nil {
		return fmt.Errorf("importing the HSMs' share of the key for backups: %w", err)
	}
	err = os.Remove(path)
	_ = os.Remove(filepath.Dir(path)) // fails if other files are there
	return err
}
