package sts

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oidc"
	"keyward/internal/services/identity/signin"
)

// errWebIdentity is the answer to all forbidden requests. It gives no reason, because the caller is not part of the
// account.
var errWebIdentity = iam.AccessDenied("Not authorized to perform sts:AssumeRoleWithWebIdentity")

func invalidToken(format string, args ...any) *fault.Error {
	return fault.New("InvalidIdentityToken", format, args...)
}

// assumeWithClaims opens a session of a role for the subject of a verified token.
func (s sessions) assumeWithClaims(
	ctx context.Context, c *operation.Call, in *sts.AssumeRoleWithWebIdentityInput, p *identity.Provider, claims *claims,
) (*sts.AssumeRoleWithWebIdentityOutput, error) {
	identifyCaller(c, p, claims)
	if err := claims.session.checkRole(*in.RoleArn); err != nil {
		return nil, err
	}
	name, err := claims.sessionName(in.RoleSessionName)
	if err != nil {
		return nil, err
	}
	longest, err := claims.session.longestSession()
	if err != nil {
		return nil, err
	}
	role, err := identity.FindEntity(ctx, s, *in.RoleArn)
	if errors.Is(err, fault.ErrNotFound) {
		claims.noRole = true
		return nil, claims.refusal()
	}
	if err != nil {
		return nil, err
	}
	facts, err := claims.facts(p, name)
	if err != nil {
		return nil, err
	}
	// People sign in only to the management account, which has no guardrails.
	if claims.guardrails, err = s.Guardrails(ctx); err != nil {
		return nil, err
	}
	if claims.organization, err = s.Organization(ctx); err != nil {
		return nil, err
	}
	if err := claims.admit(c, role, p, &facts); err != nil {
		return nil, err
	}
	// Anybody can get a token from a public provider, so only the trust policy makes this the account's call.
	operation.SetOwner(ctx, operation.Owner{Account: p.Account, ID: role.ID})
	c.Event.Response.Add("subjectFromWebIdentityToken", claims.Subject)
	c.Event.Response.Add("provider", p.ARN())
	c.Event.Response.Add("audience", claims.audience)
	a, err := s.startSession(ctx, c, role, facts, sessionRequest{
		seconds: in.DurationSeconds, longest: longest, policy: in.Policy, arns: in.PolicyArns,
		check: func(from identity.Tx) error { return claims.checkRevocations(ctx, from, p, role.ID) },
	})
	return &sts.AssumeRoleWithWebIdentityOutput{
		AssumedRoleUser: a.user, Credentials: a.credentials, Provider: aws.String(p.ARN()),
		Audience: aws.String(claims.audience), SubjectFromWebIdentityToken: aws.String(claims.Subject),
		SourceIdentity: operation.Optional(facts.SourceIdentity),
	}, err
}

// admit returns an error unless the role trusts the token. It completes the session's facts and the call's event.
func (c *claims) admit(call *operation.Call, role *identity.Entity, p *identity.Provider, facts *identity.SessionFacts) error {
	c.session.addToEvent(call)
	if trusted, err := c.trustedBy(call, role, p, facts); !trusted {
		return cmp.Or(err, c.refusal())
	}
	if c.person != nil {
		// The caller chooses the names of further sessions in a role chain, but cannot change their source identity.
		facts.SourceIdentity = cmp.Or(facts.SourceIdentity, facts.Name)
		call.Event.Request.AddOnce("roleSessionName", facts.Name)
		// An administrator may know only the address, which need not be verified. The event connects it with the name in the person's other events.
		if address := c.session.trust["email"]; address != "" {
			call.Event.Additional.AddOnce("email", address)
			call.Event.Additional.AddOnce("sourceIdentity", facts.SourceIdentity)
		}
	}
	return call.Allow()
}

