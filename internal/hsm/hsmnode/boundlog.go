package hsmnode

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"
)

// boundLog is the replication log on disk. The leader seals a command before it knows the command's position in the
// log. So each HSM binds every entry to its position when it stores the entry: it puts a tag in front of the entry's
// own Extensions. Without the key, an attacker with write access to the disk cannot move, repeat or exchange entries.
type boundLog struct {
	*wal.WAL
	binder sealer
	owner  string // identifies this HSM's log, so that entries of other logs are refused
	// from is the index of the first entry with a tag. Earlier releases wrote the entries before it.
	from uint64
	// reads counts the entries that were read, which shows progress during a long start.
	reads *atomic.Uint64

	mu       sync.Mutex // one change of the log at a time
	segments *segments

	// inUse is read-locked by each call of the WAL that does not hold mu. The WAL panics in a call that overlaps its Close.
	inUse sync.RWMutex
}

// Close waits for the calls in progress. Later ones return wal.ErrClosed.
func (l *boundLog) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.inUse.Lock()
	defer l.inUse.Unlock()
	return l.WAL.Close()
}

// FirstIndex implements raft.LogStore.
func (l *boundLog) FirstIndex() (uint64, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (l *boundLog) LastIndex() (uint64, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.LastIndex()
}

// Get implements raft.StableStore.
func (l *boundLog) Get(key []byte) ([]byte, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.Get(key)
}

// GetUint64 implements raft.StableStore.
func (l *boundLog) GetUint64(key []byte) (uint64, error) {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.GetUint64(key)
}

// Set implements raft.StableStore.
func (l *boundLog) Set(key, value []byte) error {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.Set(key, value)
}

// SetUint64 implements raft.StableStore.
func (l *boundLog) SetUint64(key []byte, value uint64) error {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	return l.WAL.SetUint64(key, value)
}

// StoreLog implements raft.LogStore.
func (l *boundLog) StoreLog(entry *raft.Log) error { return l.StoreLogs([]*raft.Log{entry}) }

// StoreLogs implements raft.LogStore. It does not change the given entries, because Raft sends them to the peers.
func (l *boundLog) StoreLogs(entries []*raft.Log) error {
	bound := make([]*raft.Log, len(entries))
	for i, entry := range entries {
		stored := *entry
		stored.Extensions = append(l.binder.seal(nil, l.place(entry)), entry.Extensions...)
		bound[i] = &stored
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	err := l.WAL.StoreLogs(bound)
	if errors.Is(err, types.ErrSealed) { // a crash or a full disk came between the end of a file and the start of the next
		if _, err = l.endFileLocked(); err == nil {
			err = l.WAL.StoreLogs(bound)
		}
	}
	return err
}

// DeleteRange implements raft.LogStore.
func (l *boundLog) DeleteRange(first, last uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.WAL.DeleteRange(first, last)
}

// endFile makes later entries go into a new file, and returns the index of the last entry.
func (l *boundLog) endFile() (last uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endFileLocked()
}

func (l *boundLog) endFileLocked() (last uint64, err error) {
	if last, err = l.LastIndex(); err != nil || last == 0 {
		return 0, err
	}
	l.segments.ending = true
	defer func() { l.segments.ending = false }()
	return last, l.WAL.StoreLog(&raft.Log{Index: last + 1}) // never written: see segments.ending
}

// GetLog implements raft.LogStore.
func (l *boundLog) GetLog(index uint64, entry *raft.Log) error {
	l.inUse.RLock()
	defer l.inUse.RUnlock()
	l.reads.Add(1)
	if err := l.WAL.GetLog(index, entry); err != nil {
		return err
	}
	if len(entry.Extensions) == 0 && entry.Index == index && index < l.from {
		return nil
	}
	tag := entry.Extensions[:min(sealedOverhead, len(entry.Extensions))]
	entry.Extensions = entry.Extensions[len(tag):]
	if _, err := l.binder.open(tag, l.place(entry)); err != nil || entry.Index != index {
		return fmt.Errorf("hsmnode: entry %d of the log is damaged, or was not written at this position", index)
	}
	return nil
}

// place encodes an entry with its position in the log.
func (l *boundLog) place(entry *raft.Log) []byte {
	place := make([]byte, 0, len(l.owner)+len(entry.Extensions)+len(entry.Data)+64)
	for _, number := range []uint64{
		entry.Index, entry.Term, uint64(entry.Type), uint64(entry.AppendedAt.Unix()), uint64(entry.AppendedAt.Nanosecond()),
		uint64(len(l.owner)), uint64(len(entry.Extensions)),
	} {
		place = binary.BigEndian.AppendUint64(place, number)
	}
	place = append(place, l.owner...)
	place = append(place, entry.Extensions...)
	return append(place, entry.Data...)
}

// bindLog records in the device file from which index on the entries have tags.
func (n *node) bindLog(log *boundLog) error {
	d := n.vault.get()
	log.owner, log.reads = d.IncarnationID+" "+d.RaftDir, &n.reads
	if d.BoundDir != d.RaftDir {
		last, err := log.LastIndex()
		if err != nil {
			return fmt.Errorf("hsmnode: reading the log: %w", err)
		}
		err = n.vault.update(func(d *device) error {
			d.BoundDir, d.BoundFrom = d.RaftDir, last+1
			return nil
		})
		if err != nil {
			return err
		}
	}
	log.from = n.vault.get().BoundFrom
	return nil
}
