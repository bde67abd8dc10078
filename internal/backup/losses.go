package backup

import (
	"context"
	"errors"
	"slices"
	"sort"
	"time"

	"keyward/internal/storage/bucket"
)

// versionsTimeout keeps a flood of versions from delaying a restore that does not need them.
const versionsTimeout = 2 * time.Minute

// minLifecycle is the shortest period of a lifecycle rule.
const minLifecycle = 24 * time.Hour

// Hidden describes the backups in a bucket that a restore does not consider.
type Hidden struct {
	// Checked is false for a directory, and if the versions could not be listed.
	Checked bool
	// Lost are the backups that were removed in a way that retention does not explain, newest first.
	// Older ones may have been deleted with them.
	Lost []LostFile
	// Later counts the files that were written after the time of Storage.AsOf.
	Later      int
	FirstLater time.Time
	// Unknown is why backups may be missing without being in Lost. It is never bucket.ErrNoVersions.
	Unknown error
}

// LostFile is a backup that survives only as an earlier version. The times are the bucket's.
type LostFile struct {
	Path        string
	Written     time.Time
	Removed     time.Time
	Overwritten bool // and not deleted
}

// FindHidden examines the versions at the destination of a file or a directory. It reads no backup,
// because a forged one can claim to descend from all others.
func (s *Storage) FindHidden(ctx context.Context, place string) (hidden Hidden) {
	if !bucket.IsURL(place) {
		return Hidden{}
	}
	ctx, cancel := context.WithTimeout(ctx, versionsTimeout)
	defer cancel()

	versions, err := s.versionsAround(ctx, place)
	if errors.Is(err, bucket.ErrNoVersions) {
		return Hidden{}
	}
	if err != nil {
		return Hidden{Unknown: err}
	}

	hidden.Checked = true
	hidden.Lost = findLost(versions)
	if s.asOf.IsZero() {
		return hidden
	}

	hidden.Unknown = s.doubtHistory(ctx, place, versions)

	// Earlier losses show that the chosen time may be too late.
	hidden.Lost = slices.DeleteFunc(hidden.Lost, func(f LostFile) bool { return !f.Removed.Before(s.asOf) })
	if n := slices.IndexFunc(versions, func(v storedVersion) bool { return !v.Written.Before(s.asOf) }); n >= 0 {
		hidden.Later = len(versions) - n
		hidden.FirstLater = versions[n].Written
	}
	return hidden
}

// doubtHistory returns an error unless the versions show the whole state at the time of AsOf.
func (s *Storage) doubtHistory(ctx context.Context, place string, versions []storedVersion) error {
	if !IsDirectory(place) {
		place = parent(place)
	}

	hasHistory := slices.ContainsFunc(versions, func(v storedVersion) bool { return !v.Current })
	switch setting, err := s.Versioning(ctx, place); {
	case err != nil && !hasHistory:
		return err
	case err == nil && setting != bucket.VersioningEnabled:
		return errors.New("the bucket does not have versioning enabled")
	}

	// Versions expire in the order in which they ended.
	endedEarlier := func(v storedVersion) bool { return !v.Current && v.Ended.Before(s.asOf) }
	if time.Since(s.asOf) >= minLifecycle && !slices.ContainsFunc(versions, endedEarlier) {
		return errors.New("the versions from that time may have expired, so check the backup's date")
	}
	return nil
}

// uploads has the backups at a destination, in the order in which they were written. A version
// that has overwritten a file of a series is not among them.
type uploads struct {
	all    []storedVersion
	byKind map[kind][]storedVersion
}

// kind identifies the files that retention compares with each other.
type kind struct {
	series     string // empty for names that an operator has chosen
	continuous bool
}

func (v storedVersion) kind() kind {
	series, _ := parseName(v.path)
	return kind{series, continuousID(v.path) != ""}
}

