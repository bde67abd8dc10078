// Package sts implements AWS Security Token Service. It authorizes sessions of roles and users, and limits their duration, tags and policies.
package sts

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	iamtypes "github.com/aws/aws-sdk-go-v2/service/iam/types"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/aws-sdk-go-v2/service/sts/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/base/quota"
	"keyward/internal/services/identity"
	"keyward/internal/services/identity/iam"
	"keyward/internal/services/identity/oidc"
)

// API lists the operations of AWS Security Token Service (API version 2011-06-15).
func API(i *identity.Service, tokens *oidc.Verifier) operation.Service {
	s := sessions{i, tokens}
	web := &webIdentities{sessions: s, lines: quota.NewBuckets[share](maxBuckets)}
	return operation.Service{
		SigningName: "sts",
		EventSource: "sts.amazonaws.com",
		Admit:       admitToSTS,
		Rows: []operation.Row{
			operation.Read("GetCallerIdentity", getCallerIdentity).WithOwnAuthorization(),
			operation.Read("GetAccessKeyInfo", s.getAccessKeyInfo, "AccessKeyId"),
			operation.Read("GetSessionToken", s.getSessionToken, "DurationSeconds").WithOwnAuthorization(),
			operation.Read("GetFederationToken", s.getFederationToken, "Name", "Policy", "PolicyArns", "DurationSeconds", "Tags").WithResources(onFederatedUser),
			operation.Read("AssumeRole", s.assumeRole, "RoleArn", "RoleSessionName", "DurationSeconds", "ExternalId", "Policy",
				"PolicyArns", "Tags", "TransitiveTagKeys", "SourceIdentity").WithOwnAuthorization(),
			operation.Read("AssumeRoleWithWebIdentity", web.assumeRole, "RoleArn", "RoleSessionName", "DurationSeconds",
				"Policy", "PolicyArns").WithoutSignature(),
		},
	}
}

// sessions has the operations that open sessions.
type sessions struct {
	*identity.Service
	tokens *oidc.Verifier // verifies tokens of identity providers
}

// admitToSTS restricts sessions (IAM User Guide, "Compare AWS STS credentials"). Role sessions cannot open user
// sessions. User sessions can only assume roles. Federated users can do neither.
func admitToSTS(c *operation.Call, name string) error {
	admitted := c.Caller.Temporary == nil || name == "GetCallerIdentity" || name == "AssumeRoleWithWebIdentity"
	switch c.Caller.Type {
	case policy.TypeAssumedRole:
		opensUserSession := name == "GetSessionToken" || name == "GetFederationToken"
		admitted = admitted || !opensUserSession
	case policy.TypeUser, policy.TypeRoot:
		admitted = admitted || name == "AssumeRole"
	}
	if !admitted {
		return iam.AccessDenied("Cannot call %s with session credentials", name)
	}
	return nil
}

// GetCallerIdentityOutput has its members in the order of STS's answers.
type GetCallerIdentityOutput struct {
	Arn     string
	UserId  string //nolint:revive // the name in the protocol
	Account string
}

// getCallerIdentity needs no permission. Like AWS, it works even if a policy denies it.
func getCallerIdentity(_ context.Context, c *operation.Call, _ *sts.GetCallerIdentityInput) (*GetCallerIdentityOutput, error) {
	return &GetCallerIdentityOutput{Arn: c.Caller.ARN, UserId: c.Caller.PrincipalID, Account: c.Caller.Account}, nil
}

// getAccessKeyInfo knows only keys of this installation. AWS decodes the account from the ID of any key.
func (s sessions) getAccessKeyInfo(ctx context.Context, _ *operation.Call, in *sts.GetAccessKeyInfoInput) (*sts.GetAccessKeyInfoOutput, error) {
	account := ""
	if strings.HasPrefix(*in.AccessKeyId, identity.SessionPrefix) {
		session, err := s.Session(ctx, *in.AccessKeyId)
		if err == nil {
			account = session.Account
		} else if !errors.Is(err, fault.ErrNotFound) {
			return nil, err
		}
	} else {
		k, err := s.AccessKey(ctx, *in.AccessKeyId)
		if err == nil {
			account = k.Account
		} else if !errors.Is(err, fault.ErrNotFound) {
			return nil, err
		}
	}
	if account == "" {
		return nil, iam.ValidationError("Invalid AccessKeyId: %s", *in.AccessKeyId)
	}
	return &sts.GetAccessKeyInfoOutput{Account: aws.String(account)}, nil
}