// identifyCaller sets the caller in the call and its event after the token was verified. The event belongs to the
// provider's account, which is also the role's.
func identifyCaller(c *operation.Call, p *identity.Provider, claims *claims) {
	c.Caller = policy.Caller{
		Type: policy.TypeWebIdentity, Account: p.Account, UserName: claims.Subject,
		PrincipalID: p.ARN() + ":" + claims.audience + ":" + claims.Subject,
		Temporary:   &policy.Credentials{Provider: p.ARN()},
	}
	c.Scope.Account, c.Event.Caller = p.Account, c.Caller
	if claims.person != nil && claims.person.Name != "" {
		c.Event.Additional.AddOnce("person", claims.person.Name)
	}
}

// trustedBy reports whether the token may open a session of a role. Only the trust policy decides, because the caller has no policies.
func (c *claims) trustedBy(call *operation.Call, role *identity.Entity, p *identity.Provider, facts *identity.SessionFacts) (bool, error) {
	caller := &policy.Principal{Caller: call.Caller, Context: map[string][]string{"aws:federatedprovider": {facts.Provider}}}
	caller.Guardrails = c.guardrails
	for key, values := range facts.Claims {
		caller.Context[strings.ToLower(key)] = values
	}
	keys := assumeKeys(role, facts)
	c.addTrustKeys(keys, p)
	if id, _, ok := strings.Cut(c.organization, "/"); ok { // the role is in it, although the caller is not
		keys["aws:resourceorgid"] = []string{id}
		keys["aws:resourceorgpaths"] = []string{c.organization}
	}
	var err error
	c.denied, err = deniedRequest(call, caller, role, facts, "sts:AssumeRoleWithWebIdentity", keys)
	return err == nil && c.denied == nil, err
}

// claims contains the verified claims of a token, and the values that keyward derives from them.
type claims struct {
	*oidc.Claims
	audience     string // the provider's client ID that the token was issued for
	session      assertions
	guardrails   *policy.Guardrails
	organization string
	person       *signin.Person // nil unless the token is one of a sign-in

	// Reasons of a refusal, which only the log shows.
	denied *policy.Request // by the trust policy
	noRole bool
}

// newClaims reads the assertions among verified claims.
func newClaims(verified *oidc.Claims) (*claims, error) {
	c := &claims{Claims: verified}
	if err := json.Unmarshal(verified.JSON, &c.session); err != nil {
		return nil, invalidToken("A claim of the token that describes the session cannot be read.").Because(err)
	}
	return c, nil
}

// sessionName returns the name of the session. People who sign in cannot choose it.
func (c *claims) sessionName(requested *string) (string, error) {
	switch {
	case c.person == nil || c.session.name != nil:
		return c.session.sessionName(requested)
	case c.person.Refusal != "":
		return "", iam.AccessDenied("%s", c.person.Refusal)
	case requested != nil && *requested != c.person.SessionName:
		return "", iam.ValidationError("RoleSessionName must be %s, because sign-in sessions are named after the user", c.person.SessionName)
	default:
		return c.person.SessionName, nil
	}
}

// facts returns the facts of the token's sessions.
func (c *claims) facts(p *identity.Provider, name string) (identity.SessionFacts, error) {
	facts := identity.SessionFacts{
		Kind: identity.RoleSession, Name: name, Provider: p.ARN(), Claims: c.keys(p), Lineage: &identity.Lineage{Holder: c.holder(p)},
	}
	err := c.session.fill(&facts)
	return facts, err
}

// refusal returns the answer to a forbidden request. It is the same whether or not the role exists.
func (c *claims) refusal() error {
	if c.person == nil {
		return errWebIdentity
	}
	return iam.AccessDenied("%s. %s", errWebIdentity.Message, c.person.DescribeGroups())
}

// keys returns the condition keys of a provider's tokens that the session keeps.
func (c *claims) keys(p *identity.Provider) map[string][]string {
	keys := map[string][]string{p.URL + ":aud": {c.audience}, p.URL + ":sub": {c.Subject}}
	if len(c.AMR) > 0 {
		keys[p.URL+":amr"] = c.AMR
	}
	return keys
}

