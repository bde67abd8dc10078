package hsmnode

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

// smallAudit starts a new segment after a few records.
var smallAudit = auditLimits{size: 2000, segments: 3}

func auditSealer(t testing.TB) sealer {
	t.Helper()
	s, err := newSealer(secret.New(bytes.Repeat([]byte{7}, masterSize)), nil, purposeAudit)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func openTestAudit(t testing.TB, dir string, limits auditLimits) *auditLog {
	t.Helper()
	l, _, err := openAuditLog(dir, "hsm-a", auditSealer(t), limits)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.close() }) // some tests have closed it already
	return l
}

func (l *auditLog) mustRecord(t testing.TB, users ...string) {
	t.Helper()
	for _, u := range users {
		if err := l.record(aboutUser(hsmproto.AuditLogin, "", u, hsmproto.RoleAdmin)); err != nil {
			t.Fatal(err)
		}
	}
}

// readAll reads all pages and checks that no sequence number is missing.
func (l *auditLog) readAll(t testing.TB) (all []hsmproto.AuditRecord) {
	t.Helper()
	from := uint64(0)
	for {
		page, err := l.read(from)
		if err != nil {
			t.Fatal(err)
		}
		if from < page.First {
			from = page.First
		}
		for _, r := range page.Records {
			if r.Sequence != from {
				t.Fatalf("found record %d, want %d", r.Sequence, from)
			}
			from++
		}
		all = append(all, page.Records...)
		if len(page.Records) == 0 {
			if from != page.Next {
				t.Fatalf("the log ends at %d, not %d", from, page.Next)
			}
			return all
		}
	}
}

func userNames(records []hsmproto.AuditRecord) (names []string) {
	for _, r := range records {
		names = append(names, r.User)
	}
	return names
}

func TestAuditLogOutlivesItsProcess(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, defaultAudit)
	l.mustRecord(t, "alice", "bob")
	l.queue(auditPosition{"raft-0", 9}, aboutUser(hsmproto.AuditLogin, "", "carol", hsmproto.RoleAdmin))
	if err := l.sync(); err != nil {
		t.Fatal(err)
	}
	again := openTestAudit(t, dir, defaultAudit) // the first one was never closed
	again.mustRecord(t, "dave")
	all := again.readAll(t)
	if got, want := userNames(all), []string{"alice", "bob", "carol", "dave"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	if all[0].Reboot != 1 || all[3].Reboot != 2 {
		t.Errorf("starts %d and %d", all[0].Reboot, all[3].Reboot)
	}
	if again.lacks(auditPosition{"raft-0", 9}) || !again.lacks(auditPosition{"raft-0", 10}) || !again.lacks(auditPosition{"raft-7", 1}) {
		t.Error("the position in the replication log is lost")
	}
}

// TestAuditLogTornTail cuts off the last write at different places. The earlier records must stay, and the log must
// accept new ones.
func TestAuditLogTornTail(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, defaultAudit)
	l.mustRecord(t, "alice")
	whole := l.commands.size
	l.mustRecord(t, "bob")
	data, err := os.ReadFile(l.commands.path(0))
	if err != nil {
		t.Fatal(err)
	}
	tear := func(t *testing.T, torn []byte) {
		t.Helper()
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, filepath.Base(l.commands.path(0))), torn, 0o600); err != nil {
			t.Fatal(err)
		}
		again := openTestAudit(t, dir, defaultAudit)
		again.mustRecord(t, "carol")
		if got := userNames(openTestAudit(t, dir, defaultAudit).readAll(t)); !slices.Equal(got, []string{"alice", "carol"}) {
			t.Errorf("%q", got)
		}
	}
	for end := whole; end < int64(len(data)); end += 7 {
		tear(t, data[:end])
	}
	tear(t, append(slices.Clone(data[:whole]), make([]byte, 4096)...)) // the length was written, but not the contents
}

