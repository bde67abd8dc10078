package operator

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/fault"
	"keyward/internal/base/usertext"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
)

// PutIssuerAuthoritiesInput replaces the private CAs of an identity provider.
type PutIssuerAuthoritiesInput struct {
	ProviderId  *string
	Authorities *string // certificates in PEM; absent for none
}

// CheckIssuerInput names an identity provider.
type CheckIssuerInput struct{ ProviderId *string }

// CheckIssuerOutput has the certificates that are trusted for a provider, and the result of a fetch of its keys in the last ten seconds.
type CheckIssuerOutput struct {
	Authorities *string // PEM
	Thumbprints []string
	Problem     *string // absent if the fetch succeeded
}

// onIssuer makes the operations need the permissions that IAM requires to read and to change a provider's thumbprints.
func (s *PeopleService) onIssuer(ctx context.Context, c *operation.Call, input any) ([]operation.Resource, error) {
	var id *string
	var action string
	switch in := input.(type) {
	case *PutIssuerAuthoritiesInput:
		id, action = in.ProviderId, "iam:UpdateOpenIDConnectProviderThumbprint"
	case *CheckIssuerInput:
		id, action = in.ProviderId, "iam:GetOpenIDConnectProvider"
	}
	resources, err := s.onRevokedProviders(ctx, c.Scope.Account, id)
	resources[0].Action = action
	c.AddResource("AWS::IAM::OIDCProvider", resources[0].ARN)
	return resources, err
}

func findProvider(ctx context.Context, from identity.Reader, account, id string) (*identity.Provider, error) {
	p, err := from.Provider(ctx, account, id)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, fault.New("NotFoundException", "The account has no identity provider %q. Create it with aws iam create-open-id-connect-provider.", id)
	}
	return p, err
}

func (s *PeopleService) putIssuerAuthorities(ctx context.Context, c *operation.Call, in *PutIssuerAuthoritiesInput) (_ *operation.Void, err error) {
	var all []*x509.Certificate
	if in.Authorities != nil {
		if all, err = usertext.Certificates([]byte(*in.Authorities)); err != nil {
			return nil, fault.New("ValidationException", "Authorities must be PEM-encoded certificates: %s.", err)
		}
	}
	thumbprints := []string{}
	for _, certificate := range all {
		thumbprints = append(thumbprints, oidc.Thumbprint(certificate))
	}
	c.Event.Request.Add("thumbprints", thumbprints)
	return nil, s.Identity.Change(ctx, c.Event, func(tx identity.Tx) error {
		p, err := findProvider(ctx, tx, c.Scope.Account, *in.ProviderId)
		if err != nil {
			return err
		}
		p.Authorities = oidc.EncodeAuthorities(all)
		return tx.UpdateProvider(p)
	})
}

func (s *PeopleService) checkIssuer(ctx context.Context, c *operation.Call, in *CheckIssuerInput) (*CheckIssuerOutput, error) {
	p, err := findProvider(ctx, s.Identity, c.Scope.Account, *in.ProviderId)
	if err != nil {
		return nil, err
	}
	out := &CheckIssuerOutput{Authorities: operation.Optional(p.Authorities), Thumbprints: p.Thumbprints}
	switch err := s.SignIn.FetchKeys(ctx, p); {
	case err == nil:
	case s.inFirstAccount(c):
		out.Problem = aws.String(fmt.Sprintf("%.500s", err))
	default: // the cause would describe the operators' network
		out.Problem = aws.String("see the keyward server log for the cause; an operator must allow internal addresses " +
			"with --issuer-hosts")
	}
	return out, nil
}
