// Package operatorclient calls the API "keyward", for which AWS's SDK has no client.
package operatorclient

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"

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
	config aws.Config
	http   aws.HTTPClient
}

// New makes a Client from the endpoint, Region, credentials and HTTP client of c. Without credentials, its calls have no signature.
func New(c aws.Config) *Client {
	client := c.HTTPClient
	if client == nil {
		client = awshttp.NewBuildableClient()
	}
	return &Client{c, client}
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

func (c *Client) send(ctx context.Context, operation string, in any) (text []byte, _ *http.Response, err error) {
	body, err := awsjson.Encode(in)
	if err != nil {
		return nil, nil, err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, aws.ToString(c.config.BaseEndpoint), bytes.NewReader(body))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	request.Header.Set("X-Amz-Target", Target+"."+operation)
	request.Header.Set("User-Agent", "keyward")
	if err := c.sign(request, body); err != nil {
		return nil, nil, err
	}
	response, err := c.http.Do(request)
	if err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, response.Body.Close()) }()
	text, err = io.ReadAll(io.LimitReader(response.Body, maxReply+1))
	if err == nil && len(text) > maxReply {
		err = fmt.Errorf("the response is longer than %d bytes", maxReply)
	}
	return text, response, err
}

func (c *Client) sign(request *http.Request, body []byte) error {
	if c.config.Credentials == nil {
		return nil
	}
	credentials, err := c.config.Credentials.Retrieve(request.Context())
	if err != nil {
		return err
	}
	hash := sha256.Sum256(body)
	return v4.NewSigner().SignHTTP(request.Context(), credentials, request, hex.EncodeToString(hash[:]), SigningName, c.config.Region, time.Now())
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
