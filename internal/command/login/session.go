// Package login signs a person in through an installation's identity provider, and keeps short-lived credentials for the AWS CLI and SDKs.
//
// The person signs in through the Installation, with the protocol of `aws login` (authorize.go, token.go).
// The Cache keeps the resulting Session, and renews it for the credential_process of a profile.
package login

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// retryInterval is the pause after a failed renewal, while the credentials are still valid.
	retryInterval = time.Minute
	// minValidity is how long credentials must remain valid to be of use.
	minValidity = time.Minute
)

// ErrEnded is returned if only a new sign-in gives new credentials.
var ErrEnded = errors.New("your session is no longer valid")

// Session is a sign-in as the cache stores it.
type Session struct {
	Installation Installation
	Provider     Provider
	RoleARN      string // only its last segment, the name, is used
	RefreshToken Token  // the installation's
	ClientID     string `json:",omitempty"` // at the installation
	ProofKey     Token  `json:",omitempty"` // the P-256 key to which the installation has bound its refresh token, in base64
	Credentials  Credentials
	RenewAt      time.Time
}

// Credentials has the members that a credential_process prints (AWS SDKs and Tools Reference Guide, "Process credential provider").
type Credentials struct {
	Version         int
	AccessKeyID     string `json:"AccessKeyId"`
	SecretAccessKey Token
	SessionToken    Token
	Expiration      time.Time
}

// Token is a secret that must be written as JSON, which secret.Bytes refuses. Package fmt does not print it.
type Token string

// Format implements fmt.Formatter.
func (Token) Format(f fmt.State, _ rune) { _, _ = fmt.Fprint(f, "[redacted]") }

// use keeps credentials for three quarters of their life. Of an hour, this leaves the 15 minutes in which the AWS CLI asks for new ones.
func (s *Session) use(c Credentials) {
	s.Credentials, s.RenewAt = c, time.Now().Add(time.Until(c.Expiration)*3/4)
}

func (s *Session) valid() bool { return time.Until(s.Credentials.Expiration) > minValidity }
func (s *Session) fresh() bool { return s.valid() && time.Now().Before(s.RenewAt) }

// Current returns a profile's session at an endpoint with valid credentials, and renews them if they expire soon. It never waits for a person. If
// a renewal fails, the old credentials serve until they expire; then Current returns the session and the error.
//
// One process renews at a time, and the others use its result.
func (c Cache) Current(ctx context.Context, profile, endpoint string) (*Session, error) {
	read := func() (*Session, error) {
		s, err := c.read(profile)
		if err == nil && s.Installation.Endpoint != endpoint {
			return nil, fmt.Errorf("%w to %s, but to %s", ErrSignedOut, endpoint, s.Installation.Endpoint)
		}
		return s, err
	}
	s, err := read()
	if err != nil || s.fresh() {
		return s, err
	}
	timeout := lockTimeout
	if s.valid() {
		timeout = 0
	}
	unlock, err := c.lock(profile, timeout)
	if err != nil && s.valid() {
		return s, nil
	} else if err != nil {
		return nil, err
	}
	defer unlock()
	if s, err = read(); err != nil || s.fresh() { // another process may have renewed it
		return s, err
	}
	ctx, cancel := context.WithTimeout(ctx, renewTimeout)
	defer cancel()
	if err := s.renew(ctx); err != nil {
		if !s.valid() {
			return s, err
		}
		s.RenewAt = time.Now().Add(retryInterval)
	}
	return s, c.write(profile, s)
}
