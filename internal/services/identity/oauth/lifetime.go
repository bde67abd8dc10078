package oauth

import (
	"time"

	"keyward/internal/services/identity/sts"
)

// Lifetimes of the stages of a sign-in.
const (
	attemptLifetime  = 15 * time.Minute // at the provider
	questionLifetime = 10 * time.Minute
	codeLifetime     = 5 * time.Minute
	sessionLifetime  = 15 * time.Minute // AWS Sign-In API Reference, CreateOAuth2Token
	// shortestSession ends a sign-in a little early, so that no session has expired when it arrives.
	shortestSession = 10 * time.Second
)

// HourScope asks for sessions of an hour. A credential_process needs them, because botocore starts it for each call in a session's last 15 minutes.
const HourScope = "keyward:hour"

// lifetime returns how long a sign-in lasts: 12 hours (maxRoleDuration in package sts), unless the provider's token has a lower
// limit. Without a refresh token, keyward cannot ask the provider again, so the sign-in lasts at most an hour.
func (in *signIn) lifetime(p *sts.Person) time.Duration {
	if in.Who.RefreshToken.Empty() {
		return min(p.Longest, time.Hour)
	}
	return p.Longest
}

// sessionLimit returns how long the next session of a sign-in may last. Its role may allow less.
func (in *signIn) sessionLimit(p *sts.Person, now time.Time) time.Duration {
	switch {
	case in.Request.Client == Console:
		return p.Longest
	case in.Request.Hour:
		return min(time.Hour, in.Ends.Sub(now))
	default:
		return min(sessionLifetime, in.Ends.Sub(now))
	}
}
