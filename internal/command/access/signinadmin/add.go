package signinadmin

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/aws/aws-sdk-go-v2/service/iam"
	"github.com/aws/aws-sdk-go-v2/service/iam/types"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/base/terminal"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// Request describes a provider. Settings that are empty keep their values or defaults.
type Request struct {
	Issuer string
	signin.Settings
	Secret      secret.Bytes
	Authorities string // the provider's private CAs in PEM
	Groups      []Pair // each group gets exactly the roles that are paired with it; other groups keep theirs
	Policies    []Pair // names or ARNs of managed policies to attach
}

// Pair is a group or a policy, and a role.
type Pair struct{ Name, Role string }

// Add registers or changes a provider, and gives roles to its groups. It creates missing roles, and returns the provider's settings.
func (a *Account) Add(ctx context.Context, q Request) (s signin.Settings, err error) {
	configuration, err := a.discover(ctx, q)
	if err != nil {
		return s, err
	}
	p, exists, err := a.provider(ctx, q.Issuer)
	if err != nil {
		return s, err
	}
	old, known := signin.SettingsOf(p)
	// The client is stored before the tags, so an interrupted command may have left a provider without them.
	complete := old.URL == "" || slices.ContainsFunc(p.Tags, func(t identity.Tag) bool { return t.Key == signin.TagScopes })
	known = known && complete
	s = q.settings(old, known, configuration)
	if err := cmp.Or(q.checkClient(p, old, s), checkTagValues(s)); err != nil {
		return s, err
	}
	roles, err := a.rolesAfter(ctx, p, q, s)
	if err != nil {
		return s, err
	}
	policies, err := a.findPolicies(ctx, q.Policies, roles)
	if err != nil {
		return s, err
	}
	if q.Authorities != "" {
		if err := a.putAuthorities(ctx, q, p, exists); err != nil {
			return s, err
		}
	}
	changesClient := q.URL != "" || s.Client != old.Client || !q.Secret.Empty()
	if s.URL != "" && changesClient {
		if p, err = a.putClient(ctx, q, s); err != nil {
			return s, err
		}
	}
	if err := a.register(ctx, q.Issuer, p, exists, s); err != nil {
		return s, err
	}
	if err := a.mapGroups(ctx, roles, q.Groups); err != nil {
		return s, err
	}
	if err := a.attach(ctx, policies); err != nil {
		return s, err
	}
	if !known || q.NameClaim+q.Unverified != "" {
		a.explainNames(old, s, known)
	}
	if !known || old.URL != s.URL || q.Scopes != nil || configuration.HasScope(oidc.OfflineAccess) {
		a.explainRenewal(q.Issuer, s, configuration)
	}
	if known && old.URL != s.URL {
		a.explainMove(old, s)
	}
	for _, r := range roles {
		if r.HasOther(policy.Allow) {
			a.say("Warning: another statement in the trust policy of the role %s allows this provider, possibly "+
				"without requiring a group.", r.name)
		}
	}
	return s, nil
}

// rolesAfter returns the existing roles and those that the request creates, with the provider's new settings. It stores nothing.
func (a *Account) rolesAfter(ctx context.Context, p *identity.Provider, q Request, s signin.Settings) ([]role, error) {
	roles, err := a.roles(ctx, p)
	if err != nil {
		return nil, err
	}
	for _, g := range q.Groups {
		if !slices.ContainsFunc(roles, named(g.Role)) {
			trust, _ := signin.ParseTrust(p, "") // an empty text is valid
			roles = append(roles, role{name: g.Role, Trust: trust})
		}
	}
	for _, r := range roles {
		if err := q.checkTags(r, s); err != nil {
			return nil, err
		}
		r.Use(s)
	}
	return roles, nil
}

func (a *Account) attach(ctx context.Context, policies []Pair) error {
	for _, managed := range policies {
		if _, err := a.iam.AttachRolePolicy(ctx, &iam.AttachRolePolicyInput{RoleName: &managed.Role, PolicyArn: &managed.Name}); err != nil {
			return failed("attaching a policy to the role "+managed.Role, err)
		}
		a.say("The role %s has the policy %s.", managed.Role, managed.Name)
	}
	return nil
}