// Session durations in seconds (AWS STS API Reference, GetSessionToken and GetFederationToken). Validation refuses more than 36 hours
// (sts-constraints.csv).
const (
	defaultDuration = 12 * 3600
	rootDuration    = 3600 // default and maximum for root users
)

// userSession returns a new session of the calling user or root user.
func (s sessions) userSession(c *operation.Call, kind identity.SessionKind, seconds *int32) *identity.Session {
	duration := cmp.Or(aws.ToInt32(seconds), defaultDuration)
	if c.Caller.Type == policy.TypeRoot {
		duration = min(duration, rootDuration)
	}
	return s.newSession(c.Scope.Account, c.Caller.PrincipalID, duration, identity.SessionFacts{Kind: kind})
}

func (s sessions) getSessionToken(ctx context.Context, c *operation.Call, in *sts.GetSessionTokenInput) (*sts.GetSessionTokenOutput, error) {
	if err := refuseMFA(in.SerialNumber, in.TokenCode); err != nil {
		return nil, err
	}
	credentials, err := s.storeSession(ctx, c, s.userSession(c, identity.UserSession, in.DurationSeconds), nil)
	return &sts.GetSessionTokenOutput{Credentials: credentials}, err
}

// refuseMFA refuses requests with an MFA code. There are no devices, so no code is valid.
func refuseMFA(serial, code *string) error {
	if serial != nil || code != nil {
		return iam.AccessDenied("MultiFactorAuthentication failed with invalid MFA one time pass code. ")
	}
	return nil
}

func onFederatedUser(_ context.Context, c *operation.Call, in any) ([]operation.Resource, error) {
	return []operation.Resource{federatedUser(c, in.(*sts.GetFederationTokenInput))}, nil
}

// federatedUser returns the resource that GetFederationToken needs permission for.
func federatedUser(c *operation.Call, in *sts.GetFederationTokenInput) operation.Resource {
	keys := operation.Keys{}
	for _, t := range in.Tags {
		keys.RequestTag(aws.ToString(t.Key), aws.ToString(t.Value))
	}
	return operation.Resource{ARN: arn.STS(c.Scope.Account, "federated-user/"+*in.Name), Keys: keys}
}

// checkTagSession checks the permission that session tags need in addition to that of the operation (IAM User Guide,
// "Pass session tags in AWS STS").
func checkTagSession(c *operation.Call, user operation.Resource) error {
	r := policy.Request{
		Principal: c.Principal, Action: "sts:TagSession", Resource: user.ARN, Context: c.Globals(c.Principal, c.Scope.Account, user.Keys),
	}
	if d := policy.Evaluate(&r); !d.Allowed {
		return c.Refuse(iam.AccessDenied("%s", d.Message(&r, "")), &r)
	}
	return nil
}

func (s sessions) getFederationToken(ctx context.Context, c *operation.Call, in *sts.GetFederationTokenInput) (*sts.GetFederationTokenOutput, error) {
	if len(in.Tags) > 0 {
		if err := checkTagSession(c, federatedUser(c, in)); err != nil {
			return nil, err
		}
	}
	session := s.userSession(c, identity.FederatedSession, in.DurationSeconds)
	session.Name = *in.Name
	if err := s.setPolicies(ctx, session, in.Policy, in.PolicyArns); err != nil {
		return nil, err
	}
	session.Scoped = true // without session policies, the session has no permissions
	var err error
	session.Tags, err = sessionTags(in.Tags, nil)
	if err != nil {
		return nil, err
	}
	id, name := session.Account+":"+session.Name, arn.STS(session.Account, "federated-user/"+session.Name)
	c.Event.Response.Add("federatedUser", audit.Members{{Name: "federatedUserId", Value: id}, {Name: "arn", Value: name}})
	credentials, err := s.storeSession(ctx, c, session, nil)
	return &sts.GetFederationTokenOutput{Credentials: credentials, FederatedUser: &types.FederatedUser{Arn: &name, FederatedUserId: &id}}, err
}

