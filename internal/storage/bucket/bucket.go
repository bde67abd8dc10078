// Package bucket stores backups and audit log files in Amazon S3 or a compatible server.
package bucket

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"keyward/internal/api/operation"
)

const scheme = "s3://"

// bucketName also accepts the legacy names that some servers still allow.
var bucketName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)

// Bucket accesses the objects under one prefix of a bucket. It is safe for concurrent use.
// The error for a missing object matches fs.ErrNotExist, but the error for a missing bucket does not.
type Bucket struct {
	name   string
	prefix string // empty, or ends with a slash
	config *config
	client *s3.Client
}

// Object describes a stored object.
type Object struct {
	Size      int64
	Modified  time.Time
	Archived  bool   // see ErrArchived
	VersionID string // empty if the bucket has never had versioning
	KMSKeyID  string // empty unless the server encrypts the object with SSE-KMS
}

// IsURL reports whether s is an S3 URL rather than a path.
func IsURL(s string) bool { return strings.HasPrefix(strings.ToLower(s), scheme) }

// Open returns the bucket at s3://BUCKET[/PREFIX] without contacting the server. All settings come
// from configFile, because the AWS variables and profiles of this process refer to keyward itself.
// Only proxy variables that the file does not set are read with getenv.
func Open(url, configFile string, getenv func(string) string) (*Bucket, error) {
	name, prefix, err := parseURL(url)
	if err != nil {
		return nil, err
	}

	c, err := readConfig(configFile, getenv)
	if err != nil {
		return nil, err
	}

	client := newClient(c.endpoint, attempts, isRetryable, aws.Config{
		Region:      c.region,
		Credentials: c,
		HTTPClient:  newHTTPClient(c.roots, c.proxy),
	})
	return &Bucket{name: name, prefix: prefix, config: c, client: client}, nil
}

// At returns another bucket or prefix on the same server, with the same credentials.
func (b *Bucket) At(url string) (*Bucket, error) {
	name, prefix, err := parseURL(url)
	if err != nil {
		return nil, err
	}
	return &Bucket{name: name, prefix: prefix, config: b.config, client: b.client}, nil
}

// parseURL omits the URL from its errors, because other tools accept credentials in it.
func parseURL(url string) (name, prefix string, err error) {
	invalid := errors.New("the S3 URL must have the form s3://BUCKET or s3://BUCKET/PREFIX")
	if !IsURL(url) || strings.Contains(url, "?") {
		return "", "", invalid
	}

	segments := strings.Split(strings.TrimRight(url[len(scheme):], "/"), "/")
	if !bucketName.MatchString(segments[0]) {
		return "", "", invalid
	}

	for _, segment := range segments[1:] {
		if segment == "" || segment == "." || segment == ".." { // servers disagree about these
			return "", "", invalid
		}
		prefix += segment + "/"
	}
	return segments[0], prefix, nil
}

// URL returns the URL of an object, or of the prefix if name is empty.
func (b *Bucket) URL(name string) string {
	return strings.TrimSuffix(scheme+b.name+"/"+b.prefix+name, "/")
}

// Endpoint returns the URL of the server.
func (b *Bucket) Endpoint() string { return b.config.endpoint.String() }

// AccessKeyID returns the ID of the access key that signs the requests.
func (b *Bucket) AccessKeyID() string { return b.config.accessKeyID }

// List returns the sorted names of the objects directly under the prefix.
func (b *Bucket) List(ctx context.Context) ([]string, error) {
	pages := s3.NewListObjectsV2Paginator(b.client, &s3.ListObjectsV2Input{
		Bucket:              &b.name,
		Prefix:              &b.prefix,
		Delimiter:           new("/"),
		ExpectedBucketOwner: b.owner(),
	}, func(o *s3.ListObjectsV2PaginatorOptions) { o.StopOnDuplicateToken = true })

	var names []string
	for pages.HasMorePages() {
		page, err := pages.NextPage(ctx)
		if err == nil && aws.ToBool(page.IsTruncated) && !pages.HasMorePages() {
			err = errIncompleteList
		}
		if err != nil {
			return nil, b.failure(ctx, "listing", "", err)
		}

		for _, object := range page.Contents {
			// Web consoles represent a directory by an object whose key is the prefix.
			if name := strings.TrimPrefix(aws.ToString(object.Key), b.prefix); name != "" {
				names = append(names, name)
			}
		}
	}

	slices.Sort(names)
	return slices.Compact(names), nil
}

// Stat describes an object without downloading it.
func (b *Bucket) Stat(ctx context.Context, name string) (Object, error) {
	head, err := b.client.HeadObject(ctx, &s3.HeadObjectInput{
		Bucket:              &b.name,
		Key:                 b.key(name),
		ExpectedBucketOwner: b.owner(),
	})

	// An error response to HEAD has no body, so a missing bucket would look like a missing object.
	// Some proxies also turn HEAD into GET, which invalidates the signature.
	if asResponse(err) != nil || err == nil && head.ContentLength == nil {
		return b.statWithGet(ctx, name)
	}
	if err != nil {
		return Object{}, b.failure(ctx, "checking", name, err)
	}

	archives := []types.StorageClass{types.StorageClassGlacier, types.StorageClassDeepArchive}
	restored := strings.Contains(aws.ToString(head.Restore), `ongoing-request="false"`)

	return Object{
		Size:      *head.ContentLength,
		Modified:  aws.ToTime(head.LastModified),
		Archived:  head.ArchiveStatus != "" || slices.Contains(archives, head.StorageClass) && !restored,
		VersionID: aws.ToString(head.VersionId),
		KMSKeyID:  aws.ToString(head.SSEKMSKeyId),
	}, nil
}

func (b *Bucket) statWithGet(ctx context.Context, name string) (Object, error) {
	out, err := b.get(ctx, &s3.GetObjectInput{Key: b.key(name)})
	if err != nil {
		return Object{}, b.failure(ctx, "checking", name, err)
	}
	_ = out.Body.Close() // only the headers are needed

	return Object{
		Size:      *out.ContentLength,
		Modified:  aws.ToTime(out.LastModified),
		VersionID: aws.ToString(out.VersionId),
		KMSKeyID:  aws.ToString(out.SSEKMSKeyId),
	}, nil
}

// Remove deletes an object. S3 also reports success if the object does not exist.
func (b *Bucket) Remove(ctx context.Context, name string) error {
	_, err := b.client.DeleteObject(ctx, &s3.DeleteObjectInput{
		Bucket:              &b.name,
		Key:                 b.key(name),
		ExpectedBucketOwner: b.owner(),
	})
	return b.failure(ctx, "removing", name, err)
}

func (b *Bucket) key(name string) *string { return new(b.prefix + name) }

func (b *Bucket) owner() *string { return operation.Optional(b.config.owner) }
