package hsmnode

import (
	"errors"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// watchedDisk has the real files of a log, and calls inside in the middle of the WAL's calls.
type watchedDisk struct {
	types.SegmentFiler
	types.MetaStore
	inside func()
}

func (d *watchedDisk) GetStable(key []byte) ([]byte, error) {
	d.inside()
	return d.MetaStore.GetStable(key)
}

func (d *watchedDisk) SetStable(key, value []byte) error {
	d.inside()
	return d.MetaStore.SetStable(key, value)
}

func (d *watchedDisk) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	w, err := d.SegmentFiler.Create(info)
	return watchedFile{w, d}, err
}

type watchedFile struct {
	types.SegmentWriter
	disk *watchedDisk
}

func (f watchedFile) LastIndex() uint64 {
	f.disk.inside()
	return f.SegmentWriter.LastIndex()
}

func (f watchedFile) GetLog(index uint64) (*types.PooledBuffer, error) {
	f.disk.inside()
	return f.SegmentWriter.GetLog(index)
}

// TestCloseAwaitsCallsOfTheLog closes the log in the middle of a call, as the end of a group may do to a status call.
func TestCloseAwaitsCallsOfTheLog(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	key := []byte("term")
	for name, call := range map[string]func(*boundLog) error{
		"FirstIndex": func(l *boundLog) error { _, err := l.FirstIndex(); return err },
		"LastIndex":  func(l *boundLog) error { _, err := l.LastIndex(); return err },
		"GetLog":     func(l *boundLog) error { return l.GetLog(1, new(raft.Log)) },
		"Get":        func(l *boundLog) error { _, err := l.Get(key); return err },
		"GetUint64":  func(l *boundLog) error { _, err := l.GetUint64(key); return err },
		"Set":        func(l *boundLog) error { return l.Set(key, key) },
		"SetUint64":  func(l *boundLog) error { return l.SetUint64(key, 2) },
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			disk := &watchedDisk{segment.NewFiler(dir, fs.New()), new(metadb.BoltMetaDB), func() {}}
			opened, err := wal.Open(dir, wal.WithSegmentSize(1<<16), wal.WithSegmentFiler(disk), wal.WithMetaStore(disk))
			if err != nil {
				t.Fatal(err)
			}
			log := &boundLog{WAL: opened, binder: keys.binder, reads: new(atomic.Uint64)}
			if err := log.StoreLog(testEntry(1, "entry")); err != nil {
				t.Fatal(err)
			}
			closed := make(chan error, 1)
			disk.inside = sync.OnceFunc(func() {
				go func() { closed <- log.Close() }()
				time.Sleep(50 * time.Millisecond) // no event shows that Close waits
				if len(closed) > 0 {
					t.Error("the log was closed during the call")
				}
			})
			if err := errors.Join(call(log), <-closed); err != nil {
				t.Error(err)
			}
			if err := call(log); !errors.Is(err, wal.ErrClosed) {
				t.Errorf("a call after Close: %v", err)
			}
		})
	}
}

// TestTransportAwaitsHeartbeats closes the transport and then the log, while a heartbeat stores a new term. Raft panics if that fails.
func TestTransportAwaitsHeartbeats(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	log := newTestLog(t, keys, "node-1 raft-0")
	network, err := raft.NewTCPTransport("127.0.0.1:0", nil, 1, time.Minute, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	transport, arrived, stored := newAnnouncer(network), make(chan struct{}), make(chan error, 1)
	transport.SetHeartbeatHandler(func(rpc raft.RPC) {
		rpc.Respond(new(raft.AppendEntriesResponse), nil)
		close(arrived)
		var err error
		for left := 20; left > 0 && err == nil; {
			err = log.SetUint64([]byte("term"), 2)
			if network.IsShutdown() {
				left--
			}
		}
		stored <- err
	})
	heartbeat := &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("leader")}, Term: 2}
	var leader sync.WaitGroup
	leader.Go(func() { _ = network.AppendEntries("", network.LocalAddr(), heartbeat, new(raft.AppendEntriesResponse)) })
	<-arrived
	if err := errors.Join(transport.Close(), log.Close(), <-stored); err != nil {
		t.Error(err)
	}
	leader.Wait()
	transport.CloseStreams()
}