// trustClaims are claims that trust policies can use as condition keys (IAM User Guide, "Available keys for AWS OIDC federation"). AWS has
// each of them for one provider, in this order: any provider, GitHub, GitLab.com, Buildkite, CircleCI and Oracle Cloud.
var trustClaims = []string{
	"email",
	"actor", "actor_id", "enterprise_id", "environment", "job_workflow_ref", "ref", "repository", "repository_id", "repository_owner_id", "workflow",
	"namespace_id", "pipeline_source", "project_id", "ref_protected", "runner_environment", "user_access_level", "user_email", "user_id", "user_login",
	"build_branch", "cluster_id", "cluster_name", "organization_id", "organization_slug", "pipeline_id", "pipeline_slug",
	"oidc.circleci.com/project-id",
	"rpst_id",
}

// addTrustKeys adds the condition keys that only the role's trust policy has.
func (c *claims) addTrustKeys(keys operation.Keys, p *identity.Provider) {
	keys[strings.ToLower(p.URL+":oaud")] = c.Audience
	for name, value := range c.session.trust {
		keys[strings.ToLower(p.URL+":"+name)] = []string{value}
	}
	if c.person != nil {
		maps.Copy(keys, c.person.Keys)
	}
	if c.session.roles != nil {
		keys["sts:roleauthorizedbyidp"] = []string{"true"}
	}
}

// verifyToken verifies a token with the keys of its provider, which must be registered in the account.
func (s sessions) verifyToken(ctx context.Context, account, token string) (*identity.Provider, *claims, error) {
	parsed, err := oidc.Parse(token)
	if errors.Is(err, oidc.ErrUnsigned) {
		return nil, nil, invalidToken("We don't accept unsigned JWTs")
	}
	if err != nil {
		return nil, nil, invalidToken("The ID Token provided is not a valid JWT. (You may see this error if you sent an Access Token)").Because(err)
	}
	p, err := s.Provider(ctx, account, identity.WithoutScheme(parsed.Issuer))
	otherIssuer := err == nil && parsed.Issuer != issuer(p)
	if otherIssuer || errors.Is(err, fault.ErrNotFound) {
		return nil, nil, invalidToken("No OpenIDConnect provider found in your account for %s", parsed.Issuer)
	}
	if err != nil {
		return nil, nil, err
	}
	verified, err := s.verifier(p).Verify(ctx, issuer(p), parsed)
	switch {
	case errors.Is(err, oidc.ErrUnreachable):
		return nil, nil, fault.New("IDPCommunicationError", "Error communicating with identity provider.").Because(err)
	case errors.Is(err, oidc.ErrSignature):
		return nil, nil, invalidToken("The web identity token provided could not be validated. " +
			"See the AssumeRoleWithWebIdentity documentation for requirements.")
	case err != nil:
		return nil, nil, invalidToken("Couldn't retrieve verification key from your identity provider, please reference " +
			"AssumeRoleWithWebIdentity documentation for requirements").Because(err)
	}
	isFor := func(client string) bool {
		return verified.AuthorizedParty == client || verified.Audience.Contains(client)
	}
	if r := p.Registration; r != nil && isFor(r.Client) {
		return nil, nil, errOnlyThroughInstallation(p.Registration.URL)
	}
	proven, err := newClaims(verified)
	if err != nil {
		return nil, nil, err
	}
	if err := proven.check(p, s.Now()); err != nil {
		return p, proven, err
	}
	if settings, ok := signin.SettingsOf(p); ok && proven.IssuedTo(settings.Client) {
		proven.person, err = settings.Person(proven.Subject, proven.JSON)
	}
	return p, proven, err
}

// issuer returns the issuer in the provider's tokens.
func issuer(p *identity.Provider) string {
	if p.Plain {
		return "http://" + p.URL
	}
	return "https://" + p.URL
}

// tokenLeeway is the accepted difference to the provider's clock (IAM User Guide, "OIDC federation").
const tokenLeeway = 5 * time.Minute

