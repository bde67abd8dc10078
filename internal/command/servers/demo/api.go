package demo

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
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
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
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.Endpoint+"/", bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	request.Header.Set("Content-Type", "application/x-amz-json-1.1")
	request.Header.Set("X-Amz-Target", target)
	hash := sha256.Sum256(body)
	credentials := aws.Credentials{AccessKeyID: s.AccessKeyID, SecretAccessKey: string(s.SecretKey.Expose())}
	if err := v4.NewSigner().SignHTTP(ctx, credentials, request, hex.EncodeToString(hash[:]), "kms", s.Region, time.Now()); err != nil {
		return nil, err
	}
	response, err := (&http.Client{Timeout: time.Minute}).Do(request)
	if err != nil {
		return nil, err
	}
	text, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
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
