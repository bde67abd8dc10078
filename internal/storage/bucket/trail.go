package bucket

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/api/operation"
	"keyward/internal/services/cloudtrail"
)

const (
	trailAttempts = 5
	trailTimeout  = 10 * time.Minute // for all attempts, so that the next upload is not blocked
)

// ErrUnknownOwner means that the account of the credentials was required but not found.
var ErrUnknownOwner = errors.New("the bucket must belong to the caller's account, " +
	"but AWS STS did not return the account ID")

var awsHost = regexp.MustCompile(`(?i)\.(amazonaws\.com(\.cn)?|api\.aws)\.?$`)

// TrailClient uploads audit log files. It implements cloudtrail.Objects.
type TrailClient struct {
	client   *s3.Client
	endpoint Endpoint
	ownerOf  func(bucket string) (string, error) // empty for any owner
}

// NewTrailClient returns a client with the Region and credentials of config. The server denies its
// requests for buckets that do not belong to owner.
//
// On AWS, anyone can own the default bucket name, so without an owner that bucket must belong to
// the caller's account. A bucket that the operator chose may be in any account, and other servers
// identify owners differently.
func NewTrailClient(ctx context.Context, endpoint Endpoint, owner string, config aws.Config) *TrailClient {
	account := sync.OnceValues(func() (string, error) { return accountOf(ctx, config) })
	ownerOf := func(bucket string) (string, error) {
		if owner == "" && bucket == cloudtrail.DefaultBucket && awsHost.MatchString(endpoint.url.Hostname()) {
			return account()
		}
		return owner, nil
	}
	return &TrailClient{newClient(endpoint, trailAttempts, isTemporary, config), endpoint, ownerOf}
}

// accountOf asks AWS STS for the caller's account. It ignores config's endpoint, which is keyward's.
func accountOf(ctx context.Context, config aws.Config) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()

	caller, err := sts.New(sts.Options{
		Region:      config.Region,
		Credentials: config.Credentials,
		HTTPClient:  config.HTTPClient,
	}).GetCallerIdentity(ctx, nil)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnknownOwner, err)
	}

	if aws.ToString(caller.Account) == "" {
		return "", ErrUnknownOwner
	}
	return *caller.Account, nil
}

// Has reports whether an object exists.
func (c *TrailClient) Has(ctx context.Context, bucket, key string) (bool, error) {
	err := c.call(ctx, bucket, func(ctx context.Context, owner *string) error {
		_, err := c.client.HeadObject(ctx, &s3.HeadObjectInput{
			Bucket:              &bucket,
			Key:                 &key,
			ExpectedBucketOwner: owner,
		})
		return err
	})

	if r, ok := errors.AsType[*ResponseError](err); ok && r.Status == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

// Put stores an object.
func (c *TrailClient) Put(ctx context.Context, bucket, key string, body []byte, headers map[string]string) error {
	content := bytes.NewReader(body)
	sum, err := contentMD5(content, content.Size())
	if err != nil {
		return err
	}

	var options []func(*s3.Options)
	for name, value := range headers {
		options = append(options, s3.WithAPIOptions(smithyhttp.SetHeaderValue(name, value)))
	}

	return c.call(ctx, bucket, func(ctx context.Context, owner *string) error {
		_, err := c.client.PutObject(ctx, &s3.PutObjectInput{
			Bucket:              &bucket,
			Key:                 &key,
			ExpectedBucketOwner: owner,
			Body:                content,
			ContentMD5:          &sum,
		}, options...)
		return err
	})
}

// call passes the bucket's expected owner to send, and translates the SDK's error.
func (c *TrailClient) call(ctx context.Context, bucket string, send func(context.Context, *string) error) error {
	ctx, cancel := context.WithTimeout(ctx, trailTimeout)
	defer cancel()

	owner, err := c.ownerOf(bucket)
	if err != nil {
		return err
	}

	err = send(ctx, operation.Optional(owner))
	if err == nil {
		return nil
	}

	cause := networkCause(err)
	if r := asResponse(err); r != nil {
		r.Bucket = bucket
		r.Owner = owner
		cause = r
	}

	if mistake := c.endpoint.explain(bucket, "add --s3-addressing-style virtual", err); mistake != "" {
		cause = fmt.Errorf("%w (%s)", cause, mistake)
	}
	if last, ok := errors.AsType[*retry.MaxAttemptsError](err); ok {
		cause = fmt.Errorf("%w (attempt %d)", cause, last.Attempt)
	}
	if isTemporary(err) {
		return fmt.Errorf("%w: %w", ErrOutage, cause)
	}
	return cause
}
