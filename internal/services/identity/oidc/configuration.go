package oidc

import (
	"context"
	"errors"
)

// Configuration returns the configuration of a provider that supports the authorization code flow. Its error may be a *WrongIssuerError or
// ErrUnreachable.
func (v *Verifier) Configuration(ctx context.Context, issuer string) (Configuration, error) {
	d, err := v.documents(ctx, issuer, func(*documents) bool { return true })
	switch {
	case d == nil:
		return Configuration{}, err
	case d.Authorization == "" || d.Token == "":
		return Configuration{}, errors.New("the provider's configuration has no authorization_endpoint or no token_endpoint")
	}
	for _, endpoint := range []string{d.Authorization, d.Token} {
		if err := checkURL(issuer, endpoint); err != nil {
			return Configuration{}, err
		}
	}
	return d.Configuration, nil
}