// TestAuditLogDamage checks that any damage other than a torn last write is detected.
func TestAuditLogDamage(t *testing.T) {
	rapid.Check(t, func(r *rapid.T) {
		dir := t.TempDir()
		l := openTestAudit(t, dir, defaultAudit)
		l.mustRecord(t, "alice", "bob")
		whole := l.commands.size
		l.mustRecord(t, "carol")
		if err := l.close(); err != nil {
			t.Fatal(err)
		}
		data, err := os.ReadFile(l.commands.path(0))
		if err != nil {
			t.Fatal(err)
		}
		at := rapid.Int64Range(0, whole-1).Draw(r, "at")
		data[at] ^= 1 << rapid.IntRange(0, 7).Draw(r, "bit")
		if err := os.WriteFile(l.commands.path(0), data, 0o600); err != nil {
			t.Fatal(err)
		}
		again, _, err := openAuditLog(dir, "hsm-a", auditSealer(t), defaultAudit)
		if err == nil {
			_ = again.close()
			r.Fatal("a flipped bit was not detected")
		}
	})
}

func TestAuditLogOfAnotherHsm(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, defaultAudit)
	l.mustRecord(t, "alice")
	if _, _, err := openAuditLog(dir, "hsm-b", auditSealer(t), defaultAudit); !errors.Is(err, errAuditDamaged) {
		t.Errorf("another HSM can read the log: %v", err)
	}
}

// TestAuditLogRotates checks that a full log drops only its oldest records, and reports that in its newest ones.
func TestAuditLogRotates(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, smallAudit)
	for range 200 {
		l.mustRecord(t, "alice")
	}
	for _, l := range []*auditLog{l, openTestAudit(t, dir, smallAudit)} {
		all := l.readAll(t)
		trimmed := slices.IndexFunc(all, func(r hsmproto.AuditRecord) bool { return r.Opcode == hsmproto.AuditTrimmed })
		if trimmed < 0 || len(all) > 100 || all[0].Sequence == 0 {
			t.Fatalf("%d records from %d, trimmed %d", len(all), all[0].Sequence, trimmed)
		}
		var newest uint64
		for _, r := range all {
			newest = max(newest, r.Through)
		}
		if newest != all[0].Sequence-1 {
			t.Errorf("the log begins at %d, but reports missing records up to %d", all[0].Sequence, newest)
		}
		if files, err := os.ReadDir(dir); err != nil || len(files) != smallAudit.segments+1 { // and the directory of failures
			t.Errorf("%d segments, %v", len(files), err)
		}
	}
}

// TestAuditLogRefuses checks that a log that cannot be written returns errors, drops the refused records, and works
// again later.
func TestAuditLogRefuses(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, defaultAudit)
	l.mustRecord(t, "alice")
	good := l.commands.file
	closed, err := os.Open(l.commands.path(0)) // read only
	if err != nil {
		t.Fatal(err)
	}
	l.commands.file, l.commands.reserved = closed, 0
	if l.record(aboutUser(hsmproto.AuditLogin, "", "bob", hsmproto.RoleAdmin)) == nil || l.prepare() == nil {
		t.Fatal("a failed write was not reported")
	}
	l.commands.file = good
	if err := closed.Close(); err != nil {
		t.Fatal(err)
	}
	l.mustRecord(t, "carol")
	if got := userNames(l.readAll(t)); !slices.Equal(got, []string{"alice", "carol"}) {
		t.Errorf("%q", got)
	}
}

// TestAuditLogPages reads more records than fit into one page or frame.
func TestAuditLogPages(t *testing.T) {
	l := openTestAudit(t, t.TempDir(), defaultAudit)
	records := make([]hsmproto.AuditRecord, 2*hsmproto.AuditPage+5)
	for i := range records {
		records[i] = aboutKey(hsmproto.AuditInsertMasked, "", uint64(i+1), bytes.Repeat([]byte{9}, 255))
	}
	if err := l.record(records...); err != nil {
		t.Fatal(err)
	}
	if all := l.readAll(t); len(all) != len(records) || all[len(all)-1].Handle != uint64(len(records)) {
		t.Errorf("%d of %d records", len(all), len(records))
	}
	page, err := l.read(3)
	if err != nil {
		t.Fatal(err)
	}
	if data, err := hsmproto.Marshal(page); err != nil || len(data) > hsmproto.MaxFrame {
		t.Errorf("a page of %d bytes, %v", len(data), err)
	}
}

