package rootkey

import (
	"crypto/hmac"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"slices"
	"strings"

	"keyward/internal/base/secret"
)

// Seals are all seals of a root key. Each of them opens it.
type Seals struct {
	file    *file
	secrets []root // of the file
	ring    *Ring
	content []byte // nil after a change
}

// Seal describes a seal of a root key.
type Seal struct {
	ID     int
	Kind   string // Sealer.Kind
	Opener bool   // OpenSeals used it
}

// String returns the seal for messages, for example "1 (key file)".
func (s Seal) String() string {
	return fmt.Sprintf("%d (%s)", s.ID, kindName(s.Kind))
}

// IsPassphrase reports whether a passphrase opens the seal.
func (s Seal) IsPassphrase() bool { return kindName(s.Kind) == "passphrase" }

// IsRecoveryPassphrase reports whether the seal is a passphrase other than the one in use.
func (s Seal) IsRecoveryPassphrase() bool { return s.IsPassphrase() && !s.Opener }

// IsKeyFile reports whether a key file opens the seal.
func (s Seal) IsKeyFile() bool { return s.Kind == keyFile("").Kind() }

// kindName returns a sealer's kind without its parameters.
func kindName(kind string) string {
	name, _, _ := strings.Cut(kind, " (")
	return name
}

// errChanged is returned by OpenSeals if the list was written without the root key.
var errChanged = fmt.Errorf("%w: the list of seals is corrupted, or was changed by another program", ErrDamaged)

// OpenSeals opens the content of a root key file. It returns ErrWrongSeal if the sealer does not open it.
func OpenSeals(data []byte, by Sealer) (*Seals, error) {
	if p, ok := by.(prompting); ok {
		return p.open(data)
	}
	if err := checkFIPSMode(); err != nil {
		return nil, err
	}
	if u, ok := by.(unavailable); ok {
		return nil, u.err
	}
	if both, ok := by.(besides); ok {
		s, err := OpenSeals(data, both.other)
		if err != nil {
			s, err = OpenSeals(data, both.Sealer)
		}
		if err != nil {
			return nil, fmt.Errorf("%w; the %s that was also given does not open it either", err, kindName(both.other.Kind()))
		}
		return s, nil
	}
	f, err := parse(data)
	if err != nil {
		return nil, err
	}
	first, opener, err := f.unlock(by, currentKey)
	if errors.Is(err, ErrWrongSeal) {
		first, opener, err = f.unlock(by, formerKeys)
	}
	s := &Seals{file: f, content: data}
	switch {
	case errors.Is(err, ErrWrongSeal):
		return nil, fmt.Errorf("%w: a %s was given, and the root key's seals are %s", err, kindName(by.Kind()), s.names())
	case errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("%w: %w; the root key's seals are %s", ErrWrongSeal, err, s.names())
	case err != nil:
		return nil, fmt.Errorf("opening the root key: %w; its seals are %s", err, s.names())
	}
	s.secrets, err = f.receive(first, opener)
	if err != nil {
		return nil, err
	}
	s.ring = newRing(s.secrets, f.proofRule, opener)
	return s, nil
}

// besides is a sealer beside another one, which is tried first.
type besides struct {
	Sealer
	other Sealer
}

// Beside returns a sealer that seals like s. It also opens what other opens, because a variable or a service's unit may still name the seal
// that was replaced, or that does not work at the moment.
func Beside(s, other Sealer) Sealer { return besides{s, other} }

// For implements Versatile for the sealer that seals.
func (b besides) For(kind string) Sealer { return sealerFor(b.Sealer, kind) }

// sealerFor returns the sealer that may open a seal of this kind, or nil.
func sealerFor(s Sealer, kind string) Sealer {
	if kind == s.Kind() {
		return s
	}
	if v, ok := s.(Versatile); ok {
		return v.For(kind)
	}
	return nil
}

// currentKey and formerKeys return a sealer's keys in the form that unlock needs.
func currentKey(s Sealer, e *entry) iter.Seq2[secret.Bytes, error] {
	return func(yield func(secret.Bytes, error) bool) { yield(s.ExistingKey(e.Salt, e.Stored)) }
}

func formerKeys(s Sealer, e *entry) iter.Seq2[secret.Bytes, error] { return s.FormerKeys(e.Salt) }

