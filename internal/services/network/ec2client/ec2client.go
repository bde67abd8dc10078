// Package ec2client calls the EC2 API. The AWS SDK has a client too, but its generated code is larger than the rest of keyward.
package ec2client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"

	"keyward/internal/base/delay"
)

// version is the version of the EC2 API.
const version = "2016-11-15"

// maxReply is the maximum size of a response, in bytes.
const maxReply = 64 << 20

// Client calls the EC2 API of one Region. It is safe for concurrent use.
type Client struct {
	config aws.Config
	http   aws.HTTPClient
}

// New returns a client with the endpoint, Region, credentials and HTTP client of c. Without an endpoint, it calls AWS.
func New(c aws.Config) *Client {
	client := c.HTTPClient
	if client == nil {
		client = awshttp.NewBuildableClient()
	}
	return &Client{c, client}
}

// Parameters are the parameters of a request in EC2's flat form, such as "Filter.1.Value.1".
type Parameters map[string]string

// Call performs an action, such as "DescribeSubnets". It decodes the response's XML into out, which is nil for actions without a
// result. The lists in out get the items of all pages. Refusals are smithy.APIErrors, as in SDK clients.
func (c *Client) Call(ctx context.Context, action string, in Parameters, out any) error {
	for token := ""; ; {
		text, err := c.sendWithRetries(ctx, action, in, token)
		if err != nil {
			return fmt.Errorf("%s: %w", action, err)
		}
		if out == nil {
			return nil
		}
		var page struct {
			NextToken string `xml:"nextToken"`
		}
		if err := cmp.Or(xml.Unmarshal(text, out), xml.Unmarshal(text, &page)); err != nil { // Unmarshal appends to slices
			return fmt.Errorf("%s: reading the response: %w", action, err)
		}
		if token = page.NextToken; token == "" {
			return nil
		}
	}
}

// sendWithRetries repeats a throttled request, which EC2 has not executed.
func (c *Client) sendWithRetries(ctx context.Context, action string, in Parameters, token string) ([]byte, error) {
	const maxAttempts = 5 // their pauses add up to about three seconds
	pause := delay.Backoff{First: 200 * time.Millisecond, Max: 2 * time.Second, JitterPercent: 25}
	for attempt := 1; ; attempt++ {
		text, status, err := c.send(ctx, action, in, token)
		if err == nil && status != http.StatusOK {
			err = refusal(status, text)
		}
		throttled := retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(err).Bool()
		if !throttled || attempt == maxAttempts || !pause.Sleep(ctx) {
			return text, err
		}
	}
}

func (c *Client) send(ctx context.Context, action string, in Parameters, token string) (text []byte, status int, err error) {
	form := url.Values{"Action": {action}, "Version": {version}}
	for name, value := range in {
		form.Set(name, value)
	}
	if token != "" {
		form.Set("NextToken", token)
	}
	body := form.Encode()
	endpoint, err := c.endpoint(ctx)
	if err != nil {
		return nil, 0, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, strings.NewReader(body))
	if err != nil {
		return nil, 0, err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded; charset=utf-8")
	request.Header.Set("User-Agent", "keyward")
	if err := c.sign(ctx, request, body); err != nil {
		return nil, 0, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	text, err = io.ReadAll(io.LimitReader(response.Body, maxReply+1))
	if err == nil && len(text) > maxReply {
		err = fmt.Errorf("the response is longer than %d bytes", maxReply)
	}
	return text, response.StatusCode, err
}

// endpoint returns EC2's URL. The domain depends on the Region's partition, and is the same as for KMS.
func (c *Client) endpoint(ctx context.Context) (string, error) {
	if c.config.BaseEndpoint != nil {
		return *c.config.BaseEndpoint, nil
	}
	ofKMS, err := kms.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, kms.EndpointParameters{Region: &c.config.Region})
	return "https://ec2" + strings.TrimPrefix(ofKMS.URI.Host, "kms") + "/", err
}

func (c *Client) sign(ctx context.Context, request *http.Request, body string) error {
	credentials, err := c.config.Credentials.Retrieve(ctx)
	if err != nil {
		return fmt.Errorf("retrieving AWS credentials: %w", err)
	}
	hash := sha256.Sum256([]byte(body))
	return v4.NewSigner().SignHTTP(ctx, credentials, request, hex.EncodeToString(hash[:]), "ec2", c.config.Region, time.Now())
}

// refusal returns the error in a response.
func refusal(status int, text []byte) error {
	var body struct {
		Code    string `xml:"Errors>Error>Code"`
		Message string `xml:"Errors>Error>Message"`
	}
	if err := xml.Unmarshal(text, &body); err != nil || body.Code == "" {
		return fmt.Errorf("the endpoint is not EC2: it returned status %d", status)
	}
	return &smithy.GenericAPIError{Code: body.Code, Message: body.Message}
}