// settings returns a provider's settings after the request. Unless the provider is known, old has the defaults.
func (q Request) settings(old signin.Settings, known bool, configuration oidc.Configuration) signin.Settings {
	s := signin.Settings{
		URL: cmp.Or(q.URL, old.URL), Client: cmp.Or(q.Client, old.Client), Name: cmp.Or(q.Name, old.Name), Scopes: q.scopes(old, known, configuration),
		NameClaim: cmp.Or(q.NameClaim, old.NameClaim), GroupsClaim: cmp.Or(q.GroupsClaim, old.GroupsClaim), Unverified: cmp.Or(q.Unverified, old.Unverified),
		Userinfo: cmp.Or(q.Userinfo, old.Userinfo),
	}
	// If the address is chosen on purpose, nobody gets another name. But a repeated command must not lock out people who already have one.
	repeated := known && old.NameClaim == "email"
	if q.NameClaim == "email" && q.Unverified == "" && !repeated {
		s.Unverified = signin.RefuseUnverified
	}
	return s
}

// explainNames prints how new settings name people. known is set if the provider had the old ones.
func (a *Account) explainNames(old, s signin.Settings, known bool) {
	const allow = "If users cannot edit their email addresses, add --unverified-email allow."
	switch {
	case s.NameClaim != "email":
	case s.Unverified == signin.RefuseUnverified:
		a.say("Users can sign in only if the provider has verified their email address (email_verified). %s", allow)
	case s.Unverified == signin.AllowUnverified:
		a.say("Users are identified by email address even if it is unverified. Anyone who can edit an address at the " +
			"provider can impersonate another user.")
	default:
		a.say("Users are identified by email address only if the provider has verified it (email_verified). Other "+
			"users are named sub,ID. %s", allow)
	}
	allowed := func(s signin.Settings) bool { return s.NameClaim == "email" && s.Unverified == signin.AllowUnverified }
	renames := old.NameClaim != s.NameClaim || allowed(old) != allowed(s)
	if known && renames {
		a.say("Warning: user names may change at the next sign-in. Add the new names to all policies and grants that " +
			"refer to these users, including Deny statements.")
	}
}

// checkTags returns an error if the provider's tags would change whom a role trusts. Only the request may do that.
func (q Request) checkTags(r role, s signin.Settings) error {
	const differs = "the role %s trusts the %s %q, but the provider's tags specify %q; find out who changed them, " +
		"and choose one, as in %s"
	switch client, claim := r.Trusted(); {
	case q.Client == "" && client != s.Client:
		return fmt.Errorf(differs, r.name, "client", client, s.Client, terminal.Command("--client-id", client))
	case q.GroupsClaim == "" && claim != s.GroupsClaim:
		return fmt.Errorf(differs, r.name, "groups claim", claim, s.GroupsClaim, terminal.Command("--groups-claim", claim))
	default:
		return nil
	}
}

// named matches a role. IAM ignores the case of names.
func named(name string) func(role) bool {
	return func(r role) bool { return strings.EqualFold(r.name, name) }
}

// discover reads a provider's configuration and keys as the server will.
func (a *Account) discover(ctx context.Context, q Request) (c oidc.Configuration, err error) {
	issuer := q.Issuer
	if oidc.CheckIssuer(issuer) != nil {
		return c, fmt.Errorf("--issuer must be an https:// URL without a query, such as https://login.example.com/realms/staff, not %q", issuer)
	}
	c, err = a.configuration(ctx, q)
	wrong, isWrong := errors.AsType[*oidc.WrongIssuerError](err)
	_, unknown := errors.AsType[x509.UnknownAuthorityError](err)
	switch {
	case isWrong && strings.Contains(wrong.Actual, "{tenantid}"):
		return c, fmt.Errorf("wrong issuer: %s is the multi-tenant Entra ID endpoint; specify your tenant ID as in %q", issuer, wrong.Actual)
	case isWrong:
		return c, fmt.Errorf("wrong issuer: the provider at %s reports its issuer as %q; use --issuer %s",
			issuer, wrong.Actual, terminal.Word(wrong.Actual))
	case unknown:
		return c, fmt.Errorf("the certificate of %s is from an unknown authority; add --ca-file with a PEM file that has the authority's certificate", issuer)
	case errors.Is(err, oidc.ErrUnreachable):
		return c, fmt.Errorf("nothing was changed: %w; try again when the provider is available", err)
	case err != nil:
		return c, fmt.Errorf("%s is not the issuer of a usable OpenID Connect provider: %w", issuer, err)
	case c.Issuer != issuer:
		return c, fmt.Errorf("wrong issuer: this is the URL of the provider's configuration; use --issuer %s", terminal.Word(c.Issuer))
	default:
		return c, nil
	}
}

