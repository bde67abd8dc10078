package signinadmin

import (
	"context"
	"crypto/x509"
	"errors"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"

	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
)

// configuration fetches a provider's configuration. If the request names no CA and the system's do not suffice, it uses the stored ones.
func (a *Account) configuration(ctx context.Context, q Request) (oidc.Configuration, error) {
	issuer, verifier := strings.TrimSuffix(q.Issuer, "/.well-known/openid-configuration"), oidc.NewVerifier(nil, time.Now)
	c, err := verifier.For(oidc.Trust{Authorities: q.Authorities}).Configuration(ctx, issuer)
	if _, unknown := errors.AsType[x509.UnknownAuthorityError](err); !unknown || q.Authorities != "" {
		return c, err
	}
	var stored operator.CheckIssuerOutput
	if a.operator.Call(ctx, "CheckIssuer", &operator.CheckIssuerInput{ProviderId: new(identity.WithoutScheme(issuer))}, &stored) != nil {
		return c, err // the provider is new
	}
	return verifier.For(oidc.Trust{Authorities: aws.ToString(stored.Authorities), Thumbprints: stored.Thumbprints}).Configuration(ctx, issuer)
}

// putAuthorities stores the request's CAs. It creates a missing provider, which accepts no tokens until it has a client.
func (a *Account) putAuthorities(ctx context.Context, q Request, p *identity.Provider, exists bool) error {
	if !exists {
		if _, err := a.iam.CreateOpenIDConnectProvider(ctx, &iam.CreateOpenIDConnectProviderInput{Url: &q.Issuer}); err != nil {
			return failed("registering the provider "+q.Issuer, err)
		}
	}
	if err := a.operator.Call(ctx, "PutIssuerAuthorities", &operator.PutIssuerAuthoritiesInput{ProviderId: &p.URL, Authorities: &q.Authorities}, nil); err != nil {
		return failed("storing the provider's CA", err)
	}
	p.Authorities = q.Authorities
	a.say("Stored the provider's CA.")
	return nil
}
