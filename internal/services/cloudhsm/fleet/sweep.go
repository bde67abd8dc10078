package fleet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/base/sealedsetting"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/services/cloudhsm"
)

const (
	sweepInterval = time.Second
	// replaceSweeps is the number of sweeps for which an HSM may be replaced before its directory is read in place, which would delay that.
	replaceSweeps = 5
	sweepTime     = time.Minute // limits the work on one directory
	// maxCrashes is the number of inspections in a row that may end without a result before a directory counts as unreadable.
	maxCrashes = 10
)

// sweeper deposits the directories that belong to no member (cloudhsm.Depositor), and removes retired ones that are released and
// whose audit logs are archived. It only reads the others.
type sweeper struct {
	*Fleet
	depositor cloudhsm.Depositor
	known     map[string]*swept // by path
	stopped   map[string]int    // by HSM that is no member: for how many sweeps
	untidy    string            // the last error of listRetired
}

// swept is what the sweeper knows about a directory.
type swept struct {
	found    *hsmproto.Inspected
	released bool
	read     bool // the last result of deposit
	crashes  int
	backoff  delay.Backoff
	next     time.Time // earliest retry after a problem
	problem  string
	log      archival
}

func newSwept() *swept {
	backoff := delay.Backoff{First: sweepInterval, Max: time.Minute}
	return &swept{backoff: backoff, log: archival{backoff: backoff}}
}

func newSweeper(f *Fleet) *sweeper {
	now := time.Now
	if f.config.Now != nil {
		now = f.config.Now
	}
	return &sweeper{Fleet: f, depositor: cloudhsm.Depositor{Store: f.config.Backups, Authority: f.config.Authority, Now: now}}
}

// run works until the fleet closes.
func (s *sweeper) run() {
	for delay.Sleep(s.ctx, sweepInterval) {
		s.sweep()
	}
}

func (s *sweeper) sweep() {
	previous, unread := s.known, make(map[string]bool)
	s.known = make(map[string]*swept)
	visit := func(hsmID, path string) bool {
		s.known[path] = cmp.Or(previous[path], newSwept())
		released, read := s.deposit(hsmID, path, s.known[path])
		unread[hsmID] = unread[hsmID] || !read
		return released
	}
	for _, name := range s.listRetired() {
		hsmID, _, _ := strings.Cut(name, ".")
		released := visit(hsmID, s.retired(name))
		archived := s.archiveLog(hsmID, s.retired(name), &s.known[s.retired(name)].log)
		if released && archived {
			// A directory that is half removed would look damaged, and stay. After an error, the next sweep tries again.
			_ = rename(s.retired(name), s.retired(name+removing))
		}
	}
	for hsmID := range s.idle() {
		done := s.lockHsm(hsmID)
		if u := s.unit(hsmID); u == nil || u.lastHealth().Replaced { // else it was started meanwhile
			if _, visited := s.isRead(hsmID); !visited {
				delete(previous, s.folder(hsmID)) // it may have had another incarnation
			}
			visit(hsmID, s.folder(hsmID))
			s.markRead(hsmID, !unread[hsmID])
		}
		done()
	}
	s.publish()
}

// listRetired returns the retired directories. It first finishes interrupted work on them.
func (s *sweeper) listRetired() (names []string) {
	s.retiring.Lock()
	defer s.retiring.Unlock()
	entries, err := os.ReadDir(s.retired(""))
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if hsmID, ok := strings.CutSuffix(e.Name(), moving); ok {
			err = errors.Join(err, s.finishMove(hsmID))
		} else if strings.HasSuffix(e.Name(), removing) {
			err = errors.Join(err, remove(s.retired(e.Name())))
		} else {
			names = append(names, e.Name())
		}
	}
	if len(entries) == 0 && err == nil {
		err = os.Remove(s.retired(""))
	}
	if err != nil && err.Error() != s.untidy {
		s.untidy = err.Error()
		s.config.Log.Warn("tidying the retired directories of HSMs failed and will be retried", "error", err)
	}
	return names
}

