package sts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"
	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
)

// Durations of a role's sessions in seconds (AWS STS API Reference, AssumeRole).
const (
	minRoleDuration     = 900
	defaultRoleDuration = 3600
	maxRoleDuration     = 43200
	chainedDuration     = int32(identity.MaxChained / time.Second)
)

// assumeRole opens a session of a role if the role's trust policy and the caller's own policies allow it. A missing
// role is refused like a forbidden one.
func (s sessions) assumeRole(ctx context.Context, c *operation.Call, in *sts.AssumeRoleInput) (*sts.AssumeRoleOutput, error) {
	if c.Caller.Type == policy.TypeRoot {
		return nil, iam.AccessDenied("Roles may not be assumed by root accounts.")
	}
	if err := refuseMFA(in.SerialNumber, in.TokenCode); err != nil {
		return nil, err
	}
	if _, err := roleAccount(*in.RoleArn); err != nil {
		return nil, err
	}
	tags, err := sessionTags(in.Tags, in.TransitiveTagKeys)
	if err != nil {
		return nil, err
	}
	facts := identity.SessionFacts{
		Kind: identity.RoleSession, Name: *in.RoleSessionName, Tags: tags, Transitive: in.TransitiveTagKeys, SourceIdentity: aws.ToString(in.SourceIdentity),
		Lineage: &identity.Lineage{},
	}
	chained, err := s.inheritSession(ctx, c, &facts)
	if err != nil {
		return nil, err
	}
	role, err := s.assumableRole(ctx, c, in, &facts)
	if err != nil {
		return nil, err
	}
	if err := c.Allow(); err != nil {
		return nil, err
	}
	if role.Account != c.Scope.Account { // IAM User Guide, "Logging IAM and AWS STS API calls with AWS CloudTrail"
		c.Event.Share(role.Account, uuid.NewString)
	}
	if facts.SourceIdentity != "" { // the request lacks an inherited one
		c.Event.Response.Add("sourceIdentity", facts.SourceIdentity)
	}
	a, err := s.startSession(ctx, c, role, facts, sessionRequest{
		seconds: in.DurationSeconds, longest: maxRoleDuration, chained: chained, policy: in.Policy, arns: in.PolicyArns,
	})
	return &sts.AssumeRoleOutput{AssumedRoleUser: a.user, Credentials: a.credentials, SourceIdentity: operation.Optional(facts.SourceIdentity)}, err
}

// sessionRequest holds the parameters of a new session.
type sessionRequest struct {
	seconds *int32
	longest int32 // limit of the session in seconds, which shortens it
	chained bool  // opened by another role's session
	policy  *string
	arns    []types.PolicyDescriptorType
	check   func(identity.Tx) error // see storeSession
}

// assumedSession is the part of an answer that describes a new session of a role.
type assumedSession struct {
	user        *types.AssumedRoleUser
	credentials *types.Credentials
}

// startSession opens a session of a role that the caller may assume.
func (s sessions) startSession(ctx context.Context, c *operation.Call, role *identity.Entity, facts identity.SessionFacts, q sessionRequest) (a assumedSession, err error) {
	c.AddResource("AWS::IAM::Role", role.ARN())
	seconds, err := sessionDuration(role, q)
	if err != nil {
		return a, err
	}
	session := s.newSession(role.Account, role.ID, seconds, facts)
	if err := s.setPolicies(ctx, session, q.policy, q.arns); err != nil {
		return a, err
	}
	a.user = assumedRole(c, role, session)
	a.credentials, err = s.storeSession(ctx, c, session, q.check)
	return a, err
}

// inheritSession copies the lineage, transitive tags and the source identity from the caller's session, and reports whether it is
// one of a role.
func (s sessions) inheritSession(ctx context.Context, c *operation.Call, facts *identity.SessionFacts) (chained bool, err error) {
	if c.Caller.Type != policy.TypeAssumedRole {
		return false, nil
	}
	parent, err := callingSession(ctx, s, c)
	if err != nil {
		return false, err
	}
	facts.Lineage = new(parent.Origin())
	if !slices.Contains(facts.Lineage.Roles, parent.PrincipalID) {
		facts.Lineage.Roles = append(facts.Lineage.Roles, parent.PrincipalID)
	}
	for _, t := range parent.Tags {
		if !slices.ContainsFunc(parent.Transitive, func(key string) bool { return strings.EqualFold(key, t.Key) }) {
			continue
		}
		if slices.ContainsFunc(facts.Tags, func(own identity.Tag) bool { return strings.EqualFold(own.Key, t.Key) }) {
			return true, invalidParameter("One of the specified transitive tag keys can't be set because it " +
				"conflicts with a transitive tag key from the calling session.")
		}
		facts.Tags, facts.Transitive = append(facts.Tags, t), append(facts.Transitive, t.Key)
	}
	switch {
	case parent.SourceIdentity == "":
	case facts.SourceIdentity == "", facts.SourceIdentity == parent.SourceIdentity:
		facts.SourceIdentity = parent.SourceIdentity
	default:
		return true, iam.ValidationError("The source identity is already set for this assume role session")
	}
	return true, nil
}

// roleAccount returns the account in a role's ARN. The role need not exist.
func roleAccount(name string) (string, error) {
	a, err := arn.Parse(name)
	switch {
	case err != nil:
		return "", iam.ValidationError("%s is invalid", name)
	case a.Service != "iam" || !strings.HasPrefix(a.Resource, "role/"):
		return "", iam.ValidationError("Request ARN is invalid")
	default:
		return a.Account, nil
	}
}

