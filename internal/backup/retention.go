package backup

import (
	"maps"
	"slices"
	"time"
)

// keptContinuous is the number of the newest continuous backups that are always kept.
const keptContinuous = 3

// verdict says what happens to a continuous backup.
type verdict int

const (
	keepFile          verdict = iota // it is recent, or can undo an accident
	removeIfRedundant                // see copies.isRedundant
	removeFile                       // it has expired
)

// decision is the verdict on one file.
type decision struct {
	path    string
	verdict verdict
}

// retention decides which continuous backups stay. A file with key material that no other retained
// file has stays as long as a full backup of its age would, and after that while mayHaveLastCopy.
type retention struct {
	newest  string    // the path of a complete and verified continuous backup
	lineage lineage   // of that backup
	full    []lineage // of the newest sound full backups, up to keep of them
	keep    int       // Request.Keep
	now     time.Time
}

// apply decides about the continuous backups of a series. The decisions are sorted by name, latest
// first. A file without a decision stays, but must not stand in for another.
//
// A file is redundant only because of files with later names. The jobs of all nodes agree on that
// order even if a clock is wrong, so they cannot remove two files in favour of each other.
//
// isSound is called for only a few files, because it may have to read them.
func (r retention) apply(paths []string, isSound func(path string) bool) (decisions []decision) {
	ordered := []string{r.newest}
	var later []string // by another node, or by a clock that was ahead

	for _, path := range slices.Backward(slices.Sorted(slices.Values(paths))) {
		switch {
		case !r.lineage.includes(continuousID(path)): // a copy of the installation may have written it
		case path < r.newest:
			ordered = append(ordered, path)
		case path > r.newest:
			later = append(later, path)
		}
	}

	for n, path := range later {
		if n >= keptContinuous && r.hasExpired(path) {
			decisions = append(decisions, decision{path, removeFile})
		}
	}

	var made []time.Time
	for _, path := range ordered {
		_, at := parseName(path)
		made = append(made, at)
	}
	undo := spreadOverTime(made, r.now, func(n int) bool { return isSound(ordered[n]) })

	for n, path := range ordered {
		v := removeIfRedundant
		if n < keptContinuous || slices.Contains(undo, n) {
			v = keepFile
		} else if r.hasExpired(path) {
			v = removeFile
		}
		decisions = append(decisions, decision{path, v})
	}
	return decisions
}

// hasExpired reports whether --keep would remove a full backup of the same age.
func (r retention) hasExpired(path string) bool {
	if r.keep == 0 || len(r.full) < r.keep {
		return false
	}

	id := continuousID(path)
	return !slices.ContainsFunc(r.full, func(full lineage) bool { return !full.includes(id) })
}

// copies has the path of a retained file for each piece of key material.
type copies map[materialID]string

// add notes the material of a retained file.
func (c copies) add(path string, material materialSet) {
	for id := range material {
		if c[id] == "" {
			c[id] = path
		}
	}
}

// lacking returns the material of which there is no copy.
func (c copies) lacking(material materialSet) materialSet {
	rest := make(materialSet)
	for id := range material {
		if c[id] == "" {
			rest[id] = true
		}
	}
	return rest
}

// isRedundant reports whether the retained files have all the material of a file.
func (c copies) isRedundant(material materialSet) bool {
	return len(c.lacking(material)) == 0
}

// holders returns the files that have the copies.
func (c copies) holders(material materialSet) []string {
	paths := make(map[string]bool)
	for id := range material {
		paths[c[id]] = true
	}
	return slices.Sorted(maps.Keys(paths))
}