// TestFailuresDisplaceNoCommands checks that any number of failed logins leaves the records of successful commands in
// the log.
func TestFailuresDisplaceNoCommands(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, smallAudit)
	l.mustRecord(t, "alice", "bob")
	now := time.Now()
	l.now = func() time.Time { return now }
	const failures = 1000
	for i := range failures {
		now = now.Add(repeatWindow) // so that each has a record of its own
		if err := l.recordFailure(failedLogin(fmt.Sprint("guess", i))); err != nil {
			t.Fatal(err)
		}
	}
	l.mustRecord(t, "carol")
	for _, l := range []*auditLog{l, openTestAudit(t, dir, smallAudit)} {
		page, err := l.read(0)
		if err != nil {
			t.Fatal(err)
		}
		names := userNames(page.Records)
		last := len(names) - 1
		if len(names) > failures/2 || !slices.Equal(names[:2], []string{"alice", "bob"}) ||
			!slices.Equal(names[last-1:], []string{fmt.Sprint("guess", failures-1), "carol"}) {
			t.Errorf("%d records: %q", len(names), names)
		}
		if !slices.ContainsFunc(page.Records, func(r hsmproto.AuditRecord) bool {
			return r.Opcode == hsmproto.AuditFailuresTrimmed && r.Through > 0
		}) {
			t.Error("the log does not report that it dropped failures")
		}
	}
}

func failedLogin(user string) hsmproto.AuditRecord {
	r := aboutUser(hsmproto.AuditLogin, "", user, hsmproto.RoleAdmin)
	r.Response = hsmproto.AuditLoginFailure
	return r
}

// TestRepeatedFailuresAreMerged checks that repetitions of a failure share one record with their number, and so do
// failures beyond maxRepeats.
func TestRepeatedFailuresAreMerged(t *testing.T) {
	dir := t.TempDir()
	l := openTestAudit(t, dir, defaultAudit)
	began := time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)
	now := began
	l.now = func() time.Time { return now }
	fail := func(user string) {
		t.Helper()
		if err := l.recordFailure(failedLogin(user)); err != nil {
			t.Fatal(err)
		}
	}
	for range 100 {
		fail("alice")
		now = now.Add(time.Second)
	}
	if records := l.readAll(t); len(records) != 2 || records[1].Repeated != 99 ||
		!strings.HasSuffix(records[1].String(), "\nRepeated : 99 times, from 01/02/26 03:04:06.000000 to 01/02/26 03:05:44.000000\n") {
		t.Errorf("100 failures of one user: %+v", records)
	}
	for i := range 10 * maxRepeats {
		fail(fmt.Sprint("guess", i))
	}
	if err := l.close(); err != nil {
		t.Fatal(err)
	}
	records := openTestAudit(t, dir, defaultAudit).readAll(t)[2:]
	if rest := records[len(records)-1]; len(records) != maxRepeats+2 || rest.User != "" || rest.Repeated != 9*maxRepeats-1 {
		t.Errorf("failures of many users: %d records, the last is %+v", len(records), rest)
	}
}

func FuzzAuditSegment(f *testing.F) {
	l := openTestAudit(f, f.TempDir(), defaultAudit)
	l.mustRecord(f, "alice")
	data, err := os.ReadFile(l.commands.path(0))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(data)
	f.Add(data[:len(data)-1])
	f.Add(make([]byte, 9))
	f.Fuzz(func(t *testing.T, data []byte) {
		next := uint64(0)
		_, good, err := l.commands.parse(data, 0, func(a *auditFrame) bool { next = a.Next; return true })
		if good > len(data) || err == nil && good > 0 && next > 1 {
			t.Errorf("%d of %d bytes, next record %d, %v", good, len(data), next, err)
		}
	})
}
