package cloudhsm

import (
	"slices"

	"keyward/internal/base/fault"
)

// unlessAllFound drops the integrity error of a list if the request specifies IDs and all of them
// are intact. Other requests must fail, because clients such as Terraform take a resource that is
// not listed for deleted.
func unlessAllFound[T any](err error, intact []T, ids []string, idOf func(T) string) error {
	if err == nil || len(ids) == 0 {
		return err
	}

	for _, id := range ids {
		if !slices.ContainsFunc(intact, func(record T) bool { return idOf(record) == id }) {
			return err
		}
	}
	return fault.UnlessNoProof(err)
}

// placeCorrupted reports whether a member only appears to be lost, because the record of its host
// is corrupted. No HSM may be fenced or replaced on such evidence.
func (s situation) placeCorrupted() bool {
	return slices.ContainsFunc(s.cluster.Hsms, func(h Hsm) bool {
		return h.Member && s.health[h.ID].PlaceCorrupted
	})
}
