package bucket

import (
	"context"
	"crypto/fips140"
	"crypto/md5"
	"encoding/base64"
	"fmt"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"
)

const (
	minPartSize  = 16 << 20
	maxParts     = 10_000 // S3's limit
	abortTimeout = 10 * time.Second
)

// Write creates or replaces an object, which becomes visible only when it is complete. It reads
// content several times instead of buffering it.
func (b *Bucket) Write(ctx context.Context, name string, content io.ReaderAt, size int64) error {
	write := b.writeWhole
	if size > minPartSize {
		write = b.writeMultipart
	}

	err := write(ctx, b.key(name), io.NewSectionReader(content, 0, size))
	return b.failure(ctx, "writing", name, err)
}

func (b *Bucket) writeWhole(ctx context.Context, key *string, content *io.SectionReader) error {
	sum, err := contentMD5(content, content.Size())
	if err != nil {
		return err
	}

	_, err = b.client.PutObject(ctx, &s3.PutObjectInput{
		Bucket:              &b.name,
		Key:                 key,
		ExpectedBucketOwner: b.owner(),
		Body:                content,
		ContentMD5:          &sum,
	})
	return err
}

func (b *Bucket) writeMultipart(ctx context.Context, key *string, content *io.SectionReader) error {
	upload, err := b.client.CreateMultipartUpload(ctx, &s3.CreateMultipartUploadInput{
		Bucket:              &b.name,
		Key:                 key,
		ExpectedBucketOwner: b.owner(),
	})
	if err != nil {
		return err
	}

	err = b.writeParts(ctx, key, upload.UploadId, content)
	if err != nil {
		b.abort(ctx, key, upload.UploadId)
	}
	return err
}

// writeParts uploads the parts in order, and completes the upload.
func (b *Bucket) writeParts(ctx context.Context, key, id *string, content *io.SectionReader) error {
	size := content.Size()
	partSize := max(minPartSize, size/maxParts+1)

	var parts []types.CompletedPart
	for offset := int64(0); offset < size; offset += partSize {
		part := io.NewSectionReader(content, offset, min(partSize, size-offset))
		sum, err := contentMD5(part, part.Size())
		if err != nil {
			return err
		}

		number := int32(len(parts) + 1)
		out, err := b.client.UploadPart(ctx, &s3.UploadPartInput{
			Bucket:              &b.name,
			Key:                 key,
			ExpectedBucketOwner: b.owner(),
			UploadId:            id,
			PartNumber:          &number,
			Body:                part,
			ContentMD5:          &sum,
		})
		if err != nil {
			return err
		}
		parts = append(parts, types.CompletedPart{PartNumber: &number, ETag: out.ETag})
	}

	_, err := b.client.CompleteMultipartUpload(ctx, &s3.CompleteMultipartUploadInput{
		Bucket:              &b.name,
		Key:                 key,
		ExpectedBucketOwner: b.owner(),
		UploadId:            id,
		MultipartUpload:     &types.CompletedMultipartUpload{Parts: parts},
	})
	return err
}

// abort deletes the parts of a failed upload, even if ctx is cancelled.
func (b *Bucket) abort(ctx context.Context, key, id *string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), abortTimeout)
	defer cancel()

	// If this fails too, the parts occupy space but never appear as an object.
	_, _ = b.client.AbortMultipartUpload(ctx, &s3.AbortMultipartUploadInput{
		Bucket:              &b.name,
		Key:                 key,
		ExpectedBucketOwner: b.owner(),
		UploadId:            id,
	})
}

// contentMD5 returns the Content-MD5 header. Object Lock requires a checksum, and all servers
// support this one. It only detects transmission errors, so it is exempt from FIPS-only mode.
func contentMD5(content io.ReaderAt, size int64) (sum string, err error) {
	fips140.WithoutEnforcement(func() {
		hash := md5.New()
		_, err = io.CopyN(hash, io.NewSectionReader(content, 0, size), size)
		sum = base64.StdEncoding.EncodeToString(hash.Sum(nil))
	})
	if err != nil {
		// Not wrapped, because a syscall.Errno would be classified as a network failure.
		return "", fmt.Errorf("reading the data to upload: %v", err)
	}
	return sum, nil
}
