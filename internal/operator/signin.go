package operator

import (
	"context"

	"keyward/internal/api/operation"
)

// The operations of this file need no signature.

// ListSignInProvidersInput is empty.
type ListSignInProvidersInput struct{}

// ListSignInProvidersOutput has the first account's providers for sign-in.
type ListSignInProvidersOutput struct {
	Providers             []ProviderWithoutURL
	InstallationProviders []InstallationProvider
	Region                *string // that the installation began with
}

// InstallationProvider is a provider with which people sign in through the installation.
type InstallationProvider struct {
	Id   *string // the issuer without its scheme
	Name *string
	Url  *string // the installation's address
}

// ProviderWithoutURL is a provider with which nobody can sign in until an administrator adds the
// installation's address. Clients list it in order to show the repair.
type ProviderWithoutURL struct {
	Id     *string // the issuer without its scheme
	Name   *string // as in "Sign in with Okta"
	Issuer *string

	// Callers of AssumeRoleWithWebIdentity request their tokens with these.
	ClientId *string
	Scopes   []string
}

// BeginSignInInput names a provider. `keyward admin sign-in add` uses the operation to check that
// the server can reach the provider.
type BeginSignInInput struct{ ProviderId *string }

// BeginSignInOutput has the endpoint from the provider's configuration.
type BeginSignInOutput struct{ AuthorizationEndpoint *string }

func (s *PeopleService) listSignInProviders(ctx context.Context, _ *operation.Call, _ *ListSignInProvidersInput) (*ListSignInProvidersOutput, error) {
	all, err := s.SignIn.Providers(ctx)
	out := &ListSignInProvidersOutput{Providers: []ProviderWithoutURL{}, InstallationProviders: []InstallationProvider{}, Region: &s.FirstRegion}
	for _, p := range all {
		if p.URL != "" {
			out.InstallationProviders = append(out.InstallationProviders, InstallationProvider{Id: &p.ID, Name: &p.Name, Url: &p.URL})
			continue
		}
		out.Providers = append(out.Providers, ProviderWithoutURL{
			Id: &p.ID, Name: &p.Name, Issuer: &p.Issuer, ClientId: &p.Client, Scopes: p.Scopes,
		})
	}
	return out, err
}

func (s *PeopleService) beginSignIn(ctx context.Context, _ *operation.Call, in *BeginSignInInput) (*BeginSignInOutput, error) {
	endpoint, err := s.SignIn.Begin(ctx, *in.ProviderId)
	return &BeginSignInOutput{&endpoint}, err
}
