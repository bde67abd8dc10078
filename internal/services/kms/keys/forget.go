package keys

import (
	"strconv"
	"strings"
	"time"

	"keyward/internal/base/arn"
)

// Kinds of records that Tx.Replaces names. A reference consists of the account, the Region and the rest of the record's name.
const (
	KeyKind    = "key"    // ID
	AliasKind  = "alias"  // name
	LabelsKind = "labels" // ID of the key
	GrantsKind = "grants" // ID and creation time of the key, grantee
)

// log names the records in a transaction that changes them.
func (t Touched) log(tx Tx) error {
	for _, a := range t.Aliases {
		if err := tx.Replaces(AliasKind, join(a.Scope, a.Name)); err != nil {
			return err
		}
	}
	for _, k := range t.Labels {
		if err := tx.Replaces(LabelsKind, join(k.Scope, k.ID)); err != nil {
			return err
		}
	}
	for _, g := range t.Grants {
		ref := join(g.key.Scope, g.key.ID, strconv.FormatInt(g.born.UnixMilli(), 10), g.grantee)
		if err := tx.Replaces(GrantsKind, ref); err != nil {
			return err
		}
	}
	for _, k := range t.keys {
		if err := tx.Replaces(KeyKind, join(k.Scope, k.ID)); err != nil {
			return err
		}
	}
	return nil
}

// join returns a reference. Only its last part may contain a slash.
func join(scope arn.Scope, rest ...string) string {
	return strings.Join(append([]string{scope.Account, scope.Region}, rest...), "/")
}

// split returns the scope and n further parts of a reference.
func split(ref string, n int) (scope arn.Scope, rest []string, ok bool) {
	parts := strings.SplitN(ref, "/", n+2)
	if len(parts) < n+2 {
		return arn.Scope{}, nil, false
	}
	return arn.Scope{Account: parts[0], Region: parts[1]}, parts[2:], true
}

// ARNOf returns the ARN of the key or alias that a record belongs to. It returns false for other kinds.
func ARNOf(kind, ref string) (name string, ok bool) {
	scope, rest, ok := split(ref, 1)
	switch {
	case ok && kind == AliasKind:
		return scope.Alias(rest[0]), true
	case ok && (kind == KeyKind || kind == LabelsKind || kind == GrantsKind):
		id, _, _ := strings.Cut(rest[0], "/")
		return scope.Key(id), true
	}
	return "", false
}

// Forget removes a record from the caches. If it is a key that was cached, Forget returns it. It returns false if it cannot read
// the reference, or does not know the kind.
func (s *Records) Forget(kind, ref string) (k *Key, ok bool) {
	if kind == GrantsKind {
		return nil, s.forgetGrants(ref)
	}
	scope, rest, ok := split(ref, 1)
	if !ok {
		return nil, false
	}
	switch kind {
	case KeyKind:
		ref := KeyRef{scope, rest[0]}
		if found, cached := s.keys.peek(ref); cached {
			k = found.Key
		}
		s.keys.Forget(ref)
		s.owners.Forget(ref.inAnyAccount())
		s.preloader.noteKey(ref)
	case AliasKind:
		ref := AliasRef{scope, rest[0]}
		target, cached := s.aliases.peek(ref)
		s.aliases.Forget(ref)
		if cached { // the change also names the labels of the new target, but these may have been loaded already
			s.preloader.noteKey(KeyRef{scope, target})
		}
	case LabelsKind:
		s.labels.Forget(KeyRef{scope, rest[0]})
		s.preloader.noteKey(KeyRef{scope, rest[0]})
	default:
		return nil, false
	}
	return k, true
}

func (s *Records) forgetGrants(ref string) bool {
	scope, rest, ok := split(ref, 3)
	if !ok {
		return false
	}
	born, err := strconv.ParseInt(rest[1], 10, 64)
	changed := GrantRef{KeyRef{scope, rest[0]}, time.UnixMilli(born).UTC(), rest[2]}
	s.grants.Forget(changed)
	s.holders.Forget(changed.ofKey())
	s.addGrantee(changed)
	s.preloader.noteGrants(changed)
	return err == nil
}

// ForgetAll empties the caches.
func (s *Records) ForgetAll() {
	s.keys.ForgetAll()
	s.aliases.ForgetAll()
	s.labels.ForgetAll()
	s.owners.ForgetAll()
	s.grantees.ForgetAll()
	s.holders.ForgetAll()
	s.grants.ForgetAll()
	s.preloader.startOver()
}

// Reload makes the preloader begin again, and keeps the records meanwhile. Without a preloader, it empties the caches.
func (s *Records) Reload() {
	if s.preloader == nil {
		s.ForgetAll()
	}
	s.preloader.startOver()
}

// ParseKeyRef reads a reference of KeyKind.
func ParseKeyRef(ref string) (KeyRef, bool) {
	scope, rest, ok := split(ref, 1)
	if !ok {
		return KeyRef{}, false
	}
	return KeyRef{scope, rest[0]}, true
}