// findPolicies replaces the names of policies by their ARNs. The policies must exist, and their roles must be among roles.
func (a *Account) findPolicies(ctx context.Context, policies []Pair, roles []role) (found []Pair, err error) {
	for _, p := range policies {
		if !slices.ContainsFunc(roles, named(p.Role)) {
			return nil, fmt.Errorf("there is no role %s for the policy %s; create it with --group GROUP=%[1]s", p.Role, p.Name)
		}
		ofAWS := identity.AWSPolicyARN(p.Name)
		if ofAWS == arn.IAM("aws", "policy/"+p.Name) {
			p.Name = ofAWS
		} else if !arn.Is(p.Name) {
			p.Name = arn.IAM(a.id, "policy/"+p.Name)
		}
		if _, err := a.iam.GetPolicy(ctx, &iam.GetPolicyInput{PolicyArn: &p.Name}); isMissing(err) && ofAWS != "" {
			p.Name = ofAWS // named without its path, so a policy of the account comes first
		} else if isMissing(err) {
			return nil, fmt.Errorf("there is no policy %s; list the policies with: aws iam list-policies", p.Name)
		} else if err != nil {
			return nil, failed("reading the policy "+p.Name, err)
		}
		found = append(found, p)
	}
	return found, nil
}

func checkTagValues(s signin.Settings) error {
	for _, t := range s.Tags() {
		if !signin.IsTagValue(t.Value) {
			return fmt.Errorf("%q cannot be stored in the provider's tag %s; use at most 256 letters, digits, spaces and _.:/=+-@", t.Value, t.Key)
		}
	}
	return nil
}

// register stores the settings of a provider that IAM has. Unless the provider existed before the command, it is reported as new.
func (a *Account) register(ctx context.Context, issuer string, p *identity.Provider, existed bool, s signin.Settings) (err error) {
	old, _ := signin.SettingsOf(p)
	var tags []types.Tag
	for _, t := range s.Tags() {
		// Providers of earlier releases lack these tags, and a repeated command must not need the permission to add them.
		optional := t.Key == signin.TagUnverified || t.Key == signin.TagUserinfo
		unchanged := optional && slices.Contains(old.Tags(), t)
		if !slices.Contains(p.Tags, t) && !unchanged {
			tags = append(tags, types.Tag{Key: &t.Key, Value: &t.Value})
		}
	}
	name, verb := new(p.ARN()), "Changed"
	if !existed {
		verb = "Registered"
	}
	switch {
	case !slices.Contains(p.Clients, s.Client):
		_, err = a.iam.AddClientIDToOpenIDConnectProvider(ctx, &iam.AddClientIDToOpenIDConnectProviderInput{OpenIDConnectProviderArn: name, ClientID: &s.Client})
	case len(tags) == 0:
		return nil
	}
	if err == nil && len(tags) > 0 {
		_, err = a.iam.TagOpenIDConnectProvider(ctx, &iam.TagOpenIDConnectProviderInput{OpenIDConnectProviderArn: name, Tags: tags})
	}
	if err != nil {
		return failed("registering the provider "+issuer, err)
	}
	a.say("%s the provider %s as %q.", verb, issuer, s.Name)
	return nil
}

// mapGroups gives the groups their roles, and takes all others from them. It changes each role once: without groups in between, the role
// would lose its statement with the conditions that were added to it.
func (a *Account) mapGroups(ctx context.Context, roles []role, groups []Pair) error {
	for _, losing := range []bool{true, false} {
		for i, r := range roles {
			after := slices.DeleteFunc(r.Groups(), func(group string) bool {
				return slices.ContainsFunc(groups, func(g Pair) bool { return g.Name == group })
			})
			for _, g := range groups {
				if named(g.Role)(r) {
					after = append(after, g.Name)
				}
			}
			if losing != slices.ContainsFunc(r.Groups(), func(group string) bool { return !slices.Contains(after, group) }) {
				continue
			}
			if err := a.setGroups(ctx, &roles[i], after); err != nil {
				return err
			}
		}
	}
	return nil
}