// idle returns the HSMs whose directories belong to no member, and are not about to be retired. It halts fenced HSMs, whose machine may have
// been away when that was ordered.
func (s *sweeper) idle() map[string]bool {
	ids, _ := s.Folders() // the next sweep tries again
	if len(ids) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(s.ctx, sweepTime)
	defer cancel()
	clusters, err := s.config.Backups.AllClusters(ctx)
	if fault.UnlessNoProof(err) != nil {
		return nil // others report an outage of the database
	}
	idle := make(map[string]bool)
	for _, id := range ids {
		inCluster := func(c *cloudhsm.Cluster) bool {
			return slices.ContainsFunc(c.Hsms, func(h cloudhsm.Hsm) bool { return h.ID == id })
		}
		if err == nil || slices.ContainsFunc(clusters, inCluster) { // or it may be a corrupted cluster's member
			idle[id] = true
		}
	}
	stopped := make(map[string]int)
	for _, c := range clusters {
		for _, h := range c.Hsms {
			if !idle[h.ID] || h.Member && !s.Health(h.ID).Replaced {
				delete(idle, h.ID)
				continue
			}
			if stopped[h.ID] = s.stopped[h.ID] + 1; len(c.ActiveHsms()) > 0 && stopped[h.ID] <= replaceSweeps {
				delete(idle, h.ID)
			} else if !h.Member && h.IncarnationID != "" {
				_ = s.Halt(ctx, h.ID, h.IncarnationID) // never fails
			}
		}
	}
	s.stopped = stopped
	return idle
}

// deposit deposits a directory. read is false if that must be tried again before the cluster can choose among its copies.
func (s *sweeper) deposit(hsmID, path string, d *swept) (released, read bool) {
	if d.released || time.Now().Before(d.next) {
		return d.released, d.read
	}
	ctx, cancel := context.WithTimeout(s.ctx, sweepTime)
	defer cancel()
	var err error
	if d.found == nil {
		d.found, err = s.readDirectory(ctx, hsmID, path, nil)
	}
	if err == nil {
		released, err = s.depositor.Deposit(ctx, d.found, func(c *cloudhsm.Cluster) (*hsmproto.Inspected, error) {
			defer s.signal() // for the curator
			return s.readDirectory(ctx, hsmID, path, c)
		})
	}
	if err == nil || s.ctx.Err() != nil {
		d.problem, d.released, d.read, d.crashes = "", released, err == nil, 0
		return released, d.read
	}
	if d.next = time.Now().Add(d.backoff.Next()); d.problem != err.Error() {
		d.problem = err.Error()
		s.config.Log.Warn("the directory of a former HSM stays, because it may have the last copy of keys", "directory", path, "error", err)
	}
	if errors.Is(err, errNoResult) {
		d.crashes++
	}
	d.read = errors.As(err, new(unreadable)) || errors.Is(err, cloudhsm.ErrUnknownCluster) || d.crashes >= maxCrashes
	return false, d.read
}

// readDirectory inspects a directory. With its cluster, it also makes a backup.
func (f *Fleet) readDirectory(ctx context.Context, hsmID, path string, cluster *cloudhsm.Cluster) (*hsmproto.Inspected, error) {
	found, err := f.inspect(ctx, func(c *hsmproto.BootConfig, scratch string) (err error) {
		c.Dir, c.Inspect.Scratch, c.AcceptLoss = path, scratch, true
		if cluster != nil {
			c.Inspect.Backup, c.HsmType, c.Mode = true, cluster.HsmType, string(cluster.Mode)
		}
		c.PlatformSecret, err = f.config.PlatformSecret(hsmID)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("reading it: %w", err)
	}
	if len(found.Share) == 0 {
		return found, nil
	}
	stored, err := f.config.Settings.InitSetting(ctx, sealedsetting.ManufacturerShares, found.Share)
	if err == nil && !slices.Equal(stored, found.Share) {
		err = errors.New("another HSM has just created the share of the key for backups")
	}
	return found, err
}

func (f *Fleet) markRead(hsmID string, read bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.read[hsmID] = read
}

func (f *Fleet) forgetRead(hsmID string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.read, hsmID)
}

// isRead returns the last result of markRead. visited is false if there is none since the HSM's directory was retired.
func (f *Fleet) isRead(hsmID string) (read, visited bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	read, visited = f.read[hsmID]
	return read, visited
}

// publish shows what the sweeper has read to Strays and Directories.
func (s *sweeper) publish() {
	former := make(map[string]cloudhsm.HsmDirectory)
	for path, d := range s.known {
		read := cloudhsm.HsmDirectory{Problem: cmp.Or(d.problem, d.log.problem)}
		if d.found != nil {
			read.ClusterID, read.Keys = d.found.ClusterID, d.found.Manifest.Keys
		}
		former[path] = read
	}
	s.former.Store(&former)
}
