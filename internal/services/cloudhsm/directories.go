package cloudhsm

import (
	"context"
	"errors"
	"slices"

	"keyward/internal/base/fault"
	"keyward/internal/hsm/hsmproto"
)

// directories returns the cluster's backups of kind Directory that wait for a decision.
func (c *Cluster) directories(all []*Backup) []*Backup {
	return slices.DeleteFunc(c.ownBackups(all), func(b *Backup) bool { return b.Kind != Directory || !b.hasContents() })
}

// judgeDirectories decides on the directories of former members, once the cluster has gone on without them. current is true if the latest
// backup has all that the cluster has.
func (u *curator) judgeDirectories(ctx context.Context, s situation, all []*Backup, current bool) error {
	c := s.cluster
	if len(c.Hsms) > 0 && s.liveInStep("") == nil {
		return nil // the cluster may have to start again from one of them
	}
	if len(c.Hsms) == 0 {
		if adopted, err := u.adoptDirectory(ctx, c, all); adopted || err != nil {
			return err
		}
	}
	latest := c.latestBackup(all)
	for _, b := range c.directories(all) {
		// Until a checkpoint has followed, the cluster may have keys that no backup has.
		final := current || len(c.Hsms) == 0 || latest != nil && latest.ClusterID == c.ID && c.rank(latest) > b.Serial
		var others []*Backup
		if latest != nil {
			others = append(others, latest)
		}
		if final { // including those that are PENDING_DELETION, because their owner has given up their keys
			others = append(others, slices.DeleteFunc(c.copies(all), (*Backup).Hidden)...)
		}
		m, err := u.manifest(ctx, b)
		if err != nil {
			return err
		}
		last, err := u.onlyIn(ctx, m.Keys, others)
		switch {
		case err != nil:
		case len(last) == 0:
			err = u.discard(ctx, b, others)
		case final:
			u.log.Warn("a former HSM had keys that its cluster lacks, so its directory became a backup", "cluster", c.ID, c.Scope.LogAttr(), "backup", b.ID, "keys", len(last))
			// A new backup follows, because clients of the API take the newest one. The next review compares other directories with the fork.
			return errors.Join(u.list(ctx, b, Fork), u.requestBackup(ctx, c))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// adoptDirectory makes a directory the latest backup of a cluster without members, if it is the best copy and would otherwise become a fork.
func (s *Service) adoptDirectory(ctx context.Context, c *Cluster, all []*Backup) (adopted bool, err error) {
	if len(c.directories(all)) == 0 {
		return false, nil
	}
	b, m, err := s.bestCopy(ctx, c, all)
	if err != nil || b.Kind != Directory {
		return false, err
	}
	others := slices.DeleteFunc(c.copies(all), func(b *Backup) bool { return b.Kind == Directory })
	if last, err := s.onlyIn(ctx, m.Keys, others); err != nil || len(last) == 0 {
		return false, err
	}
	s.log.Warn("a former HSM had keys that no backup has, so its directory becomes the latest backup", "cluster", c.ID, c.Scope.LogAttr(), "backup", b.ID)
	err = s.store.Change(ctx, nil, func(tx Tx) error {
		now, err := tx.Cluster(c.Scope, c.ID)
		if err != nil {
			return err
		}
		if now.Version != c.Version { // an HSM may have been restored meanwhile
			return fault.ErrConflict
		}
		return c.makeLatest(tx, b.ID)
	})
	return err == nil, err
}

// resume starts a cluster again whose members no longer exist because the database was restored. Their machines have the directories
// of later incarnations. It does nothing unless one of them has all that the members had reported.
func (u *curator) resume(ctx context.Context, s situation, all []*Backup, w *watch) error {
	c := s.cluster
	if !c.Serving() || !s.membersReplaced() || s.unread() != "" || len(c.directories(all)) == 0 {
		return nil
	}
	b, m, err := u.bestCopy(ctx, c, all)
	if err != nil {
		return err
	}
	decline := func(reason string) error {
		if w.declined != b.ID+reason {
			w.declined = b.ID + reason
			u.log.Warn("no HSM of a cluster can start, and the cluster does not start again by itself", "cluster", c.ID, c.Scope.LogAttr(), "copy", b.ID, "reason", reason)
		}
		return nil
	}
	if b.Kind != Directory {
		return decline("the directories of its HSMs may be older than its latest backup")
	}
	for _, h := range c.Hsms {
		if h.Member && m.behind(NewManifest(&hsmproto.Manifest{Progress: s.health[h.ID].Reached}, h.IncarnationID, Content{})) {
			return decline("its newest copy lacks changes that " + h.ID + " had reported")
		}
	}
	u.log.Warn("the database is older than the HSMs' directories, so the cluster starts again from the newest of them", "cluster", c.ID, c.Scope.LogAttr(), "backup", b.ID)
	return u.StartAgain(ctx, Loss{Cluster: c, Copy: Copy{Backup: b}})
}

// membersReplaced reports whether no member can ever run again, and a machine has said so of one.
func (s situation) membersReplaced() (reported bool) {
	for _, h := range s.cluster.Hsms {
		switch health := s.health[h.ID]; {
		case !h.Member, health.Forgotten:
		case health.Replaced || health.FolderGone:
			reported = true
		default:
			return false
		}
	}
	return reported && s.timedOut(s.watching)
}

// unread returns an HSM whose machine is about to deposit its directory, or an empty string.
func (s situation) unread() string {
	for _, h := range s.cluster.Hsms {
		if health := s.health[h.ID]; health.Unread && (!h.Member || health.Replaced) {
			return h.ID
		}
	}
	return ""
}
