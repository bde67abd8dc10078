package bucket

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/aws/smithy-go"

	"keyward/internal/base/terminal"
)

// ErrNoVersions means that the credentials may not list versions, or that the server cannot.
var ErrNoVersions = errors.New("cannot list object versions, which requires s3:ListBucketVersions " +
	"and a server that supports it")

// nullVersion is the ID of an object that was written without versioning.
const nullVersion = "null"

// Version is the content that an object has or had. Its times come from the server, and many
// servers round them down to seconds.
type Version struct {
	Name    string
	ID      string
	ETag    string
	Size    int64
	Written time.Time

	Current bool
	Ended   time.Time // when it ceased to be current
	Next    *Version  // the version that overwrote it, or nil if it is current or was deleted
}

// ExistedAt reports whether the version was current just before a time.
func (v Version) ExistedAt(at time.Time) bool {
	return v.Written.Before(at) && (v.Current || !v.Ended.Before(at))
}

// change is an entry in the server's list.
type change struct {
	Version
	deletion bool
	latest   bool
}

// Versions returns the versions directly under the prefix, sorted by name and then oldest first.
func (b *Bucket) Versions(ctx context.Context) ([]Version, error) {
	changes, err := b.listChanges(ctx, "")
	if _, malformed := errors.AsType[*smithy.DeserializationError](err); malformed {
		// XML cannot represent every name, but not every server supports the encoding.
		changes, err = b.listChanges(ctx, types.EncodingTypeUrl)
	}
	if err == nil && len(changes) == 0 {
		err = b.requireUnshadowed(ctx)
	}
	if err != nil {
		failed := b.failure(ctx, "listing the versions in", "", err)
		if isUnavailable(err) {
			failed = fmt.Errorf("%w: %w", ErrNoVersions, failed)
		}
		return nil, failed
	}

	var versions []Version
	for _, name := range slices.Sorted(maps.Keys(changes)) {
		versions = append(versions, replay(changes[name])...)
	}
	return versions, nil
}

// errOtherFormat is the case with Google Cloud Storage, which lists generations instead.
var errOtherFormat = errors.New("the server's list has no version IDs")

// isUnavailable reports whether an operation is forbidden or not implemented.
func isUnavailable(err error) bool {
	r := asResponse(err)
	if r == nil {
		return errors.Is(err, errOtherFormat)
	}

	return r.Status == http.StatusNotImplemented || r.Status == http.StatusMethodNotAllowed ||
		slices.Contains([]string{"AccessDenied", "InvalidArgument", "NotImplemented"}, r.Code)
}

// listChanges returns the changes of each object in the server's order, which is newest first.
func (b *Bucket) listChanges(ctx context.Context, encoding types.EncodingType) (map[string][]change, error) {
	changes := make(map[string][]change)
	add := func(key string, c change) {
		c.Name = strings.TrimPrefix(key, b.prefix)
		if c.Name != "" && !strings.Contains(c.Name, "/") {
			changes[c.Name] = append(changes[c.Name], c)
		}
	}

	in := &s3.ListObjectVersionsInput{
		Bucket:              &b.name,
		Prefix:              &b.prefix,
		Delimiter:           new("/"),
		EncodingType:        encoding,
		ExpectedBucketOwner: b.owner(),
	}
	for {
		page, err := b.client.ListObjectVersions(ctx, in)
		if err != nil {
			return nil, err
		}

		decode := func(key *string) string {
			if text, err := url.QueryUnescape(aws.ToString(key)); err == nil && page.EncodingType != "" {
				return text
			}
			return aws.ToString(key)
		}

		// The SDK separates the two kinds. Within one second, a deletion usually comes last.
		for _, marker := range page.DeleteMarkers {
			deleted := Version{Written: aws.ToTime(marker.LastModified)}
			add(decode(marker.Key), change{Version: deleted, deletion: true, latest: aws.ToBool(marker.IsLatest)})
		}
		for _, v := range page.Versions {
			if v.VersionId == nil {
				return nil, errOtherFormat
			}
			add(decode(v.Key), change{Version: versionOf(v), latest: aws.ToBool(v.IsLatest)})
		}

		if !aws.ToBool(page.IsTruncated) {
			return changes, nil
		}

		key := decode(page.NextKeyMarker)
		sameID := aws.ToString(page.NextVersionIdMarker) == aws.ToString(in.VersionIdMarker)
		if key == "" || key == aws.ToString(in.KeyMarker) && sameID {
			return nil, errIncompleteList
		}
		in.KeyMarker = &key
		in.VersionIdMarker = page.NextVersionIdMarker
	}
}

