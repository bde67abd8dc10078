package operator

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/sts"
)

// RevokeSessionsInput names a role, a provider, or a person of one or all providers, in the caller's account.
type RevokeSessionsInput struct {
	RoleName   *string
	ProviderId *string // the issuer without its scheme
	Person     *string // an address, a session's name or a subject; case is ignored
	Removed    *bool   // the provider need not be registered any more
}

// RevokeSessionsOutput describes what has ended.
type RevokeSessionsOutput struct {
	Sessions *int64 // that were open, in all accounts
	// Suspects of these sessions have ended only because releases up to 0.4.0 did not record their origin.
	Suspects *int64
	// Spared is true if such sessions remain in other accounts, because the caller lacks the installation's powers.
	Spared *bool
	// Unnamed has names of open sessions that may be the person's, because their address is unknown.
	Unnamed []string
	// SourceIdentities are the names of the person's recent sessions in the audit trail.
	SourceIdentities []string
	// CutoffTime is the time up to which tokens are refused. A person's are refused until ReadmitPerson.
	CutoffTime *time.Time
	// SilentNodes has a warning for each node with a grace that has not confirmed the change.
	SilentNodes []string
}

// ReadmitPersonInput names a person as RevokeSessions did.
type ReadmitPersonInput struct{ Person *string }

// ReadmitPersonOutput has the time up to which the person's tokens remain refused.
type ReadmitPersonOutput struct{ CutoffTime *time.Time }

// ListRevokedPeopleInput is empty.
type ListRevokedPeopleInput struct{}

// ListRevokedPeopleOutput has the people whose tokens are refused, by name.
type ListRevokedPeopleOutput struct {
	People []RevokedPerson
	// EarlierNodes is always false. The command of 0.11.0 requires it.
	EarlierNodes *bool
}

// RevokedPerson is a person who was revoked and not readmitted.
type RevokedPerson struct {
	Person      *string
	ProviderArn *string // in lower case; nil for all providers
	Time        *time.Time
}

// onRevoked makes RevokeSessions need the permission with which IAM's API can lock the same callers out.
func (s *PeopleService) onRevoked(ctx context.Context, c *operation.Call, input any) ([]operation.Resource, error) {
	in, keys := input.(*RevokeSessionsInput), operation.Keys{}
	if (in.RoleName == nil) == (in.ProviderId == nil && in.Person == nil) {
		return nil, fault.New("ValidationException", "Specify either RoleName, or one or both of ProviderId and Person.")
	}
	if in.RoleName == nil {
		return s.onRevokedProviders(ctx, c.Scope.Account, in.ProviderId)
	}
	role, err := s.Identity.Entity(ctx, c.Scope.Account, identity.Role, *in.RoleName)
	if errors.Is(err, fault.ErrNotFound) {
		role, err = &identity.Entity{Account: c.Scope.Account, Kind: identity.Role, Path: "/", Name: *in.RoleName}, nil
	}
	if err != nil {
		return nil, err
	}
	iam.AddResourceTags(keys, role.Tags)
	return []operation.Resource{{ARN: role.ARN(), Shown: "role " + *in.RoleName, Action: "iam:PutRolePolicy", Keys: keys}}, nil
}

// onRevokedProviders returns the provider with an ID, or all providers if id is nil, because a policy may deny one of them.
func (s *PeopleService) onRevokedProviders(ctx context.Context, account string, id *string) (resources []operation.Resource, err error) {
	all, err := s.Identity.Providers(ctx, account)
	all = slices.DeleteFunc(all, func(p *identity.Provider) bool { return id != nil && !strings.EqualFold(p.URL, *id) })
	if id == nil || len(all) == 0 { // removed and future providers
		all = append(all, &identity.Provider{Account: account, URL: cmp.Or(aws.ToString(id), "*")})
	}
	for _, p := range all {
		keys := operation.Keys{}
		iam.AddResourceTags(keys, p.Tags)
		resources = append(resources, operation.Resource{ARN: p.ARN(), Action: "iam:DeleteOpenIDConnectProvider", Keys: keys})
	}
	return resources, err
}

// onProviders makes a row need an action of IAM for all providers of the caller's account.
func onProviders(action string, row operation.Row) operation.Row {
	return row.WithResources(func(_ context.Context, c *operation.Call, _ any) ([]operation.Resource, error) {
		return []operation.Resource{{ARN: arn.IAM(c.Scope.Account, "oidc-provider/*"), Action: action}}, nil
	})
}

func (s *PeopleService) revokeSessions(ctx context.Context, c *operation.Call, in *RevokeSessionsInput) (*RevokeSessionsOutput, error) {
	q := sts.Selection{
		Account: c.Scope.Account, Person: aws.ToString(in.Person), Unregistered: aws.ToBool(in.Removed), Everywhere: s.mayUse(c, operation.Resource{ARN: "*"}),
	}
	if in.ProviderId != nil {
		q.Provider = arn.IAM(q.Account, "oidc-provider/"+*in.ProviderId)
		c.AddResource("AWS::IAM::OIDCProvider", q.Provider)
	}
	if in.RoleName != nil {
		role, err := s.Identity.Entity(ctx, q.Account, identity.Role, *in.RoleName)
		if errors.Is(err, fault.ErrNotFound) {
			return nil, fault.New("NotFoundException", "There is no role %s.", *in.RoleName)
		} else if err != nil {
			return nil, err
		}
		q.RoleID = role.ID
		c.AddResource("AWS::IAM::Role", role.ARN())
	}
	r, err := s.SignIn.Revoke(ctx, c.Event, q)
	if err != nil {
		return nil, err
	}
	return &RevokeSessionsOutput{
		Sessions: new(int64(r.Sessions)), Suspects: new(int64(r.Suspects)), Spared: &r.Spared, SourceIdentities: append([]string{}, r.SourceIdentities...),
		Unnamed: append([]string{}, r.Unnamed...), CutoffTime: &r.Until, SilentNodes: s.confirmChange(ctx, c),
	}, nil
}

func (s *PeopleService) readmitPerson(ctx context.Context, c *operation.Call, in *ReadmitPersonInput) (*ReadmitPersonOutput, error) {
	until, err := s.SignIn.Readmit(ctx, c.Event, c.Scope.Account, *in.Person)
	return &ReadmitPersonOutput{&until}, err
}

func (s *PeopleService) listRevokedPeople(ctx context.Context, c *operation.Call, _ *ListRevokedPeopleInput) (*ListRevokedPeopleOutput, error) {
	all, err := s.Identity.Barred(ctx, c.Scope.Account)
	out := &ListRevokedPeopleOutput{People: []RevokedPerson{}, EarlierNodes: new(false)}
	everywhere := "" // the last person who is revoked at all providers; this revocation comes first
	for _, r := range all {
		if r.Name == r.Person && r.Person != everywhere {
			if r.Target == "" {
				everywhere = r.Person
			}
			out.People = append(out.People, RevokedPerson{Person: &r.Person, ProviderArn: operation.Optional(r.Target), Time: &r.Created})
		}
	}
	return out, err
}
