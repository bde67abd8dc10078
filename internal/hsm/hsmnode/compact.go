package hsmnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"keyward/internal/base/durable"
)

// snapshotBytes is the growth of the log after which a snapshot is made. Normally the number of entries causes one long
// before. Only tests change it.
var snapshotBytes = int64(8 << 20)

// fewTrailingEntries is the number of entries that are kept after a snapshot because of the log's size.
const fewTrailingEntries = 64

// compact makes a snapshot and shortens the log whenever it has grown by snapshotBytes. Raft only counts entries, so
// large entries could fill the disk.
func (g *group) compact() {
	for {
		applied := g.state.applied.wait()
		if g.state.logged.Load() >= snapshotBytes {
			if err := g.shortenLog(); err != nil && g.ctx.Err() == nil {
				g.node.log.Warn("shortening the replicated log failed", "error", err)
			}
		}
		select {
		case <-applied:
		case <-g.ctx.Done():
			return
		}
	}
}

func (g *group) shortenLog() error {
	config := g.raft.ReloadableConfig()
	config.TrailingLogs = fewTrailingEntries
	if err := g.raft.ReloadConfig(config); err != nil {
		return err
	}
	err := g.complete(g.raft.Snapshot())
	config.TrailingLogs = trailingEntries
	if restored := g.raft.ReloadConfig(config); restored != nil {
		return restored
	}
	return err
}

// snapshotStore keeps the snapshots in the directory of a group.
type snapshotStore struct {
	*raft.FileSnapshotStore
	dir string
}

// openSnapshots opens the snapshots in the directory of a group. Raft's store creates their directory, but does not sync its name.
func openSnapshots(dir string, logger hclog.Logger) (snapshotStore, error) {
	files, err := raft.NewFileSnapshotStoreWithLogger(dir, keptSnapshots, logger)
	if err == nil {
		err = durable.SyncDir(dir)
	}
	if err != nil {
		return snapshotStore{}, fmt.Errorf("hsmnode: opening the snapshots: %w", err)
	}
	return snapshotStore{files, dir}, nil
}

// Create fails if the directory is gone. Raft's store would create it again with its parents, which would hide the loss of the HSM's data.
// Create also syncs the names of the snapshot's files, which exist from the beginning. Raft's store syncs only their contents.
func (s snapshotStore) Create(v raft.SnapshotVersion, index, term uint64, c raft.Configuration, cIndex uint64, t raft.Transport) (raft.SnapshotSink, error) {
	if _, err := os.Stat(s.dir); err != nil {
		return nil, err
	}
	sink, err := s.FileSnapshotStore.Create(v, index, term, c, cIndex, t)
	if err != nil {
		return nil, err
	}
	if err := durable.SyncDir(filepath.Join(s.folder(), sink.ID()+".tmp")); err != nil { // the suffix is that of package raft
		return nil, errors.Join(err, sink.Cancel())
	}
	return sink, nil
}

// List leaves out snapshots whose description contradicts their name. No checksum covers it, and a wrong index would hide newer entries.
func (s snapshotStore) List() ([]*raft.SnapshotMeta, error) {
	all, err := s.FileSnapshotStore.List()
	return slices.DeleteFunc(all, func(m *raft.SnapshotMeta) bool {
		return !strings.HasPrefix(m.ID, fmt.Sprintf("%d-%d-", m.Term, m.Index))
	}), err
}
