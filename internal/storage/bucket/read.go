package bucket

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"keyward/internal/api/operation"
)

// Read streams an object, and resumes the download if the connection breaks. Closing the reader
// stops the download. Network failures never match io.EOF or io.ErrUnexpectedEOF.
func (b *Bucket) Read(ctx context.Context, name string) (io.ReadCloser, error) {
	return b.ReadVersion(ctx, name, "")
}

// ReadVersion is Read for a Version.ID, or for the current version if id is empty.
func (b *Bucket) ReadVersion(ctx context.Context, name, id string) (io.ReadCloser, error) {
	version := operation.Optional(id)
	out, err := b.get(ctx, &s3.GetObjectInput{Key: b.key(name), VersionId: version})
	if err != nil {
		return nil, b.failure(ctx, "reading", name, err)
	}

	return &download{
		ctx:     ctx,
		bucket:  b,
		name:    name,
		version: version,
		etag:    aws.ToString(out.ETag),
		size:    *out.ContentLength,
		body:    out.Body,
	}, nil
}

// get requires a Content-Length, without which a truncated response could look complete.
func (b *Bucket) get(ctx context.Context, in *s3.GetObjectInput) (*s3.GetObjectOutput, error) {
	in.Bucket = &b.name
	in.ExpectedBucketOwner = b.owner()

	out, err := b.client.GetObject(ctx, in)
	if err == nil && out.ContentLength == nil {
		return nil, errors.Join(errors.New("the response has no Content-Length"), out.Body.Close())
	}
	return out, err
}

type download struct {
	ctx     context.Context
	bucket  *Bucket
	name    string
	version *string
	etag    string
	size    int64

	body     io.ReadCloser
	offset   int64
	failures int   // broken connections since the last byte arrived
	err      error // returned by all further reads
}

func (d *download) Read(p []byte) (n int, err error) {
	for n == 0 && len(p) > 0 && d.err == nil {
		n, err = d.body.Read(p)
		if n > 0 {
			d.offset += int64(n)
			d.failures = 0
		}

		if d.offset == d.size {
			d.err = io.EOF
		} else if err != nil {
			d.err = d.bucket.failure(d.ctx, "reading", d.name, d.resume(err))
		}
	}
	return n, d.err
}

// resume requests the rest of the object, or returns cause if the download cannot continue.
func (d *download) resume(cause error) error {
	d.failures++
	if d.failures == attempts || d.etag == "" || !isRetryable(cause) {
		return cause
	}

	out, err := d.bucket.get(d.ctx, &s3.GetObjectInput{
		Key:       d.bucket.key(d.name),
		VersionId: d.version,
		Range:     new(fmt.Sprintf("bytes=%d-", d.offset)),
		IfMatch:   &d.etag,
	})
	if err != nil {
		return err
	}
	_ = d.body.Close() // the connection is already broken
	d.body = out.Body

	if aws.ToString(out.ETag) != d.etag || *out.ContentLength != d.size-d.offset {
		return errors.New("the connection broke, and the server did not resume the download correctly")
	}
	return nil
}

func (d *download) Close() error { return d.body.Close() }
