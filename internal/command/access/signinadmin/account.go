// Package signinadmin sets up the sign-in through identity providers, mostly with IAM's API. IAM has no transactions, so each change
// begins with the roles that lose a group, and can be repeated after an interruption.
package signinadmin

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/api/operatorclient"
	"keyward/internal/api/policy"
	"keyward/internal/base/terminal"
	"keyward/internal/operator"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/signin"
)

// Account is the caller's account.
type Account struct {
	id       string
	iam      *iam.Client
	operator *operatorclient.Client
	clients  []operator.SignInClient // when the account was opened
	out      io.Writer               // gets a line for each change
}

// Open returns the account of the credentials in config, which has these clients at its providers.
func Open(ctx context.Context, config aws.Config, clients []operator.SignInClient, out io.Writer) (*Account, error) {
	caller, err := sts.NewFromConfig(config).GetCallerIdentity(ctx, &sts.GetCallerIdentityInput{})
	if err != nil {
		return nil, failed("identifying the caller", err)
	}
	return &Account{aws.ToString(caller.Account), iam.NewFromConfig(config), operatorclient.New(config), clients, out}, nil
}

// failed describes the error of a call without the SDK's wrapping.
func failed(doing string, err error) error {
	if refused, ok := errors.AsType[smithy.APIError](err); ok {
		return fmt.Errorf("%s: %s: %s", doing, refused.ErrorCode(), refused.ErrorMessage())
	}
	return fmt.Errorf("%s: %w", doing, err)
}

func isMissing(err error) bool {
	refused, ok := errors.AsType[smithy.APIError](err)
	return ok && refused.ErrorCode() == "NoSuchEntity"
}

// say reports a change. A closed output must not interrupt the changes.
func (a *Account) say(format string, args ...any) {
	_, _ = fmt.Fprintln(a.out, terminal.Visible(fmt.Sprintf(format, args...)))
}

// provider returns the provider with an issuer, and reports whether IAM has it.
func (a *Account) provider(ctx context.Context, issuer string) (p *identity.Provider, exists bool, err error) {
	p = &identity.Provider{Account: a.id, URL: identity.WithoutScheme(issuer)}
	stored, err := a.iam.GetOpenIDConnectProvider(ctx, &iam.GetOpenIDConnectProviderInput{OpenIDConnectProviderArn: new(p.ARN())})
	if isMissing(err) {
		return p, false, nil
	}
	if err != nil {
		return nil, false, failed("reading the provider "+p.URL, err)
	}
	p.Clients = stored.ClientIDList
	if c := a.clientAt(p); c != nil {
		p.Registration = &identity.Registration{URL: *c.Url, Client: *c.ClientId}
	}
	for _, t := range stored.Tags {
		p.Tags = append(p.Tags, identity.Tag{Key: aws.ToString(t.Key), Value: aws.ToString(t.Value)})
	}
	return p, true, nil
}

// role is a role with its trust in one provider.
type role struct {
	name string
	*signin.Trust
	stored string // the policy as IAM has it; empty if the role must be created
}

// roles returns all roles, by name.
func (a *Account) roles(ctx context.Context, p *identity.Provider) (all []role, err error) {
	for pages := iam.NewListRolesPaginator(a.iam, &iam.ListRolesInput{}); pages.HasMorePages(); {
		page, err := pages.NextPage(ctx)
		if err != nil {
			return nil, failed("listing roles", err)
		}
		for _, r := range page.Roles {
			text, err := url.PathUnescape(aws.ToString(r.AssumeRolePolicyDocument))
			trust, invalid := signin.ParseTrust(p, text)
			if err := errors.Join(err, invalid); err != nil {
				return nil, fmt.Errorf("reading the trust policy of the role %s: %w", *r.RoleName, err)
			}
			all = append(all, role{*r.RoleName, trust, trust.String()})
		}
	}
	return all, nil
}

// setGroups gives a role to exactly these groups.
func (a *Account) setGroups(ctx context.Context, r *role, groups []string) (err error) {
	before := r.Groups()
	if len(before)+len(groups) == 0 {
		return nil
	}
	r.SetGroups(groups)
	text, verb := r.String(), "Changed"
	switch r.stored {
	case text:
		return nil
	case "":
		verb = "Created"
		_, err = a.iam.CreateRole(ctx, &iam.CreateRoleInput{RoleName: &r.name, AssumeRolePolicyDocument: &text})
	default:
		_, err = a.iam.UpdateAssumeRolePolicy(ctx, &iam.UpdateAssumeRolePolicyInput{RoleName: &r.name, PolicyDocument: &text})
	}
	if err != nil {
		return failed("writing the trust policy of the role "+r.name, err)
	}
	r.stored = text
	a.say("%s the role %s: %s.", verb, r.name, describe(r.Groups()))
	return nil
}

func describe(groups []string) string {
	if len(groups) == 0 {
		return "no group"
	}
	return "for " + terminal.Command(groups...)
}

// Provider is a provider with which people can sign in.
type Provider struct {
	Issuer string
	signin.Settings
	SignInClient *operator.SignInClient // nil if the provider has no URL
	Groups       []Pair
	OtherRoles   []string // whose trust policies allow the provider in another way
}

// List prints the providers for sign-in, with their settings and the roles of their groups.
func (a *Account) List(ctx context.Context) (listed []Provider, _ error) {
	all, err := a.iam.ListOpenIDConnectProviders(ctx, &iam.ListOpenIDConnectProvidersInput{})
	if err != nil {
		return nil, failed("listing providers", err)
	}
	for _, entry := range all.OpenIDConnectProviderList {
		_, address, _ := strings.Cut(aws.ToString(entry.Arn), ":oidc-provider/")
		p, _, err := a.provider(ctx, address)
		if err != nil {
			return nil, err
		}
		s, ok := signin.SettingsOf(p)
		if !ok {
			continue
		}
		roles, err := a.roles(ctx, p)
		if err != nil {
			return nil, err
		}
		lines := slices.Concat([][2]string{{"provider", p.URL}, {"name", s.Name}, {"client ID", s.Client}}, a.describeClient(p),
			[][2]string{{"scopes", strings.Join(s.Scopes, " ")}, {"name claim", s.NameClaim}, {"groups claim", s.GroupsClaim}})
		if s.NameClaim == "email" {
			lines = append(lines, [2]string{"unverified", s.Unverified})
		}
		if s.Userinfo == signin.SkipUserinfo {
			lines = append(lines, [2]string{"userinfo", s.Userinfo})
		}
		one := Provider{Issuer: p.URL, Settings: s, SignInClient: a.clientAt(p)}
		for _, r := range roles {
			for _, group := range r.Groups() {
				lines = append(lines, [2]string{"group", group + "=" + r.name})
				one.Groups = append(one.Groups, Pair{group, r.name})
			}
			if r.HasOther(policy.Allow) {
				lines = append(lines, [2]string{"other role", r.name + " (see its trust policy)"})
				one.OtherRoles = append(one.OtherRoles, r.name)
			}
		}
		listed = append(listed, one)
		for _, line := range lines {
			if _, err := fmt.Fprintf(a.out, "%-14s%s\n", line[0]+":", terminal.Visible(line[1])); err != nil {
				return nil, err
			}
		}
	}
	return listed, nil
}
