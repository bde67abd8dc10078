package keys

import (
	"cmp"
	"strings"
	"time"
)

// Condition counts the keys.
type Condition struct {
	Keys            int
	PendingDeletion int
}

// NextEndings says, by account, when the next key will be deleted and when the next imported key
// material expires. Accounts without such a key have no entry.
type NextEndings struct {
	Deletions, Expiries map[string]time.Time
}

// Ending is a key whose deletion or expiry is scheduled.
type Ending struct {
	KeyID string
	// At is when the key is deleted or its imported material expires. It is zero for primary keys that are deleted after their replicas.
	At time.Time
}

// Compare orders keys by the time at which they end, and then by ID. Keys without a time are last.
func (e Ending) Compare(f Ending) int {
	switch {
	case e.At.IsZero() == f.At.IsZero():
		return cmp.Or(e.At.Compare(f.At), strings.Compare(e.KeyID, f.KeyID))
	case e.At.IsZero():
		return 1
	default:
		return -1
	}
}

// Lifetime is the period from the import of key material to its expiry.
type Lifetime struct{ From, To time.Time }

// Lifetimes returns the lifetime of each of the key's materials that expires. If an import date
// is unknown, the key's creation date stands in for it.
func (k *Key) Lifetimes() []Lifetime {
	var all []Lifetime
	for _, m := range append([]MaterialRecord{k.Material}, k.Others...) {
		if !m.ValidTo.IsZero() {
			all = append(all, Lifetime{From: cmp.Or(m.Imported, k.Created), To: m.ValidTo})
		}
	}
	return all
}
