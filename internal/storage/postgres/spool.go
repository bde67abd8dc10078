package postgres

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/durable"
	"keyward/internal/storage/journal"
)

const (
	// directTime is how long a batch waits for the database before it goes to the journal.
	directTime = 400 * time.Millisecond
	// appendPause is the shortest time between two records. Each takes at least 4 KiB, so a fast disk would fill with padding.
	appendPause = 2 * time.Millisecond
	// groupSize is the size of events, in bytes before compression, from which a statement takes no further batch of the journal.
	groupSize = 1 << 20
	// resendPause is the time between two attempts to send the journal, and complaintPause between two log lines about failed ones.
	resendPause    = 100 * time.Millisecond
	complaintPause = time.Minute
	// lastSendTime limits how long a node that stops sends its journal.
	lastSendTime = 5 * time.Second
)

// spool keeps batches in a journal while the database does not take them, and sends them later. While the journal has batches, later
// ones follow them, because the database takes the batches of a node only in their order.
type spool struct {
	dir     outageDir
	sender  *sender
	log     *slog.Logger
	journal *journal.Journal
	// note has sent and the journal's end. If it is outdated after a power failure, the database skips the batches that it has.
	note *durable.Note
	sent atomic.Int64  // the journal.Position up to which the database has all batches
	wake chan struct{} // capacity 1: the journal has batches
	stop func()        // ends run; nil before start

	writing  sync.Mutex // held by write and finish; guards appended
	appended time.Time
}

// openSpool opens the journal in dir. Only start begins to send it.
func openSpool(dir outageDir, sender *sender, log *slog.Logger) (_ *spool, err error) {
	s := &spool{dir: dir, sender: sender, log: log, wake: make(chan struct{}, 1)}
	noted, err := durable.ReadNote(dir.file(spoolNote))
	if err != nil {
		return nil, err
	}
	var sent, end journal.Position
	_, _ = fmt.Sscan(noted, &sent, &end) // a missing note leaves zeros
	s.sent.Store(int64(sent))
	s.journal, err = journal.Salvage(dir.file(spoolJournal), sent)
	if err != nil {
		return nil, err
	}
	if s.journal.End() < end { // the journal takes a damaged last record for an interrupted write
		s.reportDamage(fmt.Errorf("the newest records of %s are missing", dir.file(spoolJournal)))
	}
	s.note, err = durable.OpenNote(dir.file(spoolNote))
	if err != nil {
		return nil, errors.Join(err, s.journal.Close())
	}
	if err := s.writeNote(); err != nil {
		return nil, errors.Join(err, s.journal.Close(), s.note.Close())
	}
	return s, nil
}

func (s *spool) position() journal.Position { return journal.Position(s.sent.Load()) }

func (s *spool) isEmpty() bool { return s.position() >= s.journal.End() }

// size returns the size of the records that wait, in bytes.
func (s *spool) size() int64 { return s.journal.SizeAfter(s.position()) }

func (s *spool) writeNote() error { return s.note.Write(fmt.Sprint(s.position(), s.journal.End())) }

func (s *spool) reportDamage(err error) {
	s.sender.faults.report(TrailFault{Cause: JournalDamaged, Time: time.Now()}, "error", err)
}

// write makes a batch durable, in the database or in the journal.
func (s *spool) write(b batch) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	var refused error
	if s.isEmpty() {
		if refused = s.sender.send(context.Background(), directTime, b); refused == nil {
			return nil
		}
	}
	header, err := json.Marshal(b)
	if err != nil {
		return err
	}
	time.Sleep(appendPause - time.Since(s.appended))
	s.appended = time.Now()
	if err := s.journal.Append(header, []byte{'\n'}, b.events); err != nil {
		return errors.Join(fmt.Errorf("the database is unavailable, and the outage directory cannot be written: %w", err), refused)
	}
	_ = s.writeNote() // the batch is durable without it, and close reports a note that cannot be written
	if refused != nil {
		s.log.Warn("the database does not take audit events, so they wait in the outage directory", "directory", s.dir.path, "error", refused)
	}
	delay.Wake(s.wake)
	return nil
}

// awaitSent waits until the database has the batches that are in the journal now.
func (s *spool) awaitSent(ctx context.Context) error {
	for end := s.journal.End(); s.position() < end; {
		if !delay.Sleep(ctx, resendPause) {
			return fmt.Errorf("events are still queued in the outage directory: %w", ctx.Err())
		}
	}
	return nil
}