// unlock opens the first seal that one of the sealer's keys opens, beginning with those of its own kind. It returns the results of entry.open.
func (f *file) unlock(by Sealer, keys func(Sealer, *entry) iter.Seq2[secret.Bytes, error]) (root, *recipient, error) {
	var own, others []entry
	for _, e := range f.Seals {
		if e.Kind == by.Kind() {
			own = append(own, e)
		} else {
			others = append(others, e)
		}
	}
	for _, e := range append(own, others...) {
		sealer := sealerFor(by, e.Kind)
		if sealer == nil {
			continue
		}
		for key, err := range keys(sealer, &e) {
			if errors.Is(err, ErrWrongSeal) { // another device of this kind made the seal
				continue
			}
			if err != nil {
				return root{}, nil, err
			}
			if first, pair, err := e.open(key); !errors.Is(err, ErrWrongSeal) {
				return first, pair, err
			}
		}
	}
	return root{}, nil, ErrWrongSeal
}

// mac authenticates the whole list. Otherwise, an attacker with write access could swap in a seal of another installation.
func (f *file) mac(secrets []root) []byte {
	list := *f
	list.MAC = nil
	if f.Version == manySeals { // as earlier releases compute it
		list.Seals = slices.Clone(f.Seals)
		for i := range list.Seals {
			list.Seals[i].Public, list.Seals[i].Proof = nil, nil
		}
	}
	text, err := json.Marshal(list)
	if err != nil {
		panic(err) // the fields are numbers, text and bytes
	}
	return secrets[len(secrets)-1].mac("list of seals", text)
}

func (f *file) isAuthentic(secrets []root) bool {
	return f.Version == oneSeal || hmac.Equal(f.MAC, f.mac(secrets))
}

// Key returns the root key.
func (s *Seals) Key() *Ring { return s.ring }

// Replace returns the content of a root key file that only the sealer and the seals with the IDs in keep open. A missing key file is created.
func (s *Seals) Replace(sealer Sealer, keep ...int) ([]byte, error) {
	kept := slices.DeleteFunc(slices.Clone(s.file.Seals), func(e entry) bool { return !slices.Contains(keep, e.ID) })
	_, content, err := newFile(s.secrets, s.file.proofRule, sealer, true, kept...)
	return content, err
}

// List returns all seals, the oldest first.
func (s *Seals) List() (all []Seal) {
	for _, e := range s.file.Seals {
		all = append(all, Seal{e.ID, e.Kind, s.ring != nil && e.ID == s.ring.Opener()})
	}
	return all
}

// Fingerprint identifies a seal in all copies of the root key, or returns "" for an unknown ID. IDs cannot do that: a restore, or an older file
// that is put back, uses them again.
func (s *Seals) Fingerprint(id int) string {
	for _, e := range s.file.Seals {
		if e.ID == id {
			return hex.EncodeToString(s.secrets[0].mac("fingerprint of a seal", e.header())[:8])
		}
	}
	return ""
}

// Last returns the highest ID that a seal has had.
func (s *Seals) Last() int { return s.file.Last }

func (s *Seals) names() string {
	var names []string
	for _, seal := range s.List() {
		names = append(names, seal.String())
	}
	return strings.Join(names, ", ")
}

// Add makes the sealer open the root key, too. isNew is false if it does already. A missing key file is created.
func (s *Seals) Add(sealer Sealer) (added Seal, isNew bool, err error) {
	_, pair, err := s.file.unlock(sealer, currentKey)
	if err == nil {
		s.publish(pair)
		return Seal{ID: pair.seal, Kind: s.file.entryOf(pair).Kind}, false, nil
	}
	if !errors.Is(err, ErrWrongSeal) && !errors.Is(err, fs.ErrNotExist) {
		return Seal{}, false, err
	}
	e, _, err := s.file.nextEntry(s.secrets, sealer, true)
	if err != nil {
		return Seal{}, false, err
	}
	s.Publish()
	s.file.Last = e.ID
	s.file.Seals = append(s.file.Seals, e)
	s.content = nil
	return Seal{ID: e.ID, Kind: e.Kind}, true, nil
}

// Content returns the content of the root key file with all changes, in the oldest version that can hold it.
func (s *Seals) Content() ([]byte, error) {
	if s.content != nil {
		return s.content, nil
	}
	if len(s.secrets) > 1 {
		if err := s.file.keepEarlier(s.secrets); err != nil {
			return nil, err
		}
	}
	switch only := s.file.Seals[0]; {
	case s.file.isSet():
		s.file.Version = proving
	case len(s.secrets) > 1:
		s.file.Version = rotated
	case s.file.Last == 1 && only.Stored == nil:
		only.ID = 0
		return encode(&file{Version: oneSeal, entry: only})
	default:
		s.file.Version = manySeals
	}
	s.file.MAC = s.file.mac(s.secrets)
	content, err := encode(s.file)
	if err == nil && len(content) > maxFileSize {
		err = fmt.Errorf("%d seals are too many: remove some", len(s.file.Seals))
	}
	return content, err
}
