package postgres

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/base/filelock"
)

// OutageOwnerFile names the installation to which an outage directory belongs.
const OutageOwnerFile = "installation"

// The other files of an outage directory.
const (
	outageLock   = "lock"
	spoolJournal = "events"
	spoolNote    = "events.note"
)

// outageDir is a locked directory in which a node keeps events while the database does not take them. It never has keys.
type outageDir struct {
	path string
	lock *os.File
}

func (d outageDir) file(name string) string { return filepath.Join(d.path, name) }

func (d outageDir) unlock() error { return d.lock.Close() }

// lockOutageDir creates the directory if necessary, and locks it.
func lockOutageDir(path string) (d outageDir, err error) {
	d.path = path
	if err := durable.Mkdir(path); err != nil {
		return d, err
	}
	if d.lock, err = os.OpenFile(d.file(outageLock), os.O_RDWR|os.O_CREATE, 0o600); err != nil {
		return d, err
	}
	if err = filelock.TryLock(d.lock); errors.Is(err, filelock.ErrLocked) {
		err = errors.New("another process uses it: give each node its own directory")
	}
	if err != nil {
		return d, errors.Join(err, d.unlock())
	}
	return d, nil
}

// claim marks a new directory as the installation's. It refuses that of another one, whose events would enter the wrong trail.
func (d outageDir) claim(installation string) error {
	owner, err := os.ReadFile(d.file(OutageOwnerFile))
	if errors.Is(err, os.ErrNotExist) {
		if _, err = os.Stat(d.file(spoolJournal)); errors.Is(err, os.ErrNotExist) {
			return durable.WriteFile(d.file(OutageOwnerFile), []byte(installation+"\n"))
		}
		if err == nil {
			return fmt.Errorf("it contains %s, but not the file %q, so it is used for something else: choose an empty directory", spoolJournal, OutageOwnerFile)
		}
	}
	if err == nil && strings.TrimSpace(string(owner)) != installation {
		return errors.New("it belongs to another installation, and may contain that installation's audit events: " +
			"check --database, or choose an empty directory")
	}
	return err
}

// OpenOutageDir makes the node keep events in a directory while the database does not take them. installation identifies the
// installation, also after a restore. Close releases the directory.
func (n *Node) OpenOutageDir(ctx context.Context, path, installation string) (err error) {
	defer func() {
		if err != nil {
			err = fmt.Errorf("opening the outage directory %s: %w", path, err)
		}
	}()
	dir, err := lockOutageDir(path)
	if err != nil {
		return err
	}
	var s *spool
	if err = dir.claim(installation); err == nil {
		s, err = openSpool(dir, n.log.sender, n.log.faults.log)
	}
	if err != nil {
		return errors.Join(err, dir.unlock())
	}
	n.log.spool.Store(s)
	return n.log.noteJournal(ctx, path)
}

// noteJournal stores that this node is now responsible for the events in a directory.
func (s *sender) noteJournal(ctx context.Context, path string) error {
	machine, unnamed := os.Hostname()
	path, err := filepath.Abs(path)
	if err := errors.Join(err, unnamed); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Change)
	defer cancel()
	_, err = s.write.ExecContext(ctx, `UPDATE node_batch SET journal = CASE WHEN node = ?1 THEN ?2 END WHERE node = ?1 OR journal = ?2`,
		s.node, path+" on "+machine)
	return err
}

// forgetJournal stores that this node leaves no events behind. If that fails, AbandonedJournals names one directory too many.
func (s *sender) forgetJournal() {
	ctx, cancel := context.WithTimeout(context.Background(), sendTime)
	defer cancel()
	_, _ = s.write.ExecContext(ctx, `UPDATE node_batch SET journal = NULL WHERE node = ?`, s.node)
}

// AbandonedJournals returns the outage directories that may have events although no node uses them, such as "/var/lib/keyward/outage on kms1".
func (n *Node) AbandonedJournals(ctx context.Context) (places []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, nodeLimits.Read)
	defer cancel()
	var list []byte
	err = n.read.QueryRowContext(ctx, `SELECT coalesce(json_agg(journal ORDER BY journal), '[]') FROM node_batch
		WHERE journal IS NOT NULL AND removed IS NOT NULL`).Scan(&list)
	if err != nil {
		return nil, err
	}
	err = json.Unmarshal(list, &places)
	return places, err
}

// SendJournal begins to send the events of the outage directory, also those of earlier nodes. It requires OpenOutageDir.
func (n *Node) SendJournal() { n.log.spool.Load().start() }

// JournalSize returns how many bytes of events wait in the outage directory.
func (n *Node) JournalSize() int64 {
	if s := n.log.spool.Load(); s != nil {
		return s.size()
	}
	return 0
}

// AwaitJournal waits until the database has the events of all calls that this node has answered. No calls may be in progress.
func (n *Node) AwaitJournal(ctx context.Context) error {
	if err := n.log.Flush(ctx); err != nil {
		return err
	}
	for n.JournalSize() > 0 {
		if !delay.Sleep(ctx, resendPause) {
			return ctx.Err()
		}
	}
	return nil
}
