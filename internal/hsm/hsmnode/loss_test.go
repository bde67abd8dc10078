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

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
)

// zeroLog overwrites the second half of an HSM's replication log with zeros.
func (p *process) zeroLog() {
	t := p.fleet.t
	t.Helper()
	files, err := filepath.Glob(filepath.Join(p.config.Dir, "raft-*", "log", "*.wal"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the log's files: %v, %v", files, err)
	}
	data, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	used := len(bytes.TrimRight(data, "\x00"))
	clear(data[used/2:])
	if err := os.WriteFile(files[0], data, 0o600); err != nil {
		t.Fatal(err)
	}
}

// TestLostEntriesAreDetected checks that an HSM that has lost acknowledged entries does not start, because other HSMs
// could lose them too.
func TestLostEntriesAreDetected(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 2, "cu")
	c := f.hsms[0].client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	for i := range 6 {
		c.generate("", fmt.Append(nil, "key ", i), 0)
	}
	for _, p := range f.hsms {
		p.kill()
	}
	for _, p := range f.hsms {
		p.zeroLog()
		if err := p.tryStart(); !errors.As(err, new(lossError)) || !strings.Contains(err.Error(), "was applied") {
			t.Errorf("starting %s: %v", p.config.HsmID, err)
		}
	}
	p := f.hsms[0]
	p.config.AcceptLoss = true
	p.start()
	p.kill()
	p.config.AcceptLoss = false
	p.start() // the loss stays accepted
	f.epoch++
	if err := p.manage(hsmproto.OpTakeOver, f.membership(p), nil); err != nil {
		t.Fatal(err)
	}
	if s := p.until("alone", voters(1)); s.Keys == 6 {
		t.Error("nothing was lost")
	}
	var page hsmproto.AuditLogReply
	if err := p.manage(hsmproto.OpAuditLog, hsmproto.AuditLogRequest{}, &page); err != nil {
		t.Fatal(err)
	}
	if !slices.ContainsFunc(page.Records, func(r hsmproto.AuditRecord) bool { return r.Opcode == hsmproto.AuditLossAccepted }) {
		t.Error("the acceptance was not recorded")
	}
}

// TestLostVotes checks that an HSM without the file that has its votes does not start, however often it is tried. After the loss is
// accepted, it continues with its newest snapshot.
func TestLostVotes(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	p.end()
	n := p.open()
	g := n.replicate(t)
	wait.Within(t, maxWait, "the group to be ready", g.ready)
	if err := errors.Join(g.shortenLog(), n.shutdown(nil)); err != nil {
		t.Fatal(err)
	}
	votes := filepath.Join(n.vault.raftDir(), "log", "wal-meta.db")
	for name, damage := range map[string]func() error{
		"without votes":    func() error { return os.RemoveAll(votes) },
		"with empty votes": func() error { return os.WriteFile(votes, nil, 0o600) },
	} {
		if err := damage(); err != nil {
			t.Fatal(err)
		}
		for range 2 { // the first attempt must not create the file
			if err := p.tryStart(); !errors.As(err, new(lossError)) || !strings.Contains(err.Error(), "wal-meta.db is gone") {
				t.Errorf("starting %s: %v", name, err)
			}
		}
	}
	p.config.AcceptLoss = true
	p.start()
	p.config.AcceptLoss = false
	p.kill()
	p.start()
	p.client().login("cu", hsmproto.RoleCryptoUser, userPassword) // adds an entry to the log
}

// TestLostAuditLogIsRecorded checks that a new audit log does not reuse the sequence numbers of a deleted one.
func TestLostAuditLogIsRecorded(t *testing.T) {
	t.Parallel()
	f := newCluster(t, 1, "cu")
	p := f.hsms[0]
	p.config.Progress = p.until("idle", func(s hsmproto.StatusReply) bool { return s.Progress.Audit > 0 }).Progress
	p.config.Create = ""
	p.kill()
	if err := os.RemoveAll(filepath.Join(p.config.Dir, auditFolder)); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the loss is recorded only once
		p.start()
		var page hsmproto.AuditLogReply
		if err := p.manage(hsmproto.OpAuditLog, hsmproto.AuditLogRequest{}, &page); err != nil {
			t.Fatal(err)
		}
		lost := 0
		for _, r := range page.Records {
			if r.Opcode == hsmproto.AuditLost {
				lost++
			}
		}
		first := page.Records[0]
		if reached := p.config.Progress.Audit; lost != 1 || first.Opcode != hsmproto.AuditLost || first.Sequence != reached || first.Through != reached-1 {
			t.Errorf("%d records of the loss at %d, the first record is %+v", lost, reached, first)
		}
		p.kill()
	}
}
