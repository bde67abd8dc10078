package hsmnode

import (
	"errors"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"keyward/internal/hsm/hsmproto"
)

const (
	auditFolder    = "audit"
	failuresFolder = "failures" // in auditFolder
	auditBatch     = 256        // maximum number of records in a frame
	maxAuditName   = 64         // maximum length of a user's name in the record of a failed login

	repeatWindow = 10 * time.Minute // time in which repetitions of a failure are only counted
	maxRepeats   = 64               // different failures that are counted in that time
)

// defaultAudit keeps at least the newest 60 MiB.
var defaultAudit = auditLimits{size: 4 << 20, segments: 16}

// forFailures returns the limits of the space for failures.
func (l auditLimits) forFailures() auditLimits { return auditLimits{l.size, max(2, l.segments/8)} }

// auditEntry is an entry that waits to be written: a record, or a position up to which the log is complete.
type auditEntry struct {
	record *hsmproto.AuditRecord
	at     auditPosition // zero if unchanged
}

func (e *auditEntry) failure() bool {
	return e.record != nil && e.record.Response != hsmproto.AuditSuccess
}

// auditLog is the HSM's log of management commands. queue adds records in the order of events, and sync makes them
// durable. Call prepare before a command is proposed, and sync before its result is visible to anyone.
//
// Anybody can cause failed logins. So failures have a space of their own, where they cannot displace records of
// successful commands, and repetitions share one record. Both spaces use the same sequence numbers.
type auditLog struct {
	now func() time.Time

	mu      sync.Mutex // guards the fields below
	pending []auditEntry
	applied auditPosition   // newest queued position
	logouts map[string]bool // sessions whose users are logging out
	repeats map[auditFailure]*repetition

	disk     sync.Mutex // guards the fields below; lock it before mu
	next     uint64     // sequence number
	commands *auditSpace
	failures *auditSpace
}

// openAuditLog opens or creates the log and records one more start of the HSM. fresh is true for a new log.
func openAuditLog(dir, hsmID string, s sealer, limits auditLimits) (l *auditLog, fresh bool, err error) {
	l = &auditLog{now: time.Now, logouts: make(map[string]bool), repeats: make(map[auditFailure]*repetition)}
	l.commands, l.failures = auditSpaces(dir, hsmID, limits)
	for _, space := range []*auditSpace{l.commands, l.failures} {
		space.sealer, space.now = s, l.now
		if err := space.open(); err != nil {
			return nil, false, errors.Join(err, l.close())
		}
		l.next = max(l.next, space.head.Next)
	}
	l.applied = l.commands.head.Applied
	fresh = len(l.commands.starts) == 0
	if err := l.start(); err != nil {
		return nil, false, errors.Join(err, l.close())
	}
	return l, fresh, nil
}

// auditSpaces returns the two spaces of a log, without opening them.
func auditSpaces(dir, hsmID string, limits auditLimits) (commands, failures *auditSpace) {
	commands = &auditSpace{dir: dir, name: hsmID, trimmed: hsmproto.AuditTrimmed, limits: limits}
	failures = &auditSpace{
		dir: filepath.Join(dir, failuresFolder), name: hsmID + "/" + failuresFolder,
		trimmed: hsmproto.AuditFailuresTrimmed, limits: limits.forFailures(),
	}
	return commands, failures
}

// start increments the number of starts and creates missing spaces.
func (l *auditLog) start() error {
	for _, space := range []*auditSpace{l.commands, l.failures} {
		space.head.Next = l.next
	}
	frame := l.commands.head
	frame.Reboot++
	if len(l.commands.starts) > 0 {
		if err := l.commands.write(&frame); err != nil {
			return err
		}
	} else {
		l.commands.head = frame
		if err := l.commands.begin(); err != nil {
			return err
		}
	}
	if len(l.failures.starts) > 0 {
		return nil
	}
	return l.failures.begin()
}

// queue adds records for an entry of the replication log, or for none if at is zero. They are durable after sync.
func (l *auditLog) queue(at auditPosition, records ...hsmproto.AuditRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now().UnixMicro()
	for i := range records {
		records[i].Micros = now
		l.pending = append(l.pending, auditEntry{record: &records[i]})
	}
	if at == (auditPosition{}) {
		return
	}
	// The last record carries the position, so that the position is not durable before all records are.
	l.applied = at
	if len(records) == 0 {
		l.pending = append(l.pending, auditEntry{at: at})
		return
	}
	l.pending[len(l.pending)-1].at = at
}

// lacks reports whether the log does not cover this position of the replication log yet.
func (l *auditLog) lacks(at auditPosition) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return at.Dir != l.applied.Dir || at.Index > l.applied.Index
}

// prepare writes pending records and reserves disk space for more. Call it before a command is started.
func (l *auditLog) prepare() error { return l.prepareIn(l.commands) }

func (l *auditLog) prepareIn(s *auditSpace) error {
	if err := l.sync(); err != nil {
		return err
	}
	l.disk.Lock()
	defer l.disk.Unlock()
	return s.reserve()
}

// sync makes all queued records durable.
func (l *auditLog) sync() error {
	l.queue(auditPosition{}, l.takeRepeats(repeatWindow)...)
	l.disk.Lock()
	defer l.disk.Unlock()
	for {
		batch := l.batch()
		if len(batch) == 0 {
			return nil
		}
		space := l.commands
		if batch[0].failure() {
			space = l.failures
		}
		if err := l.append(space, batch); err != nil {
			return err
		}
		l.mu.Lock()
		l.pending = slices.Delete(l.pending, 0, len(batch))
		l.mu.Unlock()
	}
}

