package operator

import (
	"context"

	"keyward/internal/api/operation"
	"keyward/internal/services/identity/oidc"
)

// The operations of this file need no signature. A client takes their results to sts:AssumeRoleWithWebIdentity.

// ListSignInProvidersInput is empty.
type ListSignInProvidersInput struct{}

// ListSignInProvidersOutput has the first account's providers for sign-in.
type ListSignInProvidersOutput struct {
	Providers             []SignInProvider // whose tokens callers present themselves
	InstallationProviders []InstallationProvider
	Region                *string // that the installation began with
}

// InstallationProvider is a provider with which people sign in through the installation.
type InstallationProvider struct {
	Id   *string // the issuer without its scheme
	Name *string
	Url  *string // the installation's address
}

// SignInProvider is an OpenID Connect provider at which keyward is a public client.
type SignInProvider struct {
	Id       *string // the issuer without its scheme
	Name     *string // as in "Sign in with Okta"
	Issuer   *string
	ClientId *string
	Scopes   []string
}

// BeginSignInInput names a provider.
type BeginSignInInput struct{ ProviderId *string }

// BeginSignInOutput has the URL to which the client adds its authorization request. It may have a query already.
type BeginSignInOutput struct{ AuthorizationEndpoint *string }

// RedeemSignInCodeInput has an authorization code, and the values of the request that it answers.
type RedeemSignInCodeInput struct{ ProviderId, Code, CodeVerifier, RedirectUri, Nonce *string }

// RedeemSignInCodeOutput has a token whose signature, issuer, audience and nonce are verified.
type RedeemSignInCodeOutput struct{ IdToken *string }

// ListSignInRolesInput has the ID token of a sign-in.
type ListSignInRolesInput struct{ IdToken *string }

// ListSignInRolesOutput has the roles that the token may assume, by name. There is at least one.
type ListSignInRolesOutput struct {
	SessionName *string // the only RoleSessionName that STS accepts with the token
	Roles       []SignInRole
}

// SignInRole is a role that a person may assume.
type SignInRole struct {
	RoleArn            *string
	RoleName           *string
	MaxSessionDuration *int32 // seconds
}

func (s *PeopleService) listSignInProviders(ctx context.Context, _ *operation.Call, _ *ListSignInProvidersInput) (*ListSignInProvidersOutput, error) {
	all, err := s.SignIn.Providers(ctx)
	out := &ListSignInProvidersOutput{Providers: []SignInProvider{}, InstallationProviders: []InstallationProvider{}, Region: &s.FirstRegion}
	for _, p := range all {
		if p.URL != "" {
			out.InstallationProviders = append(out.InstallationProviders, InstallationProvider{Id: &p.ID, Name: &p.Name, Url: &p.URL})
			continue
		}
		out.Providers = append(out.Providers, SignInProvider{Id: &p.ID, Name: &p.Name, Issuer: &p.Issuer, ClientId: &p.Client, Scopes: p.Scopes})
	}
	return out, err
}

func (s *PeopleService) beginSignIn(ctx context.Context, _ *operation.Call, in *BeginSignInInput) (*BeginSignInOutput, error) {
	endpoint, err := s.SignIn.Begin(ctx, *in.ProviderId)
	return &BeginSignInOutput{&endpoint}, err
}

func (s *PeopleService) redeemSignInCode(ctx context.Context, c *operation.Call, in *RedeemSignInCodeInput) (*RedeemSignInCodeOutput, error) {
	grant := oidc.Grant{Code: *in.Code, Verifier: *in.CodeVerifier, RedirectURI: *in.RedirectUri}
	token, err := s.SignIn.Redeem(ctx, c, *in.ProviderId, grant, *in.Nonce)
	return &RedeemSignInCodeOutput{&token}, err
}

func (s *PeopleService) listSignInRoles(ctx context.Context, c *operation.Call, in *ListSignInRolesInput) (*ListSignInRolesOutput, error) {
	name, roles, err := s.SignIn.Roles(ctx, c, *in.IdToken)
	out := &ListSignInRolesOutput{SessionName: &name}
	for _, role := range roles {
		out.Roles = append(out.Roles, SignInRole{RoleArn: new(role.ARN()), RoleName: &role.Name, MaxSessionDuration: &role.Role.MaxSession})
	}
	return out, err
}
