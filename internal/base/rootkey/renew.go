package rootkey

import (
	"errors"
	"fmt"
	"slices"
)

// ErrNotRenewable is returned by Renew for a seal whose key comes from the operator's own secret.
var ErrNotRenewable = errors.New("only a seal in a TPM, a PKCS #11 device or another KMS can be renewed")

// Renew replaces the sealer's seal with one that has a new random seal key. The old seal key, which
// the KMS or device has returned at every startup, then receives no secrets of later rotations.
// Neither do running processes that used the old seal, so they must restart before a rotation.
//
// Renew changes s only after the sealer has unlocked the resulting file.
func (s *Seals) Renew(sealer Sealer) (old, renewed Seal, err error) {
	_, opener, err := s.file.unlock(sealer, currentKey)
	if err != nil {
		return Seal{}, Seal{}, err
	}
	oldEntry := s.file.entryOf(opener)
	if oldEntry.Stored == nil {
		return Seal{}, Seal{}, ErrNotRenewable
	}

	newEntry, _, err := s.file.nextEntry(s.secrets, sealer, false)
	if err != nil {
		return Seal{}, Seal{}, err
	}

	next := *s.file
	next.Last = newEntry.ID
	next.Seals = slices.DeleteFunc(slices.Clone(next.Seals), func(e entry) bool { return e.ID == oldEntry.ID })
	next.Seals = append(next.Seals, newEntry)
	content, err := (&Seals{file: &next, secrets: s.secrets}).Content()
	if err != nil {
		return Seal{}, Seal{}, err
	}

	verified, err := OpenSeals(content, sealer)
	if err != nil {
		return Seal{}, Seal{}, fmt.Errorf("verifying the new seal failed, so the old seal was kept: %w", err)
	}
	if other := verified.ring.Opener(); other != newEntry.ID {
		return Seal{}, Seal{}, fmt.Errorf("seals %d and %d use the same key: run keyward admin seal remove %[2]d first",
			oldEntry.ID, other)
	}

	*s = *verified
	return Seal{ID: oldEntry.ID, Kind: oldEntry.Kind}, Seal{ID: newEntry.ID, Kind: newEntry.Kind}, nil
}
