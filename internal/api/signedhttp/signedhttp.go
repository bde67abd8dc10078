// Package signedhttp sends signed requests to APIs that keyward calls without an SDK client.
package signedhttp

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
)

// Request is a POST request.
type Request struct {
	URL         string
	SigningName string
	ContentType string
	Target      string // X-Amz-Target, if the protocol has it
	Body        []byte
	MaxResponse int // in bytes
}

// Send sends r with the Region, credentials and HTTP client of c. Without credentials, the request
// is not signed. Send returns the body of the response, whatever its status, and closes it.
func Send(ctx context.Context, c aws.Config, r Request) ([]byte, *http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, r.URL, bytes.NewReader(r.Body))
	if err != nil {
		return nil, nil, err
	}
	request.Header.Set("Content-Type", r.ContentType)
	request.Header.Set("User-Agent", "keyward")
	if r.Target != "" {
		request.Header.Set("X-Amz-Target", r.Target)
	}

	if c.Credentials != nil {
		credentials, err := c.Credentials.Retrieve(ctx)
		if err != nil {
			return nil, nil, err
		}
		sum := sha256.Sum256(r.Body)
		hash := hex.EncodeToString(sum[:])
		err = v4.NewSigner().SignHTTP(ctx, credentials, request, hash, r.SigningName, c.Region, time.Now())
		if err != nil {
			return nil, nil, err
		}
	}

	response, err := c.HTTPClient.Do(request)
	if err != nil {
		return nil, nil, err
	}

	body, err := io.ReadAll(io.LimitReader(response.Body, int64(r.MaxResponse)+1))
	if err == nil && len(body) > r.MaxResponse {
		err = fmt.Errorf("the response is longer than %d bytes", r.MaxResponse)
	}
	return body, response, errors.Join(err, response.Body.Close())
}