// assumableRole returns the role if the caller may assume it with these facts.
func (s sessions) assumableRole(ctx context.Context, c *operation.Call, in *sts.AssumeRoleInput, facts *identity.SessionFacts) (*identity.Entity, error) {
	keysFor := func(role *identity.Entity) operation.Keys {
		keys := assumeKeys(role, facts)
		if in.ExternalId != nil {
			keys["sts:externalid"] = []string{*in.ExternalId}
		}
		return keys
	}
	role, err := identity.FindEntity(ctx, s, *in.RoleArn)
	denied := &policy.Request{Action: "sts:AssumeRole"}
	if err == nil {
		denied, err = deniedRequest(c, c.Principal, role, facts, "sts:AssumeRole", keysFor(role))
	}
	if err == nil && denied == nil {
		denied, err = s.deniedPower(ctx, c, role, keysFor(role))
	}
	failed := err != nil && !errors.Is(err, fault.ErrNotFound)
	if denied == nil || failed {
		return role, err
	}
	if role == nil || role.Account != c.Scope.Account {
		// A role of another account is explained like a missing one: by the caller's own policies, and guardrails.
		account, _ := roleAccount(*in.RoleArn) // assumeRole has checked the ARN
		denied = &policy.Request{
			Principal: c.Principal, Action: denied.Action, Resource: *in.RoleArn, Context: c.Globals(c.Principal, account, keysFor(&identity.Entity{})),
			Account: account,
		}
	}
	if d := policy.Evaluate(denied); d.By.Kind.IsGuardrail() {
		return nil, c.Refuse(iam.AccessDenied("%s", d.Message(denied, "resource: "+denied.Resource)), denied)
	}

	// Like AWS, give no reason: the role may belong to another account.
	return nil, c.Refuse(iam.AccessDenied("User: %s is not authorized to perform: %s on resource: %s", c.Caller.ARN, denied.Action, denied.Resource), denied)
}

// deniedPower is like deniedRequest, for the installation-wide permission that an account's access role requires.
func (s sessions) deniedPower(
	ctx context.Context, c *operation.Call, role *identity.Entity, keys operation.Keys,
) (*policy.Request, error) {
	if needed, err := s.NeedsPowerToAssume(ctx, c.Caller.Account, role); err != nil || !needed {
		return nil, err
	}

	r := c.RequestFor(operation.Resource{
		ARN: role.ARN(), Owner: role.Account, Action: "sts:AssumeRole", Keys: keys, Power: true,
	})
	if policy.Evaluate(&r).Allowed {
		return nil, nil
	}
	return &r, nil
}

// deniedRequest returns the first request that the caller needs permission for and does not have, or nil. The role's trust policy and the
// caller's own policies decide.
func deniedRequest(
	c *operation.Call, caller *policy.Principal, role *identity.Entity, facts *identity.SessionFacts, op string, keys operation.Keys,
) (*policy.Request, error) {
	trust, err := policy.Compile(policy.Trust, role.Name, []byte(role.Role.Trust), role.Role.Bound)
	if err != nil {
		return nil, err
	}
	for _, action := range sessionActions(facts, op) {
		r := policy.Request{
			Principal: caller, Action: action, Resource: role.ARN(), Account: role.Account, AcrossAccounts: true,
			ResourcePolicy: trust, Context: c.Globals(caller, role.Account, keys),
		}
		if d := policy.Evaluate(&r); !d.Allowed {
			return &r, nil
		}
	}
	return nil, nil
}

// sessionActions returns the actions that need permission to open a session with these facts. Inherited tags and identities
// count like those in the request (IAM User Guide, "Monitor and control actions taken with assumed roles" and "Pass
// session tags in AWS STS"), so a role's trust policy controls which of them pass along a role chain.
func sessionActions(f *identity.SessionFacts, op string) []string {
	all := []string{op}
	if len(f.Tags) > 0 {
		all = append(all, "sts:TagSession")
	}
	if f.SourceIdentity != "" {
		all = append(all, "sts:SetSourceIdentity")
	}
	return all
}

// assumeKeys returns the condition keys for opening a session (IAM User Guide, "Available keys for AWS STS").
func assumeKeys(role *identity.Entity, facts *identity.SessionFacts) operation.Keys {
	keys := operation.Keys{"sts:rolesessionname": {facts.Name}}
	iam.AddResourceTags(keys, role.Tags)
	if facts.SourceIdentity != "" {
		keys["sts:sourceidentity"] = []string{facts.SourceIdentity}
	}
	if len(facts.Transitive) > 0 {
		keys["sts:transitivetagkeys"] = facts.Transitive
	}
	for _, t := range facts.Tags {
		keys.RequestTag(t.Key, t.Value)
	}
	return keys
}

func sessionDuration(role *identity.Entity, q sessionRequest) (int32, error) {
	seconds := cmp.Or(aws.ToInt32(q.seconds), min(defaultRoleDuration, role.Role.MaxSession))
	switch {
	case q.chained && seconds > chainedDuration:
		return 0, iam.ValidationError("The requested DurationSeconds exceeds the 1 hour session limit for roles assumed by role chaining.")
	case seconds > role.Role.MaxSession:
		return 0, iam.ValidationError("The requested DurationSeconds exceeds the MaxSessionDuration set for this role.")
	default:
		return min(seconds, q.longest), nil
	}
}

// assumedRole describes a session of a role for the answer, and adds it to the call's event.
func assumedRole(c *operation.Call, role *identity.Entity, t *identity.Session) *types.AssumedRoleUser {
	id, name := role.ID+":"+t.Name, arn.STS(role.Account, "assumed-role/"+role.Name+"/"+t.Name)
	c.Event.Response.Add("assumedRoleUser", audit.Members{{Name: "assumedRoleId", Value: id}, {Name: "arn", Value: name}})
	return &types.AssumedRoleUser{AssumedRoleId: aws.String(id), Arn: aws.String(name)}
}
