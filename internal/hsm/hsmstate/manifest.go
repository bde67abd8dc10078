package hsmstate

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// Digest returns hsmproto.Manifest.Digest.
func (m *Machine) Digest() (string, error) {
	s := m.lasting()
	s.Reference = 0 // session keys use up references, too
	hash := sha256.New()
	if err := encoder.NewEncoder(hash).Encode(s); err != nil {
		return "", err
	}
	return hex.EncodeToString(hash.Sum(nil)), nil
}

// Manifest returns the manifest of a Backup. Its Progress is zero.
func (m *Machine) Manifest() (*hsmproto.Manifest, error) {
	digest, err := m.Digest()
	if err != nil {
		return nil, err
	}
	manifest := &hsmproto.Manifest{Digest: digest}
	s := m.lasting()
	settings, err := s.settings()
	if err != nil {
		return nil, err
	}
	for _, u := range s.Users {
		record, err := encoder.Marshal(u)
		if err != nil {
			return nil, err
		}
		manifest.Users = append(manifest.Users, fingerprint(append(record, settings...)))
	}
	for _, k := range s.Keys {
		record, err := encoder.Marshal(k)
		if err != nil {
			return nil, err
		}
		listed := hsmproto.ManifestKey{
			Hash: k.hash(), Owner: k.Owner, Class: k.class(), ID: bytes.Clone(k.ID), Label: k.Label,
			Record: fingerprint(record), Shared: len(k.SharedWith) > 0,
		}
		if k.class() == hsmproto.ClassPrivate || k.class() == hsmproto.ClassPublic && k.Attributes.Has(Local) {
			listed.Pair = fingerprint(k.Public)
		}
		manifest.Keys = append(manifest.Keys, listed)
	}
	return manifest, nil
}

// settings encodes the cluster's settings that differ from the defaults. They are part of each user's fingerprint, so that a backup never covers
// one with other settings: the backup from before a quorum is the only way back if the quorum is lost.
func (s *state) settings() ([]byte, error) {
	if s.Quorum == (quorum{}) && s.MTLS == nil {
		return nil, nil
	}
	return encoder.Marshal([]any{s.Quorum, s.MTLS})
}

// HasDefaultSettings reports whether a manifest is of a cluster without quorums and mTLS. The record of app_user never changes, so its
// fingerprint depends only on the settings. Manifests without users are older than both features.
func HasDefaultSettings(m *hsmproto.Manifest) bool {
	fresh, _ := New().Manifest() // its users are admin and app_user
	return len(m.Users) == 0 || slices.ContainsFunc(m.Users, func(f hsmproto.Fingerprint) bool { return bytes.Equal(f, fresh.Users[1]) })
}

func fingerprint(data []byte) hsmproto.Fingerprint {
	sum := sha256.Sum256(data)
	return sum[:hsmproto.FingerprintSize]
}

// hash returns hsmproto.ManifestKey.Hash.
func (k *key) hash() string {
	material := k.Wrapped
	if k.isPublic() {
		material = k.Public
	}
	sum := sha256.Sum256(material)
	return hex.EncodeToString(sum[:])
}

// ChangesBackup reports whether a command may change the users, settings or token keys. All other commands leave the Digest as it is.
func (m *Machine) ChangesBackup(c Command) bool {
	switch c := c.(type) {
	case *LoginFailed, *OpenSession, *CloseSession, *CloseSessionsOf, *ForgetHsm, *FollowHsms, *FollowMembership, *GenerateToken, *DeleteTokens,
		*UseKeys:
		return false
	case *AddKeys:
		return !c.Temporary
	case *ChangeKey:
		return m.temporary[c.Reference] == nil || c.Set["token"]
	case *ShareKey:
		return m.temporary[c.Reference] == nil
	case *DeleteKey:
		return m.temporary[c.Reference] == nil
	default:
		return true
	}
}