// check checks the times and the audience of a verified token.
func (c *claims) check(p *identity.Provider, now time.Time) error {
	if c.Expiry == nil || c.IssuedAt == nil || c.Subject == "" {
		return invalidToken("Missing a required claim: exp, iat, sub")
	}
	if ends := c.Expiry.Time(); !now.Before(ends.Add(tokenLeeway)) {
		return fault.New("ExpiredTokenException", "Token expired: current date/time %d must be before the expiration date/time %d",
			now.Unix(), ends.Unix())
	}
	early := c.NotBefore != nil && now.Add(tokenLeeway).Before(c.NotBefore.Time())
	if early || now.Add(tokenLeeway).Before(c.IssuedAt.Time()) {
		return invalidToken("Token is not valid yet")
	}
	for _, audience := range append([]string{c.AuthorizedParty}, c.Audience...) {
		if audience != "" && slices.Contains(p.Clients, audience) {
			c.audience = audience
			return nil
		}
	}
	return invalidToken("Incorrect token audience")
}

// Claims with which a provider limits the roles that a token is for, names the session and shortens it (AWS STS API Reference,
// AssumeRoleWithWebIdentity, RoleArn, RoleSessionName and DurationSeconds), sets session tags, in one object or one by one, and the source
// identity (IAM User Guide, "Pass session tags in AWS STS" and "Monitor and control actions taken with assumed roles").
const (
	rolesClaim          = "https://aws.amazon.com/roles"
	sessionNameClaim    = "https://aws.amazon.com/role_session_name"
	durationClaim       = "https://aws.amazon.com/session_duration"
	tagsClaim           = "https://aws.amazon.com/tags"
	principalTagClaim   = tagsClaim + "/principal_tags/"
	transitiveClaim     = tagsClaim + "/transitive_tag_keys"
	sourceIdentityClaim = "https://aws.amazon.com/source_identity"
)

// Limits of session tags in characters (IAM User Guide, "Pass session tags in AWS STS").
const (
	maxSessionTags = 50
	maxTagKey      = 128
	maxTagValue    = 256
)

var (
	tagText     = regexp.MustCompile(`^[\p{L}\p{Z}\p{N}_.:/=+\-@]*$`)
	sessionText = regexp.MustCompile(`^[\w+=,.@-]{2,64}$`) // names of sessions and source identities
)

// assertions are a token's values for the new session and for the decision about it. They must not be used before the token is verified.
type assertions struct {
	roles          texts       // ARNs of the only roles that the token may open a session of; nil without this limit
	name           *string     // nil if the request names the session
	duration       json.Number // limit of the session in seconds, which may be a JSON string; empty without this limit
	tags           []types.Tag
	transitive     []string
	sourceIdentity string
	trust          map[string]string // the claims in trustClaims that are strings
}

// texts is a JSON string or a list of strings.
type texts []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *texts) UnmarshalJSON(b []byte) error {
	var one string
	if json.Unmarshal(b, &one) == nil {
		*t = texts{one}
		return nil
	}
	return json.Unmarshal(b, (*[]string)(t))
}

// UnmarshalJSON reads the claims from all claims of a token.
func (a *assertions) UnmarshalJSON(b []byte) error {
	var all map[string]json.RawMessage
	if err := json.Unmarshal(b, &all); err != nil {
		return err
	}
	var tags struct {
		Principal  map[string]texts `json:"principal_tags"`
		Transitive []string         `json:"transitive_tag_keys"`
	}
	read := func(name string, into any) error {
		if all[name] == nil {
			return nil
		}
		return json.Unmarshal(all[name], into)
	}
	for name := range all {
		key, ok := strings.CutPrefix(name, principalTagClaim)
		if !ok {
			continue
		}
		var value texts
		if err := read(name, &value); err != nil {
			return err
		}
		a.tag(key, value)
	}
	for name, into := range map[string]any{
		rolesClaim: &a.roles, sessionNameClaim: &a.name, durationClaim: &a.duration, tagsClaim: &tags, transitiveClaim: &a.transitive,
		sourceIdentityClaim: &a.sourceIdentity,
	} {
		if err := read(name, into); err != nil {
			return err
		}
	}
	for key, value := range tags.Principal {
		a.tag(key, value)
	}
	a.trust = map[string]string{}
	for _, name := range trustClaims {
		var value *string
		if read(name, &value) == nil && value != nil {
			a.trust[name] = *value
		}
	}
	a.transitive = append(a.transitive, tags.Transitive...)
	slices.SortFunc(a.tags, func(x, y types.Tag) int { return strings.Compare(*x.Key, *y.Key) })
	return nil
}

