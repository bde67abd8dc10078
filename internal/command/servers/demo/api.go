package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/api/signedhttp"
)

// members are the members of a request, all of them strings.
type members map[string]string

// answer is the unparsed body of a response.
type answer []byte

func (a answer) into(v any) error {
	if err := json.Unmarshal(a, v); err != nil {
		return fmt.Errorf("reading the response: %w", err)
	}
	return nil
}

// refusal is an error that the API returned.
type refusal struct{ code, operation, message string }

// Error returns the text that the AWS CLI prints.
func (r *refusal) Error() string {
	return fmt.Sprintf("An error occurred (%s) when calling the %s operation: %s", r.code, r.operation, r.message)
}

// expect returns nil if err is a refusal with the given code.
func expect(err error, code string) error {
	var r *refusal
	switch {
	case errors.As(err, &r) && r.code == code:
		return nil
	case err == nil:
		return fmt.Errorf("the call succeeded, expected %s", code)
	default:
		return err
	}
}

// send sends a signed AWS JSON request. It uses no SDK client, because the demo prints the responses as they are.
func (s *stage) send(ctx context.Context, target string, in members) (answer, error) {
	body, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}

	secretKey := string(s.SecretKey.Expose())
	config := aws.Config{
		Region:      s.Region,
		Credentials: credentials.NewStaticCredentialsProvider(s.AccessKeyID, secretKey, ""),
		HTTPClient:  &http.Client{Timeout: time.Minute},
	}
	text, response, err := signedhttp.Send(ctx, config, signedhttp.Request{
		URL:         s.Endpoint + "/",
		SigningName: "kms",
		ContentType: "application/x-amz-json-1.1",
		Target:      target,
		Body:        body,
		MaxResponse: 1 << 20,
	})
	if err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusOK {
		return nil, readRefusal(target, text)
	}
	return text, nil
}

func readRefusal(target string, text []byte) error {
	var body struct {
		Type    string `json:"__type"`
		Message string `json:"message"`
	}
	if err := json.Unmarshal(text, &body); err != nil {
		return fmt.Errorf("reading the %s error response: %w", target, err)
	}
	_, operation, _ := strings.Cut(target, ".")
	return &refusal{body.Type, operation, body.Message}
}