// findLost takes versions in the order in which they were written.
func findLost(versions []storedVersion) (lost []LostFile) {
	u := uploads{byKind: make(map[kind][]storedVersion)}
	seen := make(map[string]bool)
	current := make(map[string]string) // ETags by path

	for _, v := range versions {
		if v.Current {
			current[v.path] = v.ETag
		}

		if k := v.kind(); k.series == "" || !seen[v.path] {
			v = v.withRepetitions()
			u.all = append(u.all, v)
			u.byKind[k] = append(u.byKind[k], v)
			seen[v.path] = true
		}
	}

	for n, v := range slices.Backward(u.all) {
		putBack := v.ETag != "" && current[v.path] == v.ETag
		if !v.Current && !putBack && !u.isRoutine(n) {
			lost = append(lost, LostFile{Path: v.path, Written: v.Written, Removed: v.Ended, Overwritten: v.Next != nil})
		}
	}
	return lost
}

// isRepeatedBy reports whether a version is equivalent to the one that it has overwritten. A change of
// the storage class keeps the ETag. A retried upload with SSE-KMS keeps only the size, and the full
// backups of two nodes that begin in the same second have similar sizes.
func (v storedVersion) isRepeatedBy(next *bucket.Version) bool {
	var tolerance int64
	if !v.kind().continuous {
		tolerance = v.Size / 50
	}

	similar := max(next.Size-v.Size, v.Size-next.Size) <= tolerance
	return similar && (next.ETag == v.ETag || next.Written.Sub(v.Written) <= 2*time.Minute)
}

// withRepetitions extends a version's life by that of its equivalents.
func (v storedVersion) withRepetitions() storedVersion {
	for next := v.Next; next != nil && v.isRepeatedBy(next); next = v.Next {
		v.Current = next.Current
		v.Ended = next.Ended
		v.Next = next.Next
	}
	return v
}

// isRoutine reports whether the nth file has ended as outdated backups do.
func (u uploads) isRoutine(n int) bool {
	v := u.all[n]
	isNewest := n == len(u.all)-1

	switch {
	case v.kind().series == "": // --to FILE overwrites it each night
		return !isNewest
	case v.Next != nil: // a series never reuses a name
		return false
	case !isNewest && hasExpired(v, u.all[n+1]):
		return true
	default:
		return u.wasPruned(v) && !u.wasWiped(v)
	}
}

// hasExpired reports whether a lifecycle rule may have deleted a file. An
// attacker who adds a successor first is unlikely to wait.
func hasExpired(v, successor storedVersion) bool {
	return v.Ended.Sub(v.Written) >= minLifecycle && v.Ended.Sub(successor.Written) >= time.Hour
}

// wasPruned reports whether as many newer files as keyward always keeps had been written when a
// file was deleted. Names and upload times disagree if nodes overtake each other or a clock is wrong.
func (u uploads) wasPruned(v storedVersion) bool {
	k := v.kind()
	missing := 1
	if k.continuous {
		missing = keptContinuous
	}

	files := u.byKind[k]
	files = files[:sort.Search(len(files), func(n int) bool { return files[n].Written.After(v.Ended) })]

	for _, other := range slices.Backward(files) {
		if other.Name > v.Name || other.Written.After(v.Written) {
			missing--
		}
		if missing == 0 {
			return true
		}
	}
	return false
}

// wasWiped reports whether a full backup was deleted together with its predecessors, leaving only a
// new one. That is routine only with --keep 1, which earlier deletions would show.
func (u uploads) wasWiped(v storedVersion) bool {
	k := v.kind()
	if k.continuous {
		return false
	}

	files := u.byKind[k]
	leftOnlyOne := func(n int) bool {
		return !files[n].Current && (n+2 >= len(files) || files[n].Ended.Before(files[n+2].Written))
	}

	n := slices.IndexFunc(files, func(other storedVersion) bool { return other.path == v.path })
	if n < 2 || n+1 == len(files) || !leftOnlyOne(n) {
		return false
	}
	for earlier := range n {
		if leftOnlyOne(earlier) {
			return false
		}
	}
	return !files[n-2].Current && !files[n-2].Ended.Before(files[n+1].Written)
}
