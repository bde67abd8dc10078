// Package login signs a person in through an installation's identity provider, and keeps short-lived credentials for the AWS CLI and SDKs.
//
// The person signs in through the Installation, with the protocol of `aws login` (authorize.go, token.go). With a provider that was registered
// as in version 0.4.0, a Client gets the provider's tokens directly, and the Installation exchanges the ID token for credentials (flows.go,
// provider.go). The Cache keeps the resulting Session, and renews it for the credential_process of a profile.
package login

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/base/terminal"
)

const (
	// maxSignIn is how long after a sign-in its credentials are renewed. Some providers repeat the groups of the sign-in in each later token.
	maxSignIn = 12 * time.Hour
	// retryInterval is the pause after a failed renewal, while the credentials are still valid.
	retryInterval = time.Minute
	// minValidity is how long credentials must remain valid to be of use.
	minValidity = time.Minute
)

// ErrEnded is returned if only a new sign-in gives new credentials.
var ErrEnded = errors.New("your session is no longer valid")

// Session is a sign-in as the cache stores it. It has no ID token, so each renewal must get the person's current groups from the provider.
type Session struct {
	Installation Installation
	Provider     Provider
	RoleARN      string // after a sign-in through the installation, only its last segment, the name, is used
	SignedIn     time.Time
	RefreshToken Token  // the installation's, or the provider's after a direct sign-in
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

// Assume gets credentials of the session's role with an ID token.
func (s *Session) Assume(ctx context.Context, idToken Token, sessionName string) error {
	credentials, err := s.Installation.assume(ctx, idToken, s.RoleARN, sessionName)
	if err != nil {
		return err
	}
	s.use(credentials)
	return nil
}

// use keeps credentials for three quarters of their life. Of an hour, this leaves the 15 minutes in which the AWS CLI asks for new ones.
func (s *Session) use(c Credentials) {
	s.Credentials, s.RenewAt = c, time.Now().Add(time.Until(c.Expiration)*3/4)
}

// Revoke makes the session's refresh token invalid.
func (s *Session) Revoke(ctx context.Context) error {
	if s.Provider.Direct() {
		return s.Provider.revoke(ctx, s.RefreshToken)
	}
	return s.revokeAtInstallation(ctx)
}

func (s *Session) valid() bool { return time.Until(s.Credentials.Expiration) > minValidity }
func (s *Session) fresh() bool { return s.valid() && time.Now().Before(s.RenewAt) }

// Current returns a profile's session at an endpoint with valid credentials, and renews them if they expire soon. It never waits for a person. If
// a renewal fails, the old credentials serve until they expire; then Current returns the session and the error.
//
// One process renews at a time, because many providers end a sign-in whose refresh token is used twice.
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
	// An interrupt must not lose the provider's answer, which has the only valid refresh token.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewTimeout)
	defer cancel()
	save := func() error { return c.write(profile, s) }
	if err := s.renew(ctx, save); err != nil {
		if !s.valid() {
			return s, err
		}
		s.RenewAt = time.Now().Add(retryInterval)
	}
	return s, save()
}

// renew gets new credentials. After a direct sign-in it needs a new ID token, and calls save as soon as it has the provider's next refresh token.
func (s *Session) renew(ctx context.Context, save func() error) error {
	switch {
	case !s.Provider.Direct():
		return s.renewAtInstallation(ctx)
	case time.Since(s.SignedIn) > maxSignIn:
		return fmt.Errorf("%w: it is older than %.0f hours", ErrEnded, maxSignIn.Hours())
	case s.RefreshToken == "":
		return fmt.Errorf("%w: the credentials have expired, and %s did not issue a refresh token", ErrEnded, s.Provider.Name)
	}
	client, err := s.Provider.Connect(ctx)
	if err != nil {
		return err
	}
	answer, err := client.refresh(ctx, s.RefreshToken)
	if err != nil {
		return err
	}
	s.RefreshToken = Token(answer.RefreshToken)
	if err := save(); err != nil {
		return err
	}
	tokens, err := client.verify(ctx, answer, "")
	if errors.Is(err, errNoIDToken) {
		return fmt.Errorf("%w: %w, so your current groups are unknown", ErrEnded, err)
	} else if err != nil {
		return err
	}
	person, err := s.Installation.Person(ctx, tokens.ID)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(person.Roles, func(r Role) bool { return r.Name == s.RoleARN || r.ARN == s.RoleARN }) {
		return fmt.Errorf("%w: %s no longer has the role %s", ErrEnded, terminal.Visible(person.SessionName), terminal.Visible(s.RoleARN))
	}
	return s.Assume(ctx, tokens.ID, person.SessionName)
}