// requireUnshadowed confirms an empty list. MinIO lists nothing below the name of an object, even if
// that object has been deleted.
func (b *Bucket) requireUnshadowed(ctx context.Context) error {
	for dir := path.Dir(b.prefix); dir != "."; dir = path.Dir(dir) {
		page, err := b.client.ListObjectVersions(ctx, &s3.ListObjectVersionsInput{
			Bucket:              &b.name,
			Prefix:              &dir,
			Delimiter:           new("/"),
			ExpectedBucketOwner: b.owner(),
		})
		if isUnavailable(err) { // a policy may allow only the prefix itself
			return nil
		}
		if err != nil {
			return err
		}

		ids := make(map[string]string) // by key
		for _, marker := range page.DeleteMarkers {
			ids[aws.ToString(marker.Key)] = aws.ToString(marker.VersionId)
		}
		for _, v := range page.Versions {
			ids[aws.ToString(v.Key)] = aws.ToString(v.VersionId)
		}

		if id, found := ids[dir]; found {
			return errors.New("an object has the name of the directory, and may hide its contents; " +
				"as the bucket's administrator, run: " + DeleteVersionCommand(scheme+b.name+"/"+dir, id))
		}
	}
	return nil
}

// DeleteVersionCommand returns the AWS CLI command that destroys a version of the object at a URL.
func DeleteVersionCommand(object, id string) string {
	name, key, _ := strings.Cut(object[len(scheme):], "/")
	return terminal.Command("aws", "s3api", "delete-object",
		"--bucket", name, "--key="+key, "--version-id="+id) // an ID may begin with a hyphen
}

func versionOf(v types.ObjectVersion) Version {
	return Version{
		ID:      aws.ToString(v.VersionId),
		ETag:    aws.ToString(v.ETag),
		Size:    aws.ToInt64(v.Size),
		Written: aws.ToTime(v.LastModified),
	}
}

// replay turns the changes of one object, newest first, into its versions, oldest first.
func replay(changes []change) (versions []Version) {
	slices.SortStableFunc(changes, func(a, b change) int { return b.Written.Compare(a.Written) })

	// SeaweedFS marks a version from before versioning as the latest too, so only the first counts.
	if n := slices.IndexFunc(changes, func(c change) bool { return c.latest }); n > 0 {
		changes = slices.Concat(changes[n:n+1], changes[:n], changes[n+1:])
	}

	for n := range changes {
		c := &changes[n]
		if c.deletion {
			continue
		}

		c.Current = n == 0
		if !c.Current {
			next := &changes[n-1]
			c.Ended = next.Written
			if !next.deletion {
				c.Next = &next.Version
			}
		}
		versions = append(versions, c.Version)
	}

	slices.Reverse(versions)
	return versions
}

// Versioning says whether a bucket keeps deleted and overwritten objects.
type Versioning int

// The states of versioning. A suspended bucket keeps the versions that it already has.
const (
	VersioningOff Versioning = iota
	VersioningSuspended
	VersioningEnabled
)

// Versioning returns the bucket's setting. If that cannot be read, it returns the setting under
// which an object was written, provided that name is not empty.
func (b *Bucket) Versioning(ctx context.Context, name string) (Versioning, error) {
	out, err := b.client.GetBucketVersioning(ctx, &s3.GetBucketVersioningInput{
		Bucket:              &b.name,
		ExpectedBucketOwner: b.owner(),
	})

	switch {
	case isUnavailable(err) && name != "":
		return b.versioningOf(ctx, name)
	case err != nil:
		return 0, b.failure(ctx, "reading the versioning setting of", "", err)
	case out.Status == types.BucketVersioningStatusEnabled:
		return VersioningEnabled, nil
	case out.Status == types.BucketVersioningStatusSuspended:
		return VersioningSuspended, nil
	default:
		return VersioningOff, nil
	}
}

func (b *Bucket) versioningOf(ctx context.Context, name string) (Versioning, error) {
	object, err := b.Stat(ctx, name)

	switch object.VersionID {
	case "":
		return VersioningOff, err
	case nullVersion:
		return VersioningSuspended, nil
	default:
		return VersioningEnabled, nil
	}
}
