// Package rollback compares a backup with other data of its installation, and decides which revoked
// access a restore would bring back. It performs no I/O.
package rollback

import (
	"cmp"
	"slices"

	"keyward/internal/storage/sqlstore"
)

// Difference is a resource that is not the same in the backup and in the original. One of them may be nil.
type Difference struct{ Restored, Original *sqlstore.Resource }

// Either returns the resource, from the backup if it is there.
func (d Difference) Either() *sqlstore.Resource { return cmp.Or(d.Restored, d.Original) }

// Parts returns the names of the parts that differ. Both resources must exist.
func (d Difference) Parts() (names []string) {
	for i, part := range d.Restored.Parts {
		if part != d.Original.Parts[i] {
			names = append(names, part.Name)
		}
	}
	return names
}

// Compare returns the resources that are not the same in both lists, sorted by kind and name.
func Compare(restored, original []sqlstore.Resource) (found []Difference) {
	pairs := make(map[[2]string]Difference)
	for i, r := range restored {
		pairs[[2]string{r.Kind, r.Name}] = Difference{Restored: &restored[i]}
	}
	for i, r := range original {
		name := [2]string{r.Kind, r.Name}
		pairs[name] = Difference{pairs[name].Restored, &original[i]}
	}

	for _, d := range pairs {
		if d.Restored == nil || d.Original == nil || d.Restored.State != d.Original.State || d.Parts() != nil {
			found = append(found, d)
		}
	}
	slices.SortFunc(found, func(a, b Difference) int {
		return cmp.Or(cmp.Compare(a.Either().Kind, b.Either().Kind), cmp.Compare(a.Either().Name, b.Either().Name))
	})
	return found
}
