package cloudhsm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/terminal"
	"keyward/internal/hsm/hsmproto"
)

// depositTicks limits how long Losses waits for machines to deposit directories, in units of Timing.Tick.
const depositTicks = 100

// Loss is a cluster none of whose members can go on, with the copy from which it would start again. Its Backup is nil if there is none.
type Loss struct {
	Cluster *Cluster
	Copy
	KmsKeys int // in the cluster's key store
}

// Losses returns the clusters that cannot go on if only the given HSMs remain. It refuses while a better copy of one may still arrive.
func (s *Service) Losses(ctx context.Context, remaining []string) (lost []Loss, err error) {
	all, err := s.store.AllClusters(ctx)
	if err != nil {
		return nil, err
	}
	waiting, cancel := context.WithTimeout(ctx, depositTicks*s.timing.Tick)
	defer cancel()
	for _, c := range all {
		seen := s.observe(c, nil)
		if seen.placeCorrupted() {
			return nil, fmt.Errorf("locating the HSMs of %s: %w", c.ID, fault.ErrNoProof)
		}
		gone := func(h Hsm) bool { return h.Member && !slices.Contains(remaining, h.ID) }
		complete := func(h Hsm) bool {
			return h.Member && h.InStep && !gone(h) && !seen.health[h.ID].Replaced && !seen.health[h.ID].FolderGone
		}
		if !slices.ContainsFunc(c.Hsms, gone) || slices.ContainsFunc(c.Hsms, complete) {
			continue
		}
		for id := seen.unread(); id != ""; id = s.observe(c, nil).unread() {
			if !delay.Sleep(waiting, s.timing.Tick) {
				return nil, fault.New("ConflictException", "The directory of HSM %s is still being read, "+
					"and may contain the newest keys of %s. Try again in a minute. To continue without it, "+
					"stop the node on its host first.", id, c.ID)
			}
		}
		loss, err := s.lossOf(ctx, c)
		if err != nil {
			return nil, err
		}
		lost = append(lost, loss)
	}
	return lost, nil
}

func (s *Service) lossOf(ctx context.Context, c *Cluster) (Loss, error) {
	all, err := s.backupsFor(ctx, c, needLatest)
	if err != nil {
		return Loss{}, err
	}
	keys, err := s.KmsKeys(ctx, c)
	if err != nil {
		return Loss{}, err
	}
	loss := Loss{Cluster: c, Copy: Copy{Known: true, Lacks: keys}, KmsKeys: len(keys)}
	b, _, err := s.bestCopy(ctx, c, all)
	if b != nil {
		loss.Copy, err = s.describeCopy(ctx, b, keys)
	}
	return loss, err
}

// bestCopy returns the latest backup or the directory of a former member, whichever has come furthest, or nil. The position in the
// manifest is zero if it is unknown. Such a backup may be newer than any directory, so it only yields to one that has all its keys.
func (s *Service) bestCopy(ctx context.Context, c *Cluster, all []*Backup) (best *Backup, position *Manifest, err error) {
	candidates, latest, backedUp := c.directories(all), c.latestBackup(all), new(Manifest)
	if latest != nil {
		candidates = slices.Insert(candidates, 0, latest)
	}
	for _, b := range candidates {
		m, err := s.Manifest(ctx, b)
		if errors.Is(err, ErrNoManifest) || b.ClusterID != c.ID { // positions of other clusters do not compare
			m, err = new(Manifest), nil
		}
		if err != nil {
			return nil, nil, err
		}
		if b == latest {
			backedUp = m
		}
		if best == nil || position.behind(m) {
			best, position = b, m
		}
	}
	if best != latest && backedUp.Progress == (hsmproto.Progress{}) && len(backedUp.KeysNotIn(&position.Manifest)) > 0 {
		return latest, backedUp, nil
	}
	return best, position, nil
}

// StartAgain gives up the members of a cluster. Its HSMs are made anew from the copy, which becomes its latest backup.
func (s *Service) StartAgain(ctx context.Context, l Loss) error {
	defer s.wake(l.Cluster.Scope, l.Cluster.ID)
	return s.store.Change(ctx, nil, func(tx Tx) error {
		c, err := tx.Cluster(l.Cluster.Scope, l.Cluster.ID)
		if err != nil {
			return err
		}
		if c.Epoch != l.Cluster.Epoch {
			return fault.New("ConflictException", "The members of %s have just changed. Try again.", c.ID)
		}
		if l.Backup != nil && l.Backup.Kind == Directory {
			if err := c.makeLatest(tx, l.Backup.ID); err != nil {
				return err
			}
		}
		if err := c.rebuild(tx, s.now()); err != nil {
			return err
		}
		return tx.Update(c)
	})
}

// makeLatest makes a directory the cluster's latest backup. The checkpoint becomes an ordinary backup, because it may have other keys.
func (c *Cluster) makeLatest(tx Tx, id string) error {
	serial, err := c.nextSerial(tx)
	if err != nil {
		return err
	}
	all, err := tx.Backups(c.Scope)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(c.directories(all), func(b *Backup) bool { return b.ID == id }) {
		return fault.New("ConflictException", "The copies of %s have just changed. Try again.", c.ID)
	}
	b := all[slices.IndexFunc(all, func(b *Backup) bool { return b.ID == id })]
	b.Serial, b.Kind, b.State = serial, Ordinary, types.BackupStateReady
	if err := tx.UpdateBackup(b); err != nil {
		return err
	}
	return c.keepCheckpoints(tx)
}

// PrepareLoss must be called before an HSM goes on without data that it has lost. The next checkpoint would replace the one with that data.
func (s *Service) PrepareLoss(ctx context.Context, hsmID string) error {
	c, err := s.ClusterOf(ctx, hsmID)
	if err != nil || s.fleet.Health(hsmID).Live { // then it has lost nothing
		return err
	}
	return s.store.Change(ctx, nil, c.keepCheckpoints)
}

// keepCheckpoints makes the cluster's checkpoints ordinary backups.
func (c *Cluster) keepCheckpoints(tx Tx) error {
	all, err := tx.Backups(c.Scope)
	if err != nil {
		return err
	}
	for _, b := range c.ownBackups(all) {
		if b.Kind != Checkpoint || b.State != types.BackupStateReady {
			continue
		}
		b.Kind = Ordinary
		if err := tx.UpdateBackup(b); err != nil {
			return err
		}
	}
	return nil
}

// Describe names the copy and the KMS keys that it lacks, for the question whether the cluster may start again.
func (l Loss) Describe() string {
	text := l.Cluster.ID + " has no backup"
	if b := l.Backup; b != nil && b.Kind == Directory {
		text = fmt.Sprintf("%s has %s, made from the directory of a former HSM", l.Cluster.ID, b.ID)
	} else if b != nil {
		text = fmt.Sprintf("%s has %s of %s", l.Cluster.ID, b.ID, terminal.Minute(b.Created))
	}
	switch {
	case l.KmsKeys == 0:
		return text
	case !l.Known:
		return fmt.Sprintf("%s, and it is unknown which of its %d KMS key(s) are in it", text, l.KmsKeys)
	case len(l.Lacks) == 0:
		return fmt.Sprintf("%s, with all of its %d KMS key(s)", text, l.KmsKeys)
	default:
		return fmt.Sprintf("%s, and would lose %d of its %d KMS key(s): %s", text, len(l.Lacks), l.KmsKeys, nameKeys(l.Lacks))
	}
}
