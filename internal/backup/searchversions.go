package backup

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"keyward/internal/base/terminal"
	"keyward/internal/operator"
	"keyward/internal/storage/bucket"
)

// maxSearchedVersions limits the downloads of a search. A month can leave tens of thousands.
const maxSearchedVersions = 200

const untilExpired = "the bucket's lifecycle rule or its administrator deletes "

// earlierVersions returns the deleted and overwritten backups in directories of buckets, and places
// for those that cannot be searched.
func (s Search) earlierVersions(
	ctx context.Context, dirs []string,
) (found []storedVersion, unsearched []operator.KeyPlace) {
	for _, dir := range dirs {
		versions, err := s.Storage.noncurrentVersions(ctx, dir)
		if err != nil {
			unsearched = append(unsearched, operator.KeyPlace{
				Kind:    operator.PlaceBackupFile,
				Name:    "earlier object versions in " + dir,
				Finding: operator.NotSearched,
				Detail:  err.Error(),
			})
		}
		found = append(found, versions...)
	}

	// The oldest are the most likely to have a deleted key.
	slices.SortStableFunc(found, func(a, b storedVersion) int { return a.Written.Compare(b.Written) })
	if len(found) <= maxSearchedVersions {
		return found, unsearched
	}

	rest := found[maxSearchedVersions:]
	return found[:maxSearchedVersions], append(unsearched, operator.KeyPlace{
		Kind:    operator.PlaceBackupFile,
		Name:    fmt.Sprintf("%d earlier object versions", len(rest)),
		Finding: operator.NotSearched,
		Detail: fmt.Sprintf("only the oldest %d were searched. The others were written since %s, "+
			"and contain the key if it existed then", maxSearchedVersions, terminal.Minute(rest[0].Written)),
		Until: untilExpired + "them",
	})
}

// noncurrentVersions needs no permission to list versions if the bucket has never had any.
func (s *Storage) noncurrentVersions(ctx context.Context, dir string) ([]storedVersion, error) {
	versions, err := s.versions(ctx, dir)
	if err == nil {
		return slices.DeleteFunc(slices.Clone(versions), func(v storedVersion) bool {
			return v.Current || !IsFileName(v.Name)
		}), nil
	}

	if errors.Is(err, bucket.ErrNoVersions) {
		for _, dir := range directoriesAround(dir) { // an empty directory reveals nothing
			if setting, unknown := s.Versioning(ctx, dir); unknown == nil {
				if setting == bucket.VersioningOff {
					return nil, nil
				}
				break
			}
		}
	}
	return nil, err
}

// isDeleted reports whether a listed object has only earlier versions. See isGone.
func (s *Storage) isDeleted(path string) (deleted bool) {
	for _, v := range s.listedVersions[parent(path)] {
		if v.path == path {
			deleted = !v.Current
		}
	}
	return deleted
}

// describe adapts the result of a search to a version that is no longer current.
func (v storedVersion) describe(p operator.KeyPlace) operator.KeyPlace {
	p.ID += "?versionId=" + v.ID
	p.Name = "earlier version " + v.ID + " of " + p.Name

	if p.Finding == operator.Has {
		p.Until = untilExpired + "it. It may contain the last copies of other keys"
		p.Command = bucket.DeleteVersionCommand(v.path, v.ID)
	}
	return p
}