// syncAll is sync, including repetitions that are still being counted.
func (l *auditLog) syncAll() error {
	l.queue(auditPosition{}, l.takeRepeats(0)...)
	return l.sync()
}

// batch returns the oldest entries that fit into one frame of one space.
func (l *auditLog) batch() []auditEntry {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for n < min(len(l.pending), auditBatch) && l.pending[n].failure() == l.pending[0].failure() {
		n++
	}
	return slices.Clone(l.pending[:n])
}

// append numbers entries and writes them.
func (l *auditLog) append(s *auditSpace, batch []auditEntry) error {
	s.head.Next, s.head.Reboot = l.next, l.commands.head.Reboot
	defer func() { l.next = s.head.Next }()
	if s.size >= s.limits.size && s.head.Next > s.starts[len(s.starts)-1] {
		if err := s.begin(); err != nil {
			return err
		}
	}
	frame := s.head
	for _, e := range batch {
		if e.record != nil {
			record := *e.record
			record.Sequence, record.Reboot = frame.Next, frame.Reboot
			frame.Records = append(frame.Records, record)
			frame.Next++
		}
		if e.at != (auditPosition{}) {
			frame.Applied = e.at
		}
	}
	return s.write(&frame)
}

// record durably records commands that concern only this HSM. On error it queues nothing.
func (l *auditLog) record(records ...hsmproto.AuditRecord) error {
	return l.recordIn(l.commands, records...)
}

func (l *auditLog) recordIn(s *auditSpace, records ...hsmproto.AuditRecord) error {
	if err := l.prepareIn(s); err != nil {
		return err
	}
	l.queue(auditPosition{}, records...)
	return l.sync()
}

// auditFailure is the key by which repetitions of a failure are counted.
type auditFailure struct {
	opcode   hsmproto.AuditOpcode
	response hsmproto.AuditResponse
	session  uint32
	user     string
	role     hsmproto.Role
}

// repetition counts the repetitions after the record of a failure.
type repetition struct {
	began       time.Time // start of repeatWindow
	count       uint64
	first, last time.Time
}

// recordFailure durably records a failure, or counts it if the same failure was recorded within repeatWindow. If there
// are too many different failures to count, the rest are recorded without names.
func (l *auditLog) recordFailure(r hsmproto.AuditRecord) error {
	failure := auditFailure{r.Opcode, r.Response, r.Session, r.User, r.Role}
	l.mu.Lock()
	if l.repeats[failure] == nil && len(l.repeats) >= maxRepeats {
		failure = auditFailure{opcode: r.Opcode, response: r.Response}
		r.Session, r.User, r.Role = 0, "", ""
	}
	now := l.now()
	known := l.repeats[failure]
	if known == nil {
		l.repeats[failure] = &repetition{began: now}
	} else {
		if known.count++; known.count == 1 {
			known.first = now
		}
		known.last = now
	}
	l.mu.Unlock()
	if known != nil {
		return nil
	}
	err := l.recordIn(l.failures, r)
	if err != nil { // the next failure is recorded instead
		l.mu.Lock()
		delete(l.repeats, failure)
		l.mu.Unlock()
	}
	return err
}

// takeRepeats ends the windows that are older than age and returns records of their repetitions.
func (l *auditLog) takeRepeats(age time.Duration) (records []hsmproto.AuditRecord) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	for failure, r := range l.repeats {
		if now.Sub(r.began) < age {
			continue
		}
		delete(l.repeats, failure)
		if r.count == 0 {
			continue
		}
		records = append(records, hsmproto.AuditRecord{
			Opcode: failure.opcode, Response: failure.response, Session: failure.session, User: failure.user, Role: failure.role,
			Repeated: r.count, First: r.first.UnixMicro(), Last: r.last.UnixMicro(),
		})
	}
	slices.SortFunc(records, func(a, b hsmproto.AuditRecord) int { return strings.Compare(a.User, b.User) })
	return records
}

// read returns a page of records, including repetitions up to now.
func (l *auditLog) read(from uint64) (*hsmproto.AuditLogReply, error) {
	if err := l.syncAll(); err != nil {
		return nil, err
	}
	l.disk.Lock()
	defer l.disk.Unlock()
	var commands, failures auditPage
	moreCommands, err := l.commands.read(from, &commands)
	if err != nil {
		return nil, err
	}
	moreFailures, err := l.failures.read(from, &failures)
	if err != nil {
		return nil, err
	}
	page := &hsmproto.AuditLogReply{First: l.commands.starts[0], Next: l.next}
	page.Records = merge(commands.records, moreCommands, failures.records, moreFailures)
	return page, nil
}

// merge merges the records of two spaces by sequence number, up to one page. If a space has more records than were
// read, the page must end with the last one that was read.
func merge(a []hsmproto.AuditRecord, moreOfA bool, b []hsmproto.AuditRecord, moreOfB bool) []hsmproto.AuditRecord {
	var page auditPage
	for len(a)+len(b) > 0 && (len(a) > 0 || !moreOfA) && (len(b) > 0 || !moreOfB) {
		from := &a
		if len(a) == 0 || len(b) > 0 && b[0].Sequence < a[0].Sequence {
			from = &b
		}
		if !page.add((*from)[0]) {
			break
		}
		*from = (*from)[1:]
	}
	return page.records
}

// close writes all pending records and closes the files.
func (l *auditLog) close() error {
	err := l.syncAll()
	l.disk.Lock()
	defer l.disk.Unlock()
	return errors.Join(err, l.commands.close(), l.failures.close())
}

// markLogout marks a session whose user logs out, so that its end is not recorded as a lost connection.
func (l *auditLog) markLogout(session string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.logouts[session] = true
}

func (l *auditLog) isLogout(session string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	asked := l.logouts[session]
	delete(l.logouts, session)
	return asked
}
