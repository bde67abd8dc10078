package cloudtrail

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/base/arn"
)

// Objects stores objects in buckets, as S3 does.
type Objects interface {
	Has(ctx context.Context, bucket, key string) (bool, error)
	// Put stores an object. Headers that begin with x-amz-meta- are its metadata.
	Put(ctx context.Context, bucket, key string, body []byte, headers map[string]string) error
}

// ErrNoFiles is returned by Upload for a wrong directory, and before the first delivery.
var ErrNoFiles = errors.New("the directory does not contain any audit log files")

// Upload copies a trail's directory to the bucket that its digests name, and returns the number of new objects. A digest follows its log
// files and the digests before it, so everything that a digest depends on is there before it. Log files wait until a digest lists them.
func Upload(ctx context.Context, dir string, to Objects) (files int, err error) {
	v := verifier{Source: Source{Dir: dir}, paths: map[string]bool{}, digests: map[arn.Scope][]*chained{}}
	if err := v.walk(); err != nil {
		return 0, err
	}
	if !slices.ContainsFunc(slices.Collect(maps.Keys(v.paths)), isTrailFile) {
		return 0, ErrNoFiles
	}
	for _, scope := range v.scopes() {
		missing, err := v.missingDigests(ctx, v.digests[scope], to)
		if err != nil {
			return files, err
		}
		for _, c := range missing {
			n, err := v.upload(ctx, c, to)
			files += n
			if err != nil {
				return files, err
			}
		}
	}
	return files, nil
}

func isTrailFile(path string) bool {
	_, _, _, ok := readPath(path)
	return ok
}

// missingDigests returns the digests after the newest one that was uploaded, oldest first.
func (v *verifier) missingDigests(ctx context.Context, chain []*chained, to Objects) (missing []*chained, err error) {
	for _, c := range slices.Backward(chain) {
		if !v.paths[sidecar(c.path)] {
			continue // it is being written
		}
		v.read(c)
		if c.file == nil {
			reason := v.report.Findings[len(v.report.Findings)-1]
			return nil, fmt.Errorf("%s: %s", v.file(reason.Path), reason.What)
		}
		there, err := to.Has(ctx, c.file.Bucket, c.path)
		if err != nil {
			return nil, err
		}
		if there {
			break
		}
		missing = append(missing, c)
	}
	slices.Reverse(missing)
	return missing, nil
}

// upload copies a digest after its log files. It refuses changed files, because no later upload would replace them.
func (v *verifier) upload(ctx context.Context, c *chained, to Objects) (files int, err error) {
	put := func(path, hash string, headers map[string]string) error {
		body, err := v.bytes(path, maxLog)
		if err != nil {
			return err
		}

		if found, err := hashText(bytes.NewReader(body), maxLog, nil); err != nil {
			return fmt.Errorf("%s: changed: %w", v.file(path), err)
		} else if found != hash {
			return fmt.Errorf("%s: changed: the SHA-256 of its text is not %s", v.file(path), hash)
		}

		err = to.Put(ctx, c.file.Bucket, path, body, headers)
		if err == nil {
			files++
		}
		return err
	}
	for _, l := range c.file.LogFiles {
		if !isTrailFile(l.Object) { // from a forged row, which Verify reports
			continue
		}
		err := put(l.Object, l.HashValue, nil)
		removed := errors.Is(err, fs.ErrNotExist) && !v.paths[aws.ToString(c.file.PreviousObject)] // RemoveEarly can end among the oldest digest's files
		if err != nil && !removed {
			return files, err
		}
	}
	return files, put(c.path, c.hash, c.meta.headers())
}
