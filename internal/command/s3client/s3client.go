// Package s3client stores objects in S3 or a compatible server. Two requests are not worth the size of the SDK's client.
package s3client

import (
	"bytes"
	"context"
	"crypto/fips140"
	"crypto/md5"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"keyward/internal/base/delay"
	"keyward/internal/services/cloudtrail"
)

const (
	ownerHeader = "X-Amz-Expected-Bucket-Owner"
	attempts    = 5
	// callTimeout limits all attempts together. Servers that hang must not keep the next upload from its turn.
	callTimeout = 10 * time.Minute
)

// ErrUnknownOwner means that the account of the credentials was needed, and not found.
var ErrUnknownOwner = errors.New("the bucket must belong to the caller's account, but AWS STS did not return the account ID")

// ErrOutage means that all attempts of a request got no answer, or a temporary refusal.
var ErrOutage = errors.New("the S3 server is unavailable")

// Client implements cloudtrail.Objects.
type Client struct {
	endpoint string
	ownerOf  func(bucket string) (string, error) // empty for any
	config   aws.Config
	backoff  delay.Backoff
}

// awsHost matches the hosts of AWS's endpoints.
var awsHost = regexp.MustCompile(`(?i)\.(amazonaws\.com(\.cn)?|api\.aws)\.?$`)

// New returns a client with the Region and credentials of config. The server refuses its requests for buckets that owner does not own.
//
// At AWS, a stranger can own the name that keyward chose, so without an owner the default bucket must belong to the account of the
// credentials. A bucket that the operator chose may be in any account, and other servers name owners in their own ways.
func New(ctx context.Context, endpoint, owner string, config aws.Config) (*Client, error) {
	address, err := url.Parse(endpoint)
	if err != nil || address.Host == "" || address.Scheme != "http" && address.Scheme != "https" {
		return nil, errors.New("the S3 endpoint is not a URL like https://s3.example.com")
	}
	if config.HTTPClient == nil { // it is set only for AWS_CA_BUNDLE
		config.HTTPClient = awshttp.NewBuildableClient()
	}
	account := sync.OnceValues(func() (string, error) { return accountOf(ctx, config) })
	ownerOf := func(bucket string) (string, error) {
		if owner == "" && bucket == cloudtrail.DefaultBucket && awsHost.MatchString(address.Hostname()) {
			return account()
		}
		return owner, nil
	}
	return &Client{strings.TrimSuffix(endpoint, "/"), ownerOf, config, delay.Backoff{First: time.Second, Max: 8 * time.Second}}, nil
}

// accountOf asks AWS STS for the account of the credentials. The endpoint in config is keyward's, and is not used.
func accountOf(ctx context.Context, config aws.Config) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	caller, err := sts.New(sts.Options{Region: config.Region, Credentials: config.Credentials, HTTPClient: config.HTTPClient}).GetCallerIdentity(ctx, nil)
	if err != nil {
		return "", fmt.Errorf("%w: %w", ErrUnknownOwner, err)
	}
	if aws.ToString(caller.Account) == "" {
		return "", ErrUnknownOwner
	}
	return *caller.Account, nil
}

// Error is a server's refusal.
type Error struct {
	Code, Message string // from the body, which answers to HEAD lack
	Status        int    `xml:"-"`
	Bucket        string `xml:"-"`
	Owner         string `xml:"-"` // the expected one, if any
}

func (e *Error) Error() string {
	text := strings.TrimSpace(fmt.Sprintf("bucket %s: %d %s %s %s", e.Bucket, e.Status, http.StatusText(e.Status), e.Code, e.Message))
	if e.Status == http.StatusForbidden && e.Owner != "" {
		text += " (the credentials lack a permission, or the bucket does not belong to " + e.Owner + ")"
	}
	return text
}

// Has reports whether an object exists.
func (c *Client) Has(ctx context.Context, bucket, key string) (bool, error) {
	err := c.call(ctx, http.MethodHead, bucket, key, nil, nil)
	if refused, ok := errors.AsType[*Error](err); ok && refused.Status == http.StatusNotFound {
		return false, nil
	}
	return err == nil, err
}

// Put stores an object.
func (c *Client) Put(ctx context.Context, bucket, key string, body []byte, headers map[string]string) error {
	return c.call(ctx, http.MethodPut, bucket, key, body, headers)
}

// call sends a request, and repeats it after temporary failures.
func (c *Client) call(ctx context.Context, method, bucket, key string, body []byte, headers map[string]string) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	owner, err := c.ownerOf(bucket)
	if err != nil {
		return err
	}
	backoff := c.backoff
	for attempt := 1; ; attempt++ {
		request, err := c.request(ctx, method, bucket+"/"+key, owner, body, headers)
		if err != nil {
			return err
		}
		err = c.send(request, bucket)
		if err == nil || !isTemporary(err) {
			return err
		}
		if attempt == attempts || !backoff.Sleep(ctx) {
			return fmt.Errorf("%w: %w (attempt %d)", ErrOutage, err, attempt)
		}
	}
}

// isTemporary reports whether an error of send is a lost connection, or a refusal that AWS's SDKs retry.
func isTemporary(err error) bool {
	if _, untrusted := errors.AsType[*tls.CertificateVerificationError](err); untrusted {
		return false
	}
	refused, ok := errors.AsType[*Error](err)
	return !ok || refused.Code == "RequestTimeout" || slices.Contains([]int{429, 500, 502, 503, 504}, refused.Status)
}

// request returns a signed request.
func (c *Client) request(ctx context.Context, method, path, owner string, body []byte, headers map[string]string) (*http.Request, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.endpoint+"/"+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	for name, value := range headers {
		request.Header.Set(name, value)
	}
	if owner != "" {
		request.Header.Set(ownerHeader, owner)
	}
	if method == http.MethodPut {
		// Buckets with Object Lock need a checksum, and all servers know this one. The signed SHA-256 protects the body.
		fips140.WithoutEnforcement(func() {
			sum := md5.Sum(body)
			request.Header.Set("Content-MD5", base64.StdEncoding.EncodeToString(sum[:]))
		})
	}
	sum := sha256.Sum256(body)
	hash := hex.EncodeToString(sum[:])
	request.Header.Set("X-Amz-Content-Sha256", hash)
	credentials, err := c.config.Credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	return request, v4.NewSigner().SignHTTP(ctx, credentials, request, hash, "s3", c.config.Region, time.Now(), func(o *v4.SignerOptions) {
		o.DisableURIPathEscaping = true // S3 signs paths as they are
	})
}

func (c *Client) send(request *http.Request, bucket string) (err error) {
	response, err := c.config.HTTPClient.Do(request)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	if response.StatusCode/100 == 2 {
		return nil
	}
	refused := &Error{Status: response.StatusCode, Bucket: bucket, Owner: request.Header.Get(ownerHeader)}
	text, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err == nil {
		_ = xml.Unmarshal(text, refused) // the status remains
	}
	return errors.Join(refused, err)
}
