package signinadmin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// clientAt returns the installation's client at a provider, or nil if people do not sign in with it through the installation.
func (a *Account) clientAt(p *identity.Provider) *operator.SignInClient {
	i := slices.IndexFunc(a.clients, func(c operator.SignInClient) bool { return strings.EqualFold(*c.ProviderId, p.URL) })
	if i < 0 {
		return nil
	}
	return &a.clients[i]
}

// checkClient returns an error if a provider's settings after the request lack a part of the client.
// A provider that is stored without a URL can still be changed, because callers may depend on its tokens.
func (q Request) checkClient(p *identity.Provider, old, s signin.Settings) error {
	switch {
	case s.URL == "" && old.Client == "":
		return errors.New("a new provider needs --url with the URL that users open to reach keyward, " +
			"such as https://kms.example.com")
	case s.URL == "" && !q.Secret.Empty():
		return errors.New("a client secret works only if users sign in through the installation; " +
			"add --url with the installation's URL")
	case s.Client == "":
		return fmt.Errorf("a new provider needs --client-id: register keyward with the provider as a web application "+
			"with the redirect URI %s, and specify the client ID",
			signin.RedirectURI(s.URL, p.URL))
	default:
		return nil
	}
}

// putClient makes people sign in through the installation, which tries the client first. It returns the provider as IAM then has it.
func (a *Account) putClient(ctx context.Context, q Request, s signin.Settings) (*identity.Provider, error) {
	in := operator.PutSignInClientInput{Issuer: &q.Issuer, ClientId: &s.Client, Url: &s.URL, ClientSecret: operation.Optional(string(q.Secret.Expose()))}
	var out operator.PutSignInClientOutput
	if err := a.operator.Call(ctx, "PutSignInClient", &in, &out); err != nil {
		return nil, failed("storing the client "+s.Client, err)
	}
	if *out.Changed {
		kind := "without a secret"
		if *out.HasSecret {
			kind = "with an encrypted secret"
		}
		a.say("Stored the client %s %s. The provider did not reject a test request; "+
			"sign in to confirm that the client works.", s.Client, kind)
	}
	if out.ReplacedClientId != nil {
		a.say("Tokens and sign-ins from the previous client %s are no longer accepted.", *out.ReplacedClientId)
	}
	p, _, err := a.provider(ctx, q.Issuer)
	if err == nil {
		p.Registration = &identity.Registration{URL: s.URL, Client: s.Client}
	}
	return p, err
}

// scopes returns the scopes to request. Unless the provider is known, old has the defaults.
func (q Request) scopes(old signin.Settings, known bool, configuration oidc.Configuration) []string {
	if len(q.Scopes) > 0 {
		return q.Scopes
	}
	var wanted []string
	if !known { // Okta and Dex send groups only on request
		wanted = append(wanted, "groups")
	}
	// The installation renews sessions from the moment that the provider gets a URL.
	if hadURL := known && old.URL != ""; !hadURL && q.URL+old.URL != "" {
		wanted = append(wanted, oidc.OfflineAccess)
	}
	all := slices.Clone(old.Scopes)
	for _, scope := range wanted {
		if configuration.HasScope(scope) && !slices.Contains(all, scope) { // Keycloak refuses unknown scopes
			all = append(all, scope)
		}
	}
	return all
}

// explainRenewal prints a warning if the provider may issue no refresh tokens.
func (a *Account) explainRenewal(issuer string, s signin.Settings, configuration oidc.Configuration) {
	const consequence = "Unless the provider issues refresh tokens anyway, " +
		"sessions cannot be renewed and expire after an hour."
	switch {
	case slices.Contains(s.Scopes, oidc.OfflineAccess), issuer == oidc.Google, s.URL == "":
	case configuration.HasScope(oidc.OfflineAccess):
		a.say("The scopes do not include offline_access. %s To request it, add --scopes %s", consequence, strings.Join(append(slices.Clone(s.Scopes), oidc.OfflineAccess), ","))
	default:
		a.say("The provider does not list the scope offline_access. %s", consequence)
	}
}

// explainMove prints the consequences of a provider's first address, or of another one.
func (a *Account) explainMove(old, s signin.Settings) {
	if old.URL == "" {
		a.say("AssumeRoleWithWebIdentity no longer accepts the tokens of the client %s.", s.Client)
	} else {
		a.say("Sessions from the previous URL %s can no longer be renewed, "+
			"so users must sign in again when their credentials expire.", old.URL)
	}
	if slices.Contains(s.Scopes, oidc.OfflineAccess) && !slices.Contains(old.Scopes, oidc.OfflineAccess) {
		a.say("Sign-ins now request the scope offline_access. Allow it for the client, or the provider may reject them.")
	}
}

// describeClient returns the lines of List about the way in which people sign in with a provider.
func (a *Account) describeClient(p *identity.Provider) [][2]string {
	c := a.clientAt(p)
	if c == nil {
		return [][2]string{{"URL", "none, so users cannot sign in; see keyward doctor"}}
	}
	secret := "none"
	if aws.ToBool(c.HasSecret) {
		secret = "sealed"
	}
	return [][2]string{{"secret", secret}, {"URL", *c.Url}, {"redirect URI", *c.RedirectUri}}
}
