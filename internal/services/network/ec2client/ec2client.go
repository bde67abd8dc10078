// Package ec2client calls the EC2 API. The AWS SDK has a client too, but its generated code is larger than the rest of keyward.
package ec2client

import (
	"cmp"
	"context"
	"encoding/xml"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/smithy-go"

	"keyward/internal/api/signedhttp"
	"keyward/internal/base/delay"
)

// version is the version of the EC2 API.
const version = "2016-11-15"

// maxReply is the maximum size of a response, in bytes.
const maxReply = 64 << 20

// Client calls the EC2 API of one Region. It is safe for concurrent use.
type Client struct {
	config aws.Config
}

// New returns a client with the endpoint, Region, credentials and HTTP client of c. Without an endpoint, it calls AWS.
func New(c aws.Config) *Client {
	if c.HTTPClient == nil {
		c.HTTPClient = awshttp.NewBuildableClient()
	}
	return &Client{c}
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
		text, response, err := c.send(ctx, action, in, token)
		if err == nil && response.StatusCode != http.StatusOK {
			err = refusal(response.StatusCode, text)
		}
		throttled := retry.IsErrorThrottles(retry.DefaultThrottles).IsErrorThrottle(err).Bool()
		if !throttled || attempt == maxAttempts || !pause.Sleep(ctx) {
			return text, err
		}
	}
}

func (c *Client) send(ctx context.Context, action string, in Parameters, token string) ([]byte, *http.Response, error) {
	form := url.Values{"Action": {action}, "Version": {version}}
	for name, value := range in {
		form.Set(name, value)
	}
	if token != "" {
		form.Set("NextToken", token)
	}
	endpoint, err := c.endpoint(ctx)
	if err != nil {
		return nil, nil, err
	}
	return signedhttp.Send(ctx, c.config, signedhttp.Request{
		URL:         endpoint,
		SigningName: "ec2",
		ContentType: "application/x-www-form-urlencoded; charset=utf-8",
		Body:        []byte(form.Encode()),
		MaxResponse: maxReply,
	})
}

// endpoint returns EC2's URL. The domain depends on the Region's partition, and is the same as for KMS.
func (c *Client) endpoint(ctx context.Context) (string, error) {
	if c.config.BaseEndpoint != nil {
		return *c.config.BaseEndpoint, nil
	}
	ofKMS, err := kms.NewDefaultEndpointResolverV2().ResolveEndpoint(ctx, kms.EndpointParameters{Region: &c.config.Region})
	return "https://ec2" + strings.TrimPrefix(ofKMS.URI.Host, "kms") + "/", err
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
