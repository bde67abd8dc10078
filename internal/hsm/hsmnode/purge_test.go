package hsmnode

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest/wait"
)

func (p *process) remains(purge bool) (r hsmproto.Remains) {
	p.fleet.t.Helper()
	if err := p.manage(hsmproto.OpRemains, hsmproto.RemainsRequest{Purge: purge}, &r); err != nil {
		p.fleet.t.Fatal(err)
	}
	return r
}

func (p *process) purge() {
	p.fleet.t.Helper()
	if r := p.remains(true); r.Pending {
		p.fleet.t.Fatalf("%s has not purged: %+v", p.config.HsmID, r)
	}
}

func (p *process) snapshots() []string {
	found, _ := filepath.Glob(filepath.Join(p.config.Dir, "raft-*", "snapshots", "*", "state.bin")) // the pattern is valid
	return found
}

// filesWith returns the files of an HSM that has ended which have a text after decryption. It reads all entries in a file of the log, also
// deleted ones.
func (p *process) filesWith(text string) (found []string) {
	t := p.fleet.t
	t.Helper()
	n := p.open()
	defer n.audit.close()
	keys, err := newKeyring(secret.New(bytes.Clone(n.vault.get().Secrets.MaskingKey)))
	if err != nil {
		t.Fatal(err)
	}
	err = filepath.WalkDir(p.config.Dir, func(path string, _ fs.DirEntry, err error) error {
		var plain []byte
		if filepath.Ext(path) == ".wal" {
			plain, err = readSegment(keys, path)
		} else if filepath.Base(path) == "state.bin" {
			if plain, err = os.ReadFile(path); err == nil {
				plain, err = keys.snapshot.open(plain, nil)
			}
		}
		if bytes.Contains(plain, []byte(text)) {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

// readSegment returns all commands in a file of the log.
func readSegment(keys *keyring, path string) (all []byte, err error) {
	var base, id uint64
	if _, err := fmt.Sscanf(filepath.Base(path), "%020d-%016x.wal", &base, &id); err != nil {
		return nil, err
	}
	filer := segment.NewFiler(filepath.Dir(path), walfs.New())
	err = filer.DumpSegment(base, id, 0, 0, func(_ types.SegmentInfo, e types.LogEntry) (bool, error) {
		var entry raft.Log
		if err := new(wal.BinaryCodec).Decode(e.Data, &entry); err != nil || entry.Type != raft.LogCommand {
			return true, err
		}
		plain, err := keys.log.open(entry.Data, entry.Extensions[sealedOverhead:])
		all = append(all, plain...)
		return true, err
	})
	return all, err
}

func (u *user) delete(k hsmproto.Key) {
	u.t.Helper()
	u.must(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: k.Reference}, nil)
}

func (p *process) owner() *user {
	return p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
}

// TestPurgeUnderLoad checks that a key leaves the log and the snapshots of the leader and the follower, while other keys are being created.
func TestPurgeUnderLoad(t *testing.T) {
	t.Parallel()
	hsms := newCluster(t, 2, "cu").hsms
	c := hsms[0].owner()
	doomed := c.generate("doomed", nil, 2)
	c.delete(c.generate("earlier", nil, 2))
	var created atomic.Int64
	stop := loop(4, func() {
		if c.call(hsmproto.OpGenerateKey, hsmproto.GenerateKeyRequest{Label: "living", Length: 32}, nil) == nil {
			created.Add(1)
		}
	})
	wait.Within(t, maxWait, "the first key", func() bool { return created.Load() > 0 })
	for _, p := range hsms {
		p.purge() // the snapshots now have the doomed key
	}
	c.delete(doomed)
	for _, p := range hsms {
		if !p.remains(false).Pending {
			t.Errorf("%s reports no remains after a deletion", p.config.HsmID)
		}
		p.purge()
	}
	stop()
	for _, p := range hsms {
		p.kill()
		if found := slices.Concat(p.filesWith("doomed"), p.filesWith("earlier")); len(found) > 0 || len(p.filesWith("living")) == 0 {
			t.Errorf("deleted keys are in %q, living ones in %q", found, p.filesWith("living"))
		}
		p.start()
	}
	for _, p := range hsms {
		p.serves()
		p.until("it has all keys", func(s hsmproto.StatusReply) bool { return s.Keys >= int(created.Load()) })
	}
}

// TestPurgeAfterAStart checks that an HSM finds earlier deletions and an abandoned snapshot by itself, and that later deletions wait.
func TestPurgeAfterAStart(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.owner()
	doomed := c.generate("doomed", nil, 1)
	c.delete(c.generate("earlier", nil, 1))
	p.purge()
	c.delete(doomed)
	p.kill()
	abandoned := filepath.Dir(p.snapshots()[0])
	if err := os.CopyFS(abandoned+".tmp", os.DirFS(abandoned)); err != nil {
		t.Fatal(err)
	}
	if found := p.filesWith("doomed"); len(found) != 3 {
		t.Fatalf("before the purge, the key is in %q", found)
	}
	p.env = []string{purging + "=yes"}
	p.start()
	p.serves()
	wait.Within(t, maxWait, "the purge", func() bool { return !p.remains(false).Pending })
	before, c := p.snapshots(), p.owner()
	for range 20 {
		c.delete(c.generate("later", nil, 1))
	}
	if after := p.snapshots(); !slices.Equal(before, after) {
		t.Errorf("more deletions have replaced the snapshots %q by %q", before, after)
	}
	p.kill()
	if found := p.filesWith("doomed"); len(found) > 0 {
		t.Errorf("the key is in %q", found)
	}
}

// TestEitherSnapshotSuffices checks that damage to one snapshot after a purge loses no key.
func TestEitherSnapshotSuffices(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	for damaged := range keptSnapshots {
		c := p.owner()
		before, after := []byte{'b', byte(damaged)}, []byte{'a', byte(damaged)}
		c.generate("before", before, 1)
		c.delete(c.generate("doomed", nil, 1))
		p.purge()
		c.generate("after", after, 1)
		p.kill()
		if err := os.WriteFile(p.snapshots()[damaged], []byte("damage"), 0o600); err != nil {
			t.Fatal(err)
		}
		p.start()
		p.serves()
		for _, id := range [][]byte{before, after} {
			if _, err := p.owner().encrypt(id, "text"); err != nil {
				t.Errorf("key %q without snapshot %d: %v", id, damaged, err)
			}
		}
	}
}

// TestFailedPurgeKeepsTheLog checks that the log is not shortened without snapshots, and that the HSM purges once it can.
func TestFailedPurgeKeepsTheLog(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.owner()
	c.generate("living", []byte("living"), 1)
	c.delete(c.generate("doomed", nil, 1))
	folder := filepath.Join(p.config.Dir, "raft-0", "snapshots")
	if err := errors.Join(os.Remove(folder), os.WriteFile(folder, nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	for range 3 {
		if r := p.remains(true); !r.Pending || !strings.Contains(r.Failure, "making a snapshot") {
			t.Errorf("got %+v", r)
		}
	}
	if files, err := filepath.Glob(filepath.Join(p.config.Dir, "raft-0", "log", "*.wal")); len(files) != 2 {
		t.Errorf("after three attempts, the log has the files %q; error: %v", files, err)
	}
	p.kill()
	if err := os.Remove(folder); err != nil {
		t.Fatal(err)
	}
	p.start()
	p.serves()
	if _, err := p.owner().encrypt([]byte("living"), "text"); err != nil {
		t.Error(err)
	}
	p.purge()
}

// TestInterruptedEndOfAFile checks that a log continues if the process died while it ended a file, or before it had started the next.
func TestInterruptedEndOfAFile(t *testing.T) {
	t.Parallel()
	for _, torn := range []bool{false, true} {
		dir := t.TempDir()
		keys, err := newKeyring(secret.New(random(masterSize)))
		if err != nil {
			t.Fatal(err)
		}
		use := func(do func(*boundLog) error) {
			t.Helper()
			s, err := openStorage(dir, keys, hclog.NewNullLogger())
			if err == nil {
				err = errors.Join(do(s.log), s.close())
			}
			if err != nil {
				t.Fatalf("torn %t: %v", torn, err)
			}
		}
		use(func(l *boundLog) error { return l.StoreLogs([]*raft.Log{{Index: 1}, {Index: 2}, {Index: 3}}) })
		if err := interruptEnd(logFolder(dir), torn); err != nil {
			t.Fatal(err)
		}
		use(func(l *boundLog) error { return l.StoreLog(&raft.Log{Index: 4}) })
		use(func(l *boundLog) (err error) {
			for i := range uint64(4) {
				err = errors.Join(err, l.GetLog(i+1, new(raft.Log)))
			}
			return err
		})
	}
}

// interruptEnd writes the index of a log's only file, without a change of the log's metadata. A torn write ends after the first entry.
func interruptEnd(dir string, torn bool) error {
	info := types.SegmentInfo{BaseIndex: 1, MinIndex: 1, Codec: wal.CodecBinaryV1, SizeLimit: segmentSize}
	w, err := segment.NewFiler(dir, walfs.New()).RecoverTail(info)
	if err != nil {
		return err
	}
	index, err := w.ForceSeal()
	if err := errors.Join(err, w.Close()); err != nil || !torn {
		return err
	}
	path := filepath.Join(dir, segment.FileName(info))
	return errors.Join(os.Truncate(path, int64(index)+4), os.Truncate(path, segmentSize))
}

// TestAbsentHsmPurges checks that the others do not wait for an HSM that is down, and that it catches up without their logs.
func TestAbsentHsmPurges(t *testing.T) {
	t.Parallel()
	hsms := newCluster(t, 3, "cu").hsms
	c, absent := hsms[0].owner(), hsms[2]
	c.generate("living", []byte("living"), 3)
	doomed := c.generate("doomed", nil, 3)
	absent.kill()
	wait.Within(t, maxWait, "the key to be deleted", func() bool { // the deletion takes effect, but is not acknowledged
		return hsmproto.IsCode(c.call(hsmproto.OpDeleteKey, hsmproto.DeleteKeyRequest{Reference: doomed.Reference}, nil), hsmproto.CodeKeyNotFound)
	})
	purge := func(p *process) {
		p.until("it has deleted the key", func(s hsmproto.StatusReply) bool { return s.Keys == 1 })
		p.purge()
	}
	purge(hsms[0])
	purge(hsms[1])
	if len(absent.filesWith("doomed")) == 0 {
		t.Fatal("the absent HSM never had the key")
	}
	absent.start()
	purge(absent)
	if _, err := absent.owner().encrypt([]byte("living"), "text"); err != nil {
		t.Error(err)
	}
	absent.kill()
	if found := absent.filesWith("doomed"); len(found) > 0 {
		t.Errorf("the key is in %q", found)
	}
}

// TestLogEndsBeforeItsSnapshots damages the last entry of a log, which the snapshots of a purge have too. Nothing is lost.
func TestLogEndsBeforeItsSnapshots(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.owner()
	c.delete(c.generate("doomed", nil, 1))
	p.purge()
	c.generate("living", []byte("living"), 1)
	p.kill()
	n := p.open()
	g := n.replicate(t)
	wait.Within(t, maxWait, "the HSM to join", g.joined)
	err := errors.Join(g.advancePast(t.Context(), g.raft.LastIndex()), g.checkedSnapshot())
	last := g.raft.LastIndex()
	if err := errors.Join(err, g.storage.log.DeleteRange(last, last), g.close(), n.audit.close()); err != nil {
		t.Fatal(err)
	}
	p.start()
	p.serves()
	if _, err := p.owner().encrypt([]byte("living"), "text"); err != nil {
		t.Error(err)
	}
}

// TestSnapshotWithAWrongIndex damages the description of a snapshot, which no checksum covers. The snapshot must not replace the newer log.
func TestSnapshotWithAWrongIndex(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.owner()
	c.delete(c.generate("doomed", nil, 1))
	p.purge()
	c.generate("later", []byte("later"), 1)
	p.kill()
	path := filepath.Join(filepath.Dir(p.snapshots()[0]), "meta.json")
	meta, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, bytes.Replace(meta, []byte(`"Index":`), []byte(`"Index":9`), 1), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	p.start()
	p.serves()
	if _, err := p.owner().encrypt([]byte("later"), "text"); err != nil {
		t.Error(err)
	}
}