// tag adds a tag. Without exactly one value it stays nil, and fill refuses it.
func (a *assertions) tag(key string, value texts) {
	t := types.Tag{Key: &key}
	if len(value) == 1 {
		t.Value = &value[0]
	}
	a.tags = append(a.tags, t)
}

// checkRole returns an error if the token is for other roles. Patterns and names of roles do not match.
func (a *assertions) checkRole(arn string) error {
	if a.roles != nil && !slices.Contains(a.roles, arn) {
		return invalidToken("The target role ARN is not present in the roles claim of the identity token")
	}
	return nil
}

// sessionName returns the name of the session. The token and the request may both contain it, but must agree.
func (a *assertions) sessionName(requested *string) (string, error) {
	switch {
	case a.name == nil && requested == nil:
		return "", iam.ValidationError("RoleSessionName is required, because the identity token does not contain the claim %s", sessionNameClaim)
	case a.name == nil:
		return *requested, nil
	case !sessionText.MatchString(*a.name):
		return "", invalidToken("The claim %s must match [a-zA-Z_0-9+=,.@-]{2,64}", sessionNameClaim)
	case requested != nil && *requested != *a.name:
		return "", iam.ValidationError("RoleSessionName does not match the claim %s of the identity token", sessionNameClaim)
	default:
		return *a.name, nil
	}
}

// longestSession returns the session's longest duration in seconds.
func (a *assertions) longestSession() (int32, error) {
	if a.duration == "" {
		return maxRoleDuration, nil
	}
	seconds, err := strconv.ParseInt(a.duration.String(), 10, 32)
	if err != nil || seconds < minRoleDuration || seconds > maxRoleDuration {
		return 0, invalidToken("The claim %s must be a whole number of seconds from %d to %d", durationClaim, minRoleDuration, maxRoleDuration)
	}
	return int32(seconds), nil
}

// fill checks the assertions of a verified token and adds them to the session's facts.
func (a *assertions) fill(facts *identity.SessionFacts) error {
	if len(a.tags) > maxSessionTags {
		return invalidToken("The token has more than %d session tags.", maxSessionTags)
	}
	for _, t := range a.tags {
		if t.Value == nil {
			return invalidToken("A session tag of the token does not have exactly one value.")
		}
		if *t.Key == "" || utf8.RuneCountInString(*t.Key) > maxTagKey || utf8.RuneCountInString(*t.Value) > maxTagValue ||
			!tagText.MatchString(*t.Key) || !tagText.MatchString(*t.Value) {
			return invalidToken("A session tag in the token is too long or contains an invalid character.")
		}
	}
	var err error
	facts.Tags, err = sessionTags(a.tags, a.transitive)
	if err != nil {
		return err
	}
	if a.sourceIdentity != "" && !sessionText.MatchString(a.sourceIdentity) {
		return invalidToken("The source identity of the token is not valid.")
	}
	facts.Transitive, facts.SourceIdentity = a.transitive, a.sourceIdentity
	return nil
}

// addToEvent adds the assertions to the call's event, because they are not parameters of the call.
func (a *assertions) addToEvent(c *operation.Call) {
	if len(a.tags) > 0 {
		tags := make(map[string]string, len(a.tags))
		for _, t := range a.tags {
			tags[*t.Key] = *t.Value
		}
		c.Event.Request.Add("principalTags", tags)
	}
	if len(a.transitive) > 0 {
		c.Event.Request.Add("transitiveTagKeys", a.transitive)
	}
	if a.name != nil {
		c.Event.Request.AddOnce("roleSessionName", *a.name)
	}
	if a.sourceIdentity != "" {
		c.Event.Request.Add("sourceIdentity", a.sourceIdentity)
	}
}