// maxSessionPolicies is the maximum number of managed policies for a session (IAM User Guide, "IAM and AWS STS
// quotas").
const maxSessionPolicies = 10

// setPolicies sets the session's policies. Later changes of managed policies affect the session.
func (s sessions) setPolicies(ctx context.Context, t *identity.Session, document *string, arns []types.PolicyDescriptorType) error {
	if document != nil {
		if _, err := policy.ParseSession([]byte(*document)); err != nil {
			return iam.MalformedPolicy(err)
		}
		t.Scoped, t.Inline = true, []string{*document}
	}
	if len(arns) > maxSessionPolicies {
		return iam.ValidationError("The limit of ARNs for the PolicyArns parameter was exceeded. %d ARNs can be requested at most in an API request.",
			maxSessionPolicies)
	}
	for _, p := range arns {
		if _, err := iam.AttachablePolicy(ctx, s, t.Account, aws.ToString(p.Arn)); err != nil {
			return err
		}
		t.Scoped, t.Managed = true, append(t.Managed, *p.Arn)
	}
	return nil
}

// sessionTags converts the tags of a session and checks that each transitive key has a tag.
func sessionTags(in []types.Tag, transitive []string) ([]identity.Tag, error) {
	asked := make([]iamtypes.Tag, len(in))
	for i, t := range in {
		asked[i] = iamtypes.Tag{Key: t.Key, Value: t.Value}
	}
	tags, err := iam.ParseTags(asked, iam.AnyCase)
	if f, refused := fault.As(err); refused {
		return nil, invalidParameter("%s", f.Message)
	}
	return tags, checkTransitive(tags, transitive)
}

// checkTransitive returns an error if a transitive key has no tag.
func checkTransitive(tags []identity.Tag, keys []string) error {
	for _, key := range keys {
		if !slices.ContainsFunc(tags, func(t identity.Tag) bool { return strings.EqualFold(t.Key, key) }) {
			return invalidParameter("The specified transitive tag key must be included in the requested tags.")
		}
	}
	return nil
}

func invalidParameter(format string, args ...any) *fault.Error {
	return fault.New("InvalidParameterValue", format, args...)
}

func (s sessions) newSession(account, principalID string, seconds int32, facts identity.SessionFacts) *identity.Session {
	now := s.Now()
	return &identity.Session{
		AccessKeyID: identity.NewID(identity.SessionPrefix), Account: account, PrincipalID: principalID,
		Created: now, Expires: now.Add(time.Duration(seconds) * time.Second).Truncate(time.Second), SessionFacts: facts,
	}
}

// callingSession returns the caller's session. It may have been revoked since the call was authenticated.
func callingSession(ctx context.Context, from identity.Reader, c *operation.Call) (*identity.Session, error) {
	t, err := from.Session(ctx, c.Caller.AccessKeyID)
	if errors.Is(err, fault.ErrNotFound) {
		return nil, iam.AccessDenied("An administrator has revoked the calling session.")
	}
	return t, err
}

// storeSession stores a session and returns its credentials, unless the calling session has ended or check fails. check may be nil.
func (s sessions) storeSession(ctx context.Context, c *operation.Call, t *identity.Session, check func(identity.Tx) error) (*types.Credentials, error) {
	plain, token, err := s.InsertSession(ctx, c.Event, t, func(from identity.Tx) (err error) {
		if check != nil {
			err = check(from)
		}
		if err == nil && strings.HasPrefix(c.Caller.AccessKeyID, identity.SessionPrefix) {
			_, err = callingSession(ctx, from, c)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return &types.Credentials{
		AccessKeyId: aws.String(t.AccessKeyID), SecretAccessKey: aws.String(string(plain.Expose())),
		SessionToken: aws.String(string(token.Expose())), Expiration: aws.Time(t.Expires),
	}, nil
}
