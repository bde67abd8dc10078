package hsmnode

import (
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

// maxSnapshot is the maximum size of a snapshot in bytes. It leaves space beyond 16,666 keys with the longest labels,
// ids and extras.
const maxSnapshot = 64 << 20

// state is the replicated machine as Raft's state machine, with the ciphers prepared from it. Raft calls Apply,
// StoreConfiguration and Restore from one goroutine.
type state struct {
	keys    *keyring
	applied *signal // fires after every change
	// opened, if set, is called without the lock for every session that the cluster opened.
	opened  func(*hsmstate.OpenSession)
	auditor *auditor     // nil if nothing is recorded
	logged  atomic.Int64 // bytes of the entries applied since the newest snapshot
	// deleted is the index of the newest entry that may have deleted a key. After a restore it is that of the snapshot.
	deleted atomic.Uint64
	// digest caches the machine's digest. It is set with the read lock of mu, and cleared with the write lock.
	digest atomic.Pointer[string]
	mtls   atomic.Pointer[hsmproto.MTLSReply] // that of the machine, for requests that take no lock

	mu      sync.RWMutex // guards the fields below
	machine *hsmstate.Machine
	index   uint64   // index of the newest applied entry
	voters  []string // incarnations in the newest committed configuration
	ciphers *cipherCache
	refusal error // why the newest snapshot could not be restored; nil if it could
}

func newState(keys *keyring) *state {
	return &state{keys: keys, applied: new(signal), machine: hsmstate.New(), ciphers: newCipherCache()}
}

// Apply executes a sealed command. If an entry cannot be opened, this HSM's state would differ from the others', so the
// process ends.
func (s *state) Apply(entry *raft.Log) any {
	command, err := openCommand(s.keys, entry)
	if err != nil {
		panic(err)
	}
	s.logged.Add(int64(len(entry.Data)))
	if expired(entry) {
		s.noteRefusal(entry.Index, command)
		s.skip(entry.Index)
		return hsmstate.Result{Refusal: errExpired}
	}
	result := s.apply(entry.Index, command)
	s.applied.fire()
	if open, ok := command.(*hsmstate.OpenSession); ok && result.Refusal == nil && s.opened != nil {
		s.opened(open)
	}
	return result
}

// openCommand opens and decodes an entry of the log.
func openCommand(keys *keyring, entry *raft.Log) (hsmstate.Command, error) {
	plain, err := keys.log.open(entry.Data, entry.Extensions)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: entry %d of the log: %w", entry.Index, err)
	}
	command, err := hsmstate.DecodeCommand(plain)
	if err != nil {
		return nil, fmt.Errorf("hsmnode: entry %d of the log: %w", entry.Index, err)
	}
	return command, nil
}

// skip records an entry that changes nothing.
func (s *state) skip(index uint64) {
	s.mu.Lock()
	s.index = index
	s.mu.Unlock()
	s.applied.fire()
}

func (s *state) apply(index uint64, command hsmstate.Command) hsmstate.Result {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index = index
	before := s.auditor.sessionsHere(s.machine, command)
	if s.machine.ChangesBackup(command) {
		s.digest.Store(nil)
	}
	result := s.machine.Apply(command)
	s.mtls.Store(s.machine.MTLS())
	s.auditor.applied(index, s.machine, command, result, before)
	s.ciphers.drop(result.Gone)
	if len(result.Gone) > 0 {
		s.deleted.Store(index)
	} else if result.Refusal != nil {
		s.noteRefusal(index, command)
	}
	return result
}

// noteRefusal counts a key that was refused as deleted, because its material is in the log.
func (s *state) noteRefusal(index uint64, command hsmstate.Command) {
	switch command.(type) {
	case *hsmstate.GenerateKey, *hsmstate.AddKeys, *hsmstate.InsertKey:
		s.deleted.Store(index)
	}
}

