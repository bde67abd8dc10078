// Package operatorclient calls the API "keyward", for which AWS's SDK has no client.
package operatorclient

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/aws/aws-sdk-go-v2/aws"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

	"keyward/internal/api/signedhttp"
	"keyward/internal/api/wire/awsjson"
)

// Names of the service.
const (
	SigningName = "keyward"
	Target      = "Keyward"
)

// maxReply bounds an answer, in bytes. The longest is a page of an HSM's audit log.
const maxReply = 8 << 20

// Client calls one installation. It may be used concurrently.
type Client struct {
	config              aws.Config
	signingName, target string
}

// New makes a Client from the endpoint, Region, credentials and HTTP client of c. Without credentials, its calls have no signature.
func New(c aws.Config) *Client {
	if c.HTTPClient == nil {
		c.HTTPClient = awshttp.NewBuildableClient()
	}
	return &Client{c, SigningName, Target}
}

// NewForOrganizations is like New, for the Organizations API. Unlike the SDK's client, it reaches
// keyward's own organization even if the server forwards that API to an emulator.
func NewForOrganizations(c aws.Config) *Client {
	return &Client{New(c).config, "organizations", "AWSOrganizationsV20161128"}
}

// Call performs an operation, such as "ListAccounts", with an input and into an output of package operator. out is nil for
// operations without output. A refusal is a smithy.APIError, as from an SDK client.
func (c *Client) Call(ctx context.Context, operation string, in, out any) error {
	text, response, err := c.send(ctx, operation, in)
	if err != nil {
		return fmt.Errorf("%s: %w", operation, err)
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %w", operation, responseError{refusal(response.StatusCode, text), response})
	}
	if out == nil {
		return nil
	}
	if err := awsjson.Decode(text, out); err != nil {
		return fmt.Errorf("%s: reading the response: %w", operation, err)
	}
	return nil
}

func (c *Client) send(ctx context.Context, operation string, in any) ([]byte, *http.Response, error) {
	body, err := awsjson.Encode(in)
	if err != nil {
		return nil, nil, err
	}
	return signedhttp.Send(ctx, c.config, signedhttp.Request{
		URL:         aws.ToString(c.config.BaseEndpoint),
		SigningName: c.signingName,
		ContentType: "application/x-amz-json-1.1",
		Target:      c.target + "." + operation,
		Body:        body,
		MaxResponse: maxReply,
	})
}

// responseError gives access to the response of a failed call, like the errors of SDK clients.
type responseError struct {
	error
	response *http.Response
}

func (e responseError) Unwrap() error { return e.error }

// HTTPResponse returns the response. Its body is closed.
func (e responseError) HTTPResponse() *smithyhttp.Response {
	return &smithyhttp.Response{Response: e.response}
}

// refusal is the exception that an answer holds.
func refusal(status int, text []byte) error {
	var exception struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	if err := json.Unmarshal(text, &exception); err != nil || exception.Type == "" {
		if status >= http.StatusBadGateway && status <= http.StatusGatewayTimeout {
			return fmt.Errorf("a load balancer or proxy cannot reach keyward: it returned status %d", status)
		}
		if status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout {
			return fmt.Errorf("a load balancer or proxy is failing or throttling requests: it returned status %d", status)
		}
		return fmt.Errorf("the endpoint is not keyward's, or a proxy in front of it rejected the request: it returned status %d", status)
	}
	return &smithy.GenericAPIError{Code: exception.Type, Message: exception.Message}
}
