package hsmnode

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// inspect executes an hsmproto.Inspection.
func inspect(ctx context.Context, c *hsmproto.BootConfig, boot *dialogue, log *slog.Logger) (*hsmproto.Inspected, error) {
	if c.Backup != "" {
		return inspectBackup(c)
	}
	if c.Inspect.AuditFrom != nil {
		return inspectAudit(ctx, c)
	}
	if c.Dir == "" || c.Inspect.Scratch == "" {
		return nil, errors.New("hsmnode: an inspection needs a backup, or a directory and a place for its copy")
	}
	n := &node{config: *c, provider: secret.New(c.ProviderShare), log: log, ctx: ctx}
	done := make(chan struct{})
	defer close(done)
	go boot.report(n, done)
	found, err := n.inspectDir()
	return found, errors.Join(err, os.RemoveAll(c.Inspect.Scratch))
}

func inspectBackup(c *hsmproto.BootConfig) (*hsmproto.Inspected, error) {
	b, err := OpenBackup(c)
	if err != nil {
		return nil, err
	}
	manifest, err := b.Manifest()
	if err != nil {
		return nil, err
	}
	found := &hsmproto.Inspected{Manifest: *manifest}
	if c.Inspect.Export != nil {
		found.Records, err = b.export(c.Inspect.Export)
	}
	return found, err
}

func (n *node) inspectDir() (*hsmproto.Inspected, error) {
	c, found := &n.config, new(hsmproto.Inspected)
	if err := copyFolder(n.ctx, c.Dir, c.Inspect.Scratch); err != nil {
		return nil, fmt.Errorf("hsmnode: copying %s: %w", c.Dir, err)
	}
	var err error
	if n.vault, err = openVault(c.Inspect.Scratch, secret.New(c.PlatformSecret)); err != nil {
		// A new HSM stores its device file before it creates its audit log.
		if _, audit := os.Stat(filepath.Join(c.Dir, auditFolder)); errors.Is(err, errNoDevice) && errors.Is(audit, os.ErrNotExist) && !c.Inspect.Backup {
			return found, nil
		}
		return nil, err
	}
	d := n.vault.get()
	c.HsmID, c.ClusterID = d.HsmID, d.ClusterID
	found.HsmID, found.ClusterID, found.IncarnationID = d.HsmID, d.ClusterID, d.IncarnationID
	if d.Secrets == nil {
		if c.Inspect.Backup {
			return nil, errors.New("hsmnode: the HSM has not joined a cluster")
		}
		return found, nil
	}
	g, last, err := n.replayAll(d)
	if err != nil {
		return nil, err
	}
	manifest, err := g.manifest(nil)
	if err != nil {
		return nil, err
	}
	found.Manifest, found.Initialized = *manifest, g.state.identity().ClusterCertificate != ""
	if found.Manifest.Progress.Applied = last; d.Start == startFresh {
		found.Manifest.Progress = hsmproto.Progress{}
	}
	if !c.Inspect.Backup {
		return found, nil
	}
	share := c.ManufacturerShares[:min(len(c.ManufacturerShares), SealedShareSize)]
	if len(share) == 0 {
		if share, err = CreateShare(n.provider); err != nil {
			return nil, err
		}
		found.Share = share
	}
	found.Backup, _, err = n.makeBackup(g, share)
	return found, err
}

// copyFolder replaces to by a copy of an HSM's directory without its audit log. Opening a replication log may cut off its end, so only
// a copy may be opened. It fails if the HSM runs.
func copyFolder(ctx context.Context, from, to string) (err error) {
	lock, err := lockExisting(ctx, from)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	if err := errors.Join(os.RemoveAll(to), os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	return os.CopyFS(to, withoutAudit{os.DirFS(from)})
}

// withoutAudit is an HSM's directory in which the audit log is empty.
type withoutAudit struct{ fs.FS }

// ReadDir implements fs.ReadDirFS.
func (w withoutAudit) ReadDir(name string) ([]fs.DirEntry, error) {
	if name == auditFolder {
		return nil, nil
	}
	return fs.ReadDir(w.FS, name)
}

// replayAll returns a group without Raft, whose state has all entries of the log, and the index of the last entry.
func (n *node) replayAll(d *device) (_ *group, last uint64, err error) {
	keys, err := newKeyring(secret.New(d.Secrets.MaskingKey))
	if err != nil {
		return nil, 0, err
	}
	lost, err := lacksVotes(n.vault.raftDir())
	if err != nil {
		return nil, 0, err
	}
	if lost && !n.config.AcceptLoss {
		return nil, 0, lossError(lostVotes)
	}
	g, logger := &group{number: d.Group, node: n, keys: keys, state: newState(keys)}, raftLogger(n.log)
	if g.storage, err = openStorage(n.vault.raftDir(), keys, logger); err != nil {
		return nil, 0, err
	}
	s := g.storage
	defer func() { err = errors.Join(err, s.close()) }()
	if err := n.bindLog(s.log); err != nil {
		return nil, 0, err
	}
	if last, err = s.lastIndex(); err != nil {
		return nil, 0, fmt.Errorf("hsmnode: reading the log: %w", err)
	}
	if last == 0 {
		if d.Start != startFresh && d.Start != startBootstrap && !n.config.AcceptLoss {
			return nil, 0, lossError("the log is gone")
		}
		return g, 0, nil
	}
	if err := s.checkReadable(keys); err != nil {
		return nil, 0, err
	}
	alone := raft.Configuration{Servers: []raft.Server{{ID: raft.ServerID(d.IncarnationID), Address: "nowhere"}}}
	if err := raft.RecoverCluster(raftConfig(d.IncarnationID, logger), g.state, s.log, s.log, s.snapshots, addresses{}, alone); err != nil {
		return nil, 0, errors.Join(fmt.Errorf("hsmnode: replaying the log: %w", err), g.state.restoreError())
	}
	return g, last, nil
}