// StoreConfiguration implements raft.ConfigurationStore. Raft calls it in order with the commands. So an HSM that is
// among the voters has applied every earlier entry.
func (s *state) StoreConfiguration(index uint64, configuration raft.Configuration) {
	s.mu.Lock()
	s.index = index
	s.voters = votersOf(configuration)
	s.auditor.configured(index, s.voters, s.machine)
	s.mu.Unlock()
	s.applied.fire()
}

func votersOf(c raft.Configuration) []string {
	voters := []string{}
	for _, server := range c.Servers {
		if server.Suffrage == raft.Voter {
			voters = append(voters, string(server.ID))
		}
	}
	slices.Sort(voters)
	return voters
}

type snapshotData struct {
	Index   uint64   `cbor:"1,keyasint"`
	Voters  []string `cbor:"2,keyasint"`
	Machine []byte   `cbor:"3,keyasint"`
}

// Snapshot copies the state at once, because encoding takes only milliseconds. Before that it syncs the audit log,
// because the covered entries will not be replayed again.
func (s *state) Snapshot() (raft.FSMSnapshot, error) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	if err := s.auditor.flush(s.index); err != nil {
		return nil, err
	}
	machine, err := s.machine.Snapshot()
	if err != nil {
		return nil, err
	}
	plain, err := hsmproto.Marshal(snapshotData{s.index, s.voters, machine})
	if err != nil {
		return nil, fmt.Errorf("hsmnode: encoding a snapshot: %w", err)
	}
	s.logged.Store(0)
	return sealedSnapshot(s.keys.snapshot.seal(plain, nil)), nil
}

type sealedSnapshot []byte

// Persist implements raft.FSMSnapshot.
func (s sealedSnapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := sink.Write(s); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (s sealedSnapshot) Release() {}

// Restore replaces the state by a snapshot.
func (s *state) Restore(source io.ReadCloser) error {
	err := s.restore(source)
	s.mu.Lock()
	s.refusal = err
	s.mu.Unlock()
	if err == nil {
		s.applied.fire()
	}
	return err
}

func (s *state) restore(source io.ReadCloser) error {
	sealed, err := io.ReadAll(io.LimitReader(source, maxSnapshot+1))
	if err := errors.Join(err, source.Close()); err != nil {
		return err
	}
	if len(sealed) > maxSnapshot {
		return errors.New("hsmnode: snapshot too large")
	}
	plain, err := s.keys.snapshot.open(sealed, nil)
	if err != nil {
		return err
	}
	var i snapshotData
	if err := hsmproto.Unmarshal(plain, &i); err != nil {
		return fmt.Errorf("hsmnode: decoding a snapshot: %w", err)
	}
	machine, err := hsmstate.Restore(i.Machine)
	if err != nil {
		return err
	}
	s.mu.Lock()
	s.machine, s.index, s.voters, s.ciphers = machine, i.Index, i.Voters, newCipherCache()
	s.digest.Store(nil)
	s.mtls.Store(machine.MTLS())
	s.deleted.Store(i.Index)
	s.auditor.restored(i.Index, i.Voters, machine)
	s.mu.Unlock()
	return nil
}

// restoreError returns why the newest snapshot could not be restored. Raft does not return the reason.
func (s *state) restoreError() error {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.refusal
}

// read calls f with the machine. f must not keep references to it.
func (s *state) read(f func(*hsmstate.Machine)) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	f(s.machine)
}

// identity returns the certificates from InitializeCluster, or empty strings before it.
func (s *state) identity() (q hsmproto.InitializeRequest) {
	s.read(func(m *hsmstate.Machine) { q.ClusterCertificate, q.TrustAnchor = m.ClusterCertificate() })
	return q
}

// epoch returns the epoch of the newest membership that a leader has applied.
func (s *state) epoch() (epoch uint64) {
	s.read(func(m *hsmstate.Machine) { epoch = m.Epoch() })
	return epoch
}

func (s *state) version() (version uint64) {
	s.read(func(m *hsmstate.Machine) { version = m.Version() })
	return version
}

// progress returns the newest applied index and the committed voters.
func (s *state) progress() (uint64, []string) {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.index, s.voters
}
