package hsmstate

import (
	"slices"

	"keyward/internal/hsm/hsmproto"
)

// markedRelease is the only value of state.Release other than zero.
const markedRelease = 5

// markContents sets Extended and Release from the contents of a Backup. They named the oldest
// release that could read it, and are now only part of its Digest, which manifests have stored.
func (s *state) markContents() {
	hasFactor := func(u *user) bool { return len(u.QuorumKey) > 0 || len(u.MFAKey) > 0 }
	needsRelease := func(k *key) bool { return k.Type == hsmproto.TypeMLDSA || k.Quorum != nil }
	isExtended := func(k *key) bool { return k.Type == hsmproto.TypeEd25519 || len(k.Extras) > 0 }

	if s.MTLS != nil || s.Quorum != (quorum{}) ||
		slices.ContainsFunc(s.Users, hasFactor) || slices.ContainsFunc(s.Keys, needsRelease) {
		s.Extended, s.Release = true, markedRelease
	} else {
		s.Extended, s.Release = slices.ContainsFunc(s.Keys, isExtended), 0
	}
}
