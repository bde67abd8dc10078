package cloudhsm

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// ErrUnknownCluster is returned by Deposit for keys of a cluster that the database does not have, or not as an activated one.
var ErrUnknownCluster = errors.New("the database does not have its cluster")

// Depositor stores the directories of former members in the database, where the curator judges them. The machine of a directory uses it.
type Depositor struct {
	Store     Store
	Authority *Authority
	Now       func() time.Time
}

// Deposit stores a directory as a backup of kind Directory, unless that was done before. read makes the backup, and found describes the
// directory. released is true once the directory may be removed: it has nothing, or its cluster has gone on and the curator has judged it.
func (d Depositor) Deposit(ctx context.Context, found *hsmproto.Inspected, read func(*Cluster) (*hsmproto.Inspected, error)) (released bool, err error) {
	if found.Manifest.Progress == (hsmproto.Progress{}) || !found.Initialized {
		return true, nil // no write was acknowledged with it
	}
	all, err := d.Store.AllClusters(ctx)
	n := slices.IndexFunc(all, func(c *Cluster) bool {
		emptied := len(c.Hsms) == 0 && c.ClusterCertificate != ""
		takesKeys := c.Serving() || emptied
		return c.ID == found.ClusterID && takesKeys
	})
	if n < 0 && err != nil {
		return false, err
	}
	if n < 0 && len(found.Manifest.Keys) > 0 {
		return false, ErrUnknownCluster
	}
	if n < 0 {
		return true, nil
	}
	c := all[n]
	b, err := d.record(ctx, c, directoryID(found))
	switch {
	case err != nil:
		return false, err
	case b.State != types.BackupStateCreateInProgress:
		return len(c.Hsms) == 0 || len(c.ActiveHsms()) > 0, nil
	case b.hasContents():
		return false, nil
	}
	if found, err = read(c); err != nil {
		return false, err
	}
	return false, d.fill(ctx, b, found)
}

// directoryID returns the same backup ID whenever the same contents are deposited, so a machine needs no records of its own.
func directoryID(found *hsmproto.Inspected) string {
	m := found.Manifest
	sum := sha256.Sum256(fmt.Appendf(nil, "%s %d %d %s", found.IncarnationID, m.Progress.Group, m.Progress.Applied, m.Digest))
	return formatID("backup-", sum[:idLength])
}

// record returns the backup with an ID, and creates it if necessary.
func (d Depositor) record(ctx context.Context, c *Cluster, id string) (b *Backup, err error) {
	if b, err = d.Store.Backup(ctx, c.Scope, id); !errors.Is(err, fault.ErrNotFound) {
		return b, err
	}
	err = d.Store.Change(ctx, nil, func(tx Tx) error {
		now, err := tx.Cluster(c.Scope, c.ID)
		if err == nil {
			b, err = now.insertBackup(tx, id, Directory, d.Now())
		}
		return err
	})
	return b, err
}

// fill stores the contents and the manifest. The record gets Content last, which makes the backup count.
func (d Depositor) fill(ctx context.Context, b *Backup, found *hsmproto.Inspected) error {
	content, err := StoreContents(ctx, d.Store, b, func(w io.Writer) error {
		_, err := w.Write(found.Backup)
		return err
	})
	if err != nil {
		return err
	}
	if err := StoreManifest(ctx, d.Store, d.Authority, b, NewManifest(&found.Manifest, found.IncarnationID, content)); err != nil {
		return err
	}
	return d.Store.Change(ctx, nil, func(tx Tx) error {
		next := *b
		next.Content = content
		return tx.UpdateBackup(&next)
	})
}

// depositLife is the time after which an interrupted deposit is forgotten.
const depositLife = 24 * time.Hour

// forgetDeposit removes an interrupted deposit, so that its machine begins again if it returns. The state DELETED would release the directory.
// It needs only one transaction, because the machine may be storing parts.
func forgetDeposit(tx Tx, b *Backup) error {
	now, err := tx.Backup(b.Scope, b.ID)
	if err != nil || now.Version != b.Version {
		return err
	}
	for err == nil {
		err = tx.DeleteLastBackupPart(b.ID)
	}
	if !errors.Is(err, fault.ErrNotFound) {
		return err
	}
	return tx.DeleteBackup(now)
}
