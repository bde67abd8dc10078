package rootkey

import (
	"errors"
	"fmt"
	"slices"
)

// Errors of Remove.
var (
	// ErrOnlySeal is returned for the last seal.
	ErrOnlySeal = errors.New("it is the only seal")
	// ErrOpener is returned for the seal that OpenSeals used: only a seal that works may replace it.
	ErrOpener = errors.New("this command is using it to unlock the root key")
	// ErrNoSuchSeal is returned for an unknown ID.
	ErrNoSuchSeal = errors.New("there is no such seal")
)

// Remove removes a seal. The last seal always stays, because nothing else opens the root key.
// Earlier contents of the file still open with the removed seal.
func (s *Seals) Remove(id int) (removed Seal, err error) {
	all := s.List()
	at := slices.IndexFunc(all, func(s Seal) bool { return s.ID == id })
	switch {
	case at < 0:
		return removed, fmt.Errorf("%w as %d: the root key's seals are %s", ErrNoSuchSeal, id, s.names())
	case len(all) == 1:
		return removed, fmt.Errorf("seal %v cannot be removed: %w", all[at], ErrOnlySeal)
	case all[at].Opener:
		return removed, fmt.Errorf("seal %v cannot be removed: %w", all[at], ErrOpener)
	}
	s.Publish()
	s.file.Seals = slices.Delete(s.file.Seals, at, at+1)
	s.content = nil
	return all[at], nil
}
