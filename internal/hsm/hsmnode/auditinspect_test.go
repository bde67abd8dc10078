package hsmnode

import (
	"os"
	"slices"
	"testing"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/must"
)

// stoppedLog returns a log with several segments in both spaces, and its records.
func stoppedLog(t *testing.T) (*auditLog, []hsmproto.AuditRecord) {
	t.Helper()
	l := openTestAudit(t, t.TempDir(), auditLimits{size: 1000, segments: 100})

	failure := hsmproto.AuditRecord{Opcode: hsmproto.AuditLogin, Response: hsmproto.AuditLoginFailure}
	for range 30 {
		l.mustRecord(t, "alice", "bob")
		must.Do(t, l.recordIn(l.failures, failure))
	}

	records := l.readAll(t)
	must.Do(t, l.close())
	return l, records
}

// salvageInParts reads a log as the sweeper does.
func salvageInParts(t *testing.T, l *auditLog, limit int) (all []hsmproto.AuditRecord) {
	t.Helper()
	for from := uint64(0); ; {
		part := must.Get(salvageAudit(l.commands.dir, "hsm-a", auditSealer(t), from, limit))
		all = append(all, part...)
		if len(part) < limit {
			return all
		}
		from = part[len(part)-1].Sequence + 1
	}
}

func sameRecord(a, b hsmproto.AuditRecord) bool { return a.String() == b.String() }

func TestSalvageWholeLog(t *testing.T) {
	t.Parallel()
	l, want := stoppedLog(t)

	for _, limit := range []int{1, 7, len(want), 1000} {
		if got := salvageInParts(t, l, limit); !slices.EqualFunc(got, want, sameRecord) {
			t.Errorf("in parts of %d: got %d records, want the log's %d", limit, len(got), len(want))
		}
	}
}

func TestSalvageCorruptedLog(t *testing.T) {
	t.Parallel()
	l, whole := stoppedLog(t)

	path := l.commands.path(l.commands.starts[1])
	segment := must.Get(os.ReadFile(path))
	segment[len(segment)/2] ^= 1
	must.Do(t, os.WriteFile(path, segment, 0o600))

	for _, limit := range []int{1, 7, 1000} {
		got := salvageInParts(t, l, limit)
		n := slices.IndexFunc(got, func(r hsmproto.AuditRecord) bool { return r.Opcode == hsmproto.AuditLost })
		if n < 0 {
			t.Fatalf("in parts of %d: no record marks the gap", limit)
		}

		gap := got[n]
		want := slices.DeleteFunc(slices.Clone(whole), func(r hsmproto.AuditRecord) bool {
			return r.Response == hsmproto.AuditSuccess && r.Sequence >= gap.Sequence && r.Sequence <= gap.Through
		})
		if gap.Through >= l.commands.starts[2] || !slices.EqualFunc(slices.Delete(got, n, n+1), want, sameRecord) {
			t.Errorf("in parts of %d: records are missing outside the gap %+v", limit, gap)
		}
	}
}
