package oidc

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	"golang.org/x/oauth2"
)

// RefusedError is a provider's refusal of a sign-in, a code or a refresh token. It lacks the provider's description, which may quote them.
type RefusedError struct {
	Reason string // such as invalid_grant (RFC 6749, section 5.2)
}

func (e *RefusedError) Error() string { return "the provider refuses the sign-in: " + e.Reason }

var reasonText = regexp.MustCompile(`^[a-z]+(_[a-z]+){1,3}$`)

// ClientError is returned if a provider rejects the client's ID, secret or scopes. Only an administrator can correct that.
type ClientError struct {
	Reason string // such as invalid_client
}

func (e *ClientError) Error() string { return "the provider rejects the client: " + e.Reason }

// IsAboutScopes reports whether the provider has accepted the client's credentials, and may have used up the code.
func (e *ClientError) IsAboutScopes() bool {
	return e.Reason == "invalid_scope" || e.Reason == "not_allowed"
}

// AnswerError is returned if a provider's answer does not fit the request.
type AnswerError struct {
	Problem string // follows "the answer"
}

func (e *AnswerError) Error() string { return "the provider's answer " + e.Problem }

// errorOf returns the error for one of OAuth's error codes (RFC 6749, sections 4.1.2.1 and 5.2). Unknown codes are refusals: Dex answers
// invalid_request to a refresh token that it has revoked.
func errorOf(code string) error {
	switch code {
	case "server_error", "temporarily_unavailable", "slow_down":
		return fmt.Errorf("%w: it reports %s", ErrUnreachable, code)
	case "invalid_client", "unauthorized_client", "invalid_scope", "unsupported_grant_type", "unsupported_response_type":
		return &ClientError{code}
	case "not_allowed": // Keycloak's answer to offline_access if the person or the client lacks the role of that name
		return &ClientError{code}
	}
	if !reasonText.MatchString(code) {
		code = "unknown_error"
	}
	return &RefusedError{code}
}

// tokenError converts the error of a request to a token endpoint. It drops the provider's text, which may quote a secret. An answer without an
// error code may come from a proxy, so it is no refusal.
func tokenError(endpoint string, err error) error {
	answer, answered := errors.AsType[*oauth2.RetrieveError](err)
	switch {
	case err == nil:
		return nil
	case !answered:
		return fmt.Errorf("%w: %w", ErrUnreachable, err)
	}
	switch status := answer.Response.StatusCode; {
	case answer.ErrorCode == "invalid_request" && strings.Contains(answer.ErrorDescription, "client_secret"): // Google's "client_secret is missing."
		return &ClientError{"client_secret is missing"}
	case answer.ErrorCode != "" && !isTemporary(status):
		return errorOf(answer.ErrorCode)
	case status == http.StatusUnauthorized:
		return &ClientError{"status 401"}
	default:
		return statusError(endpoint, status)
	}
}

func isTemporary(status int) bool {
	return status >= http.StatusInternalServerError || status == http.StatusTooManyRequests || status == http.StatusRequestTimeout
}

func statusError(endpoint string, status int) error {
	if isTemporary(status) {
		return fmt.Errorf("%w: %s returns status %d", ErrUnreachable, endpoint, status)
	}
	return fmt.Errorf("%s returns status %d", endpoint, status)
}
