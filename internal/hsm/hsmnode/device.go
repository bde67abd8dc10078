package hsmnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"keyward/internal/base/durable"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
)

const (
	deviceFile = "device.sealed"
	saltFile   = "device.salt"
	saltSize   = 32
)

// device is the HSM's own persistent state, apart from the state that the cluster shares.
type device struct {
	HsmID         string `cbor:"1,keyasint"`
	ClusterID     string `cbor:"2,keyasint"`
	IncarnationID string `cbor:"3,keyasint"`
	Serial        string `cbor:"4,keyasint"`
	HardwareKey   []byte `cbor:"5,keyasint"` // PKCS #8
	Provider      []byte `cbor:"6,keyasint"` // DER certificates of the hardware key
	Manufacturer  []byte `cbor:"7,keyasint"`
	// Secrets are the cluster's secrets. They are nil until the HSM joins a cluster.
	Secrets *clusterSecrets `cbor:"8,keyasint"`
	// Attestation exists only in the first HSM of a cluster.
	Attestation *attestation `cbor:"9,keyasint"`
	// Group is the number of the replication group. A takeover creates a new group, numbered by the epoch of its
	// membership. RaftDir is the group's directory.
	Group   uint64 `cbor:"10,keyasint"`
	RaftDir string `cbor:"11,keyasint"`
	// Start is what must be done before Raft can run.
	Start   startMode         `cbor:"12,keyasint"`
	Epoch   uint64            `cbor:"13,keyasint"`
	Members []hsmproto.Member `cbor:"14,keyasint"`
	// Identity holds the machine's certificates, for clients that connect before the log is replayed.
	Identity hsmproto.InitializeRequest `cbor:"15,keyasint"`
	// Absent lists HSMs that belong to the cluster but are not members (hsmproto.SetMembersRequest).
	Absent []string `cbor:"16,keyasint,omitempty"`
	// BoundFrom is the index in BoundDir's log from which on entries must be bound to their positions (boundLog).
	BoundDir  string `cbor:"17,keyasint,omitempty"`
	BoundFrom uint64 `cbor:"18,keyasint,omitempty"`
	// MinGroup is the oldest replication group that may acknowledge writes (hsmproto.SetMembersRequest).
	MinGroup uint64 `cbor:"20,keyasint,omitempty"`
}

// startMode is stored, so that a step continues after a crash.
type startMode uint8

const (
	startNormal    startMode = iota
	startBootstrap           // create a group with only this HSM, unless it exists
	startRecover             // make this HSM the only voter of its group
	startFresh               // the state may be empty, because the leader will send it
)

// clusterSecrets are shared by the HSMs of a cluster and are sent only from HSM to HSM.
type clusterSecrets struct {
	MaskingKey   []byte `cbor:"1,keyasint"`
	PartitionKey []byte `cbor:"2,keyasint"` // PKCS #8
}

// attestation holds the PEM certificates with which users verify the HSM before they initialize a cluster.
type attestation struct {
	CSR         string `cbor:"1,keyasint"`
	Certificate string `cbor:"2,keyasint"` // for the partition key, from the hardware key
}

func (d *device) member(incarnation string) (hsmproto.Member, bool) {
	i := slices.IndexFunc(d.Members, func(m hsmproto.Member) bool { return m.IncarnationID == incarnation })
	if i < 0 {
		return hsmproto.Member{}, false
	}
	return d.Members[i], true
}

// vault stores the device in a sealed file. Readers must not change the device that get returns.
type vault struct {
	dir    string
	sealer sealer
	audit  sealer // of the audit log

	mu      sync.RWMutex
	current *device
}

var errNoDevice = errors.New("hsmnode: there is no HSM in this folder")

// openVault opens the device file in dir. Without a device file it returns errNoDevice and an empty vault.
func openVault(dir string, platform secret.Bytes) (*vault, error) {
	if platform.Len() != masterSize {
		return nil, fmt.Errorf("hsmnode: the platform secret has %d bytes, not %d", platform.Len(), masterSize)
	}
	if err := durable.Mkdir(dir); err != nil {
		return nil, err
	}
	salt, err := loadSalt(dir)
	if err != nil {
		return nil, err
	}
	v := &vault{dir: dir}
	if v.sealer, err = newSealer(platform, salt, purposeDevice); err != nil {
		return nil, err
	}
	if v.audit, err = newSealer(platform, salt, purposeAudit); err != nil {
		return nil, err
	}
	sealed, err := os.ReadFile(filepath.Join(dir, deviceFile))
	if errors.Is(err, os.ErrNotExist) {
		return v, errNoDevice
	}
	if err != nil {
		return nil, err
	}
	return v, v.load(sealed)
}

// loadSalt loads the salt, or creates it on first use. If the salt of an existing device is lost, the new one leads to
// errUnseal.
func loadSalt(dir string) ([]byte, error) {
	path := filepath.Join(dir, saltFile)
	salt, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		salt = random(saltSize)
		return salt, durable.WriteFile(path, salt)
	}
	return salt, err
}

func (v *vault) load(sealed []byte) error {
	plain, err := v.sealer.open(sealed, nil)
	if err != nil {
		return err
	}
	defer clear(plain)
	d := new(device)
	if err := hsmproto.Unmarshal(plain, d); err != nil {
		return fmt.Errorf("hsmnode: decoding the device file: %w", err)
	}
	v.current = d
	return nil
}

// get returns the current device.
func (v *vault) get() *device {
	v.mu.RLock()
	defer v.mu.RUnlock()
	return v.current
}

// update applies change to a copy of the device and stores it durably. After an error nothing has changed.
func (v *vault) update(change func(*device) error) error {
	v.mu.Lock()
	defer v.mu.Unlock()
	next := new(device)
	if v.current != nil {
		*next = *v.current
	}
	if err := change(next); err != nil {
		return err
	}
	plain, err := hsmproto.Marshal(next)
	if err != nil {
		return fmt.Errorf("hsmnode: encoding the device file: %w", err)
	}
	defer clear(plain)
	if err := durable.WriteFile(filepath.Join(v.dir, deviceFile), v.sealer.seal(plain, nil)); err != nil {
		return err
	}
	v.current = next
	return nil
}

// raftDir returns the directory of the current replication group.
func (v *vault) raftDir() string { return filepath.Join(v.dir, v.get().RaftDir) }

func raftDirOf(group uint64) string { return fmt.Sprintf("raft-%d", group) }

// removeOldGroups removes the directories of earlier replication groups.
func (v *vault) removeOldGroups() error {
	found, err := filepath.Glob(filepath.Join(v.dir, "raft-*"))
	if err != nil {
		return err
	}
	for _, path := range found {
		if path != v.raftDir() {
			err = errors.Join(err, os.RemoveAll(path))
		}
	}
	return errors.Join(err, durable.SyncDir(v.dir))
}