func (s *spool) start() {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { s.run(ctx) })
	s.stop = func() {
		cancel()
		running.Wait()
	}
}

// run sends the journal whenever it has batches, until ctx ends.
func (s *spool) run(ctx context.Context) {
	for {
		if !s.isEmpty() && s.catchUp(ctx) {
			s.log.Info("the database has all audit events of the outage directory")
		}
		select {
		case <-s.wake:
		case <-ctx.Done():
			return
		}
	}
}

// catchUp sends batches until the journal is empty. It returns false if ctx ends before.
func (s *spool) catchUp(ctx context.Context) bool {
	for complained := time.Now(); !s.isEmpty(); {
		began := time.Now()
		all, err := s.sendGroup(ctx)
		if err == nil && all && time.Since(began) < directTime {
			err = s.finish(ctx)
		}
		if err != nil && !delay.Sleep(ctx, resendPause) {
			return false
		}
		if err != nil && time.Since(complained) > complaintPause {
			s.log.Error("sending the audit events of the outage directory failed; they stay there", "bytes", s.size(), "error", err)
			complained = time.Now()
		}
	}
	return true
}

// finish sends the last batches while new ones wait. Otherwise the journal would never become empty under load.
func (s *spool) finish(ctx context.Context) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.sendAll(ctx, directTime)
}

func (s *spool) sendAll(ctx context.Context, limit time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for err == nil && !s.isEmpty() {
		_, err = s.sendGroup(ctx)
	}
	return err
}

// sendGroup sends the oldest batches in one statement, and reports whether the journal had no others when it began.
func (s *spool) sendGroup(ctx context.Context) (all bool, err error) {
	last := s.journal.End()
	group, end, err := s.readGroup()
	if err == nil && len(group) > 0 {
		err = s.sender.send(ctx, batchTime, group...)
	}
	if err != nil {
		return false, err
	}
	s.sent.Store(int64(end))
	return end >= last, errors.Join(s.writeNote(), s.journal.Drop(end))
}

// readGroup returns the oldest batches that follow each other, and their end. If the oldest records are damaged, it reports them, and
// returns only their end.
func (s *spool) readGroup() (group []batch, end journal.Position, err error) {
	var unreadable error
	size, last := 0, s.journal.End()
	err = s.journal.Read(s.position(), func(record []byte, next journal.Position) bool {
		var b batch
		header, compressed, _ := bytes.Cut(record, []byte{'\n'})
		unreadable = json.Unmarshal(header, &b)
		if gap := len(group) > 0 && !b.follows(group[len(group)-1]); gap || unreadable != nil {
			return false
		}
		b.events = compressed
		group, end, size = append(group, b), next, size+b.Size
		return size < groupSize
	})
	if len(group) > 0 {
		return group, end, nil
	}
	if damage, ok := errors.AsType[*journal.Damage](err); ok {
		s.reportDamage(damage)
		return nil, damage.End, nil
	}
	return nil, last, errors.Join(err, unreadable)
}

// sendLast sends the journal of a node that stops. It tries again after an outage, because its first connection may be broken or slow.
func (s *spool) sendLast() error {
	ctx, cancel := context.WithTimeout(context.Background(), lastSendTime)
	defer cancel()
	for {
		err := s.sendAll(ctx, lastSendTime)
		if !slices.ContainsFunc(causes(err), isOutage) || !delay.Sleep(ctx, resendPause) {
			return err
		}
	}
}

// close tries to send the rest of the journal. It returns an error if events stay in the directory.
func (s *spool) close() error {
	cause := errors.New("the node did not start")
	if s.stop != nil {
		s.stop()
		cause = s.sendLast()
	}
	var left error
	if size := s.size(); size > 0 {
		left = fmt.Errorf("%s still has %d KiB of audit events that are not in the database: keep the directory, "+
			"and start a node of this installation with --outage-dir %[1]s (after a move, "+
			"one of the new installation); they were not sent because: %[3]w", s.dir.path, size>>10, cause)
	} else {
		s.sender.forgetJournal()
	}
	return errors.Join(left, s.writeNote(), s.note.Close(), s.journal.Close(), s.dir.unlock())
}
