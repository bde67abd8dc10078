package hsmnode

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
