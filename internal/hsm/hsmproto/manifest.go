package hsmproto

import (
	"context"
	"errors"
	"slices"
)

// Manifest lists what a copy of a cluster holds: a running HSM, a stopped HSM's directory, or a backup. It contains no secret. Only HSMs
// compute manifests. The JSON names are the stored form.
type Manifest struct {
	// Digest is a hash of all that a backup keeps: users with their passwords, and token keys with their attributes. Copies with the same
	// digest can replace each other. Logins, lock-outs and session keys do not change it.
	Digest string `cbor:"1,keyasint" json:"digest"`
	// Progress is the position in the cluster's log. It is zero in the manifest of an opened backup. Its Audit is always zero.
	Progress Progress `cbor:"2,keyasint" json:"progress,omitzero"`
	// Keys are the token keys and certificates, oldest first.
	Keys []ManifestKey `cbor:"3,keyasint" json:"keys,omitempty"`
	// Users has a Fingerprint of each user with its role and password. It is empty if an HSM of 0.4.0 has made the manifest.
	Users []Fingerprint `cbor:"4,keyasint,omitempty" json:"users,omitempty"`
}

// Fingerprint is the beginning of a SHA-256 hash, which keeps manifests small.
type Fingerprint []byte

// FingerprintSize is the length of a Fingerprint in bytes.
const FingerprintSize = 16

// ManifestKey is a key in a Manifest.
type ManifestKey struct {
	// Hash identifies the key in all copies of a cluster and of its clones. It is the SHA-256 in hex of the wrapped material, or of the public
	// key or certificate. The other members can change, and references repeat in clusters that continue the same backup.
	Hash  string `cbor:"1,keyasint" json:"hash"`
	Owner string `cbor:"2,keyasint" json:"owner"`
	Class string `cbor:"3,keyasint" json:"class"`
	ID    []byte `cbor:"4,keyasint" json:"id,omitempty"`
	Label string `cbor:"5,keyasint" json:"label,omitempty"`

	// The members below are missing if an HSM of 0.4.0 has made the manifest.

	// Record covers the material, all attributes, and the users with whom the key is shared.
	Record Fingerprint `cbor:"6,keyasint,omitempty" json:"record,omitempty"`
	// Pair is equal in both halves of a key pair. Imported public keys lack it, because the cluster may never have had the private key.
	Pair   Fingerprint `cbor:"7,keyasint,omitempty" json:"pair,omitempty"`
	Shared bool        `cbor:"8,keyasint,omitempty" json:"shared,omitempty"`
}

// Covers reports whether m has all users and keys of other, with the same passwords and attributes. It is false if that is unknown.
func (m *Manifest) Covers(other *Manifest) bool {
	has := make(map[string]bool)
	for _, f := range m.fingerprints() {
		has[string(f)] = true
	}
	return len(other.Users) > 0 && !slices.ContainsFunc(other.fingerprints(), func(f Fingerprint) bool { return !has[string(f)] })
}

func (m *Manifest) fingerprints() []Fingerprint {
	all := slices.Clone(m.Users)
	for _, k := range m.Keys {
		all = append(all, k.Record)
	}
	return all
}

// KeysNotIn returns the keys of m that none of the others has.
func (m *Manifest) KeysNotIn(others ...*Manifest) (missing []ManifestKey) {
	held := make(map[string]bool)
	for _, other := range others {
		for _, k := range other.Keys {
			held[k.Hash] = true
		}
	}
	for _, k := range m.Keys {
		if !held[k.Hash] {
			missing = append(missing, k)
		}
	}
	return missing
}

// ManifestPage is the maximum number of keys in a ManifestReply. With the longest labels and ids, they fit into a frame.
const ManifestPage = 1000

// ManifestRequest reads a page of a manifest. Without Digest and Backup, the HSM makes a manifest of its current state. It keeps that
// manifest for the connection, and that of the connection's newest backup. A request for any other fails with CodeConflict.
type ManifestRequest struct {
	Digest string `cbor:"1,keyasint,omitempty"` // of the first page
	Backup []byte `cbor:"2,keyasint,omitempty"` // SHA-256 of a backup
	Offset int    `cbor:"3,keyasint,omitempty"` // number of keys to skip
}

// ManifestReply holds a manifest with one page of its keys, and the number of all keys.
type ManifestReply struct {
	Page  Manifest `cbor:"1,keyasint"`
	Total int      `cbor:"2,keyasint"`
}

// Digest returns the manifest of a running HSM without its keys. It is cheap enough for polling: the HSM computes a digest once after each
// change. c is a connection to ManagementPort.
//
// An HSM that has not replayed its log replies with CodeUnavailable.
func (c *Conn) Digest(ctx context.Context) (*Manifest, error) {
	m := new(Manifest)
	if err := c.Call(ctx, OpDigest, Empty{}, m); err != nil {
		return nil, err
	}
	return m, nil
}

// Manifest returns the manifest of a running HSM, consistent as of one moment. It fails like Digest.
func (c *Conn) Manifest(ctx context.Context) (*Manifest, error) {
	for {
		m, err := c.readManifest(ctx, ManifestRequest{})
		if !IsCode(err, CodeConflict) { // a concurrent call has replaced the manifest
			return m, err
		}
	}
}

// BackupManifest returns the manifest of the newest backup that was read over this connection. sum is the backup's SHA-256.
func (c *Conn) BackupManifest(ctx context.Context, sum []byte) (*Manifest, error) {
	if len(sum) == 0 {
		return nil, errors.New("hsmproto: the backup's SHA-256 is missing")
	}
	return c.readManifest(ctx, ManifestRequest{Backup: sum})
}

func (c *Conn) readManifest(ctx context.Context, q ManifestRequest) (*Manifest, error) {
	var keys []ManifestKey
	for {
		var reply ManifestReply
		if err := c.Call(ctx, OpManifest, q, &reply); err != nil {
			return nil, err
		}
		if keys = append(keys, reply.Page.Keys...); len(keys) >= reply.Total {
			reply.Page.Keys = keys
			return &reply.Page, nil
		}
		if len(reply.Page.Keys) == 0 {
			return nil, errors.New("hsmproto: a page of the manifest is empty")
		}
		q.Digest, q.Offset = reply.Page.Digest, len(keys)
	}
}
