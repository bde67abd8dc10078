package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/secret"
	"keyward/internal/diagnosis"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/signin"
	"keyward/internal/services/identity/sts"
)

// PutSignInClientInput makes people sign in with a provider through the installation.
type PutSignInClientInput struct {
	Issuer       *string
	ClientId     *string
	Url          *string // the installation's address as people type it
	ClientSecret *string // without one, the same client keeps its secret
}

// PutSignInClientOutput describes a client that the provider has not rejected.
type PutSignInClientOutput struct {
	Created, Changed *bool // the provider in IAM; the client
	HasSecret        *bool
	ReplacedClientId *string // the earlier client for sign-in, whose tokens are no longer accepted
}

// DeleteSignInClientInput names a provider.
type DeleteSignInClientInput struct{ ProviderId *string }

// ListSignInClientsInput is empty.
type ListSignInClientsInput struct{}

// ListSignInClientsOutput has the installation's clients at the providers of the caller's account.
type ListSignInClientsOutput struct{ Clients []SignInClient }

// SignInClient is the installation as a client of a provider. No operation returns its secret.
type SignInClient struct {
	ProviderId, ClientId, Url, RedirectUri *string
	HasSecret                              *bool
}

// onSignInClient makes a change of a provider's client need the permissions to delete the provider and to create it again.
func (s *PeopleService) onSignInClient(ctx context.Context, c *operation.Call, input any) ([]operation.Resource, error) {
	if !s.inFirstAccount(c) {
		return nil, denied(c, c.Event.Name, "only identity providers in the management account can be used to sign in "+
			"through the installation")
	}
	var id string
	switch in := input.(type) {
	case *PutSignInClientInput:
		id = identity.WithoutScheme(*in.Issuer)
	case *DeleteSignInClientInput:
		id = *in.ProviderId
	}
	deleted, err := s.onRevokedProviders(ctx, c.Scope.Account, &id)
	if err != nil {
		return nil, err
	}
	created := deleted[0]
	created.Action = "iam:CreateOpenIDConnectProvider"
	c.AddResource("AWS::IAM::OIDCProvider", created.ARN)
	return append(deleted, created), nil
}

func (s *PeopleService) putSignInClient(ctx context.Context, c *operation.Call, in *PutSignInClientInput) (*PutSignInClientOutput, error) {
	r, err := s.SignIn.Register(ctx, c.Event, sts.Registration{
		Issuer: *in.Issuer, URL: *in.Url, Client: *in.ClientId, Secret: secret.FromString(aws.ToString(in.ClientSecret)),
	})
	return &PutSignInClientOutput{Created: &r.Created, Changed: &r.Changed, HasSecret: &r.HasSecret, ReplacedClientId: operation.Optional(r.Replaced)}, err
}

func (s *PeopleService) deleteSignInClient(ctx context.Context, c *operation.Call, in *DeleteSignInClientInput) (*operation.Void, error) {
	return nil, s.SignIn.Unregister(ctx, c.Event, *in.ProviderId)
}

func (s *PeopleService) listSignInClients(ctx context.Context, c *operation.Call, _ *ListSignInClientsInput) (*ListSignInClientsOutput, error) {
	all, err := s.Identity.Providers(ctx, c.Scope.Account)
	out := &ListSignInClientsOutput{Clients: []SignInClient{}}
	for _, p := range all {
		if r := p.Registration; r != nil {
			out.Clients = append(out.Clients, SignInClient{
				ProviderId: &p.URL, ClientId: &r.Client, Url: &r.URL, RedirectUri: new(signin.RedirectURI(r.URL, p.URL)), HasSecret: new(len(p.SealedSecret) > 0),
			})
		}
	}
	return out, err
}

// UnknownAddress stands for the installation's address in warnings until a provider has one. The doctor and the console replace it with their endpoint.
const UnknownAddress = "https://ADDRESS"

// signInWarnings returns a warning for each provider without a URL.
func (s *PeopleService) signInWarnings(ctx context.Context) (all []string) {
	providers, err := s.SignIn.Providers(ctx)
	if err != nil {
		return nil // openRoleWarnings reports it
	}
	address := UnknownAddress
	if i := slices.IndexFunc(providers, func(p sts.Provider) bool { return p.URL != "" }); i >= 0 {
		address = providers[i].URL
	}
	for _, p := range providers {
		if p.URL == "" {
			all = append(all, fmt.Sprintf("Users cannot sign in with %s, because the provider was registered "+
				"without keyward's URL. Anyone who obtains a user's ID token can still assume the user's roles. "+
				"At the provider, add the redirect URI %s to the client %s. Run this command with the address that "+
				"users enter, and then remove the client's other redirect URIs:%s%s",
				p.Issuer, signin.RedirectURI(address, p.ID), p.Client,
				diagnosis.BeforeCommand, signin.AddURLCommand(p.Issuer, address)))
		}
	}
	return all
}
