package identity

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"time"

	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// principals makes principals from records.
type principals struct {
	Reader
	*compiledPolicies
	guardrails func(context.Context) (*policy.Guardrails, error)
}

func (s *Service) principals(from Reader) principals {
	guardrails := func(ctx context.Context) (*policy.Guardrails, error) { return s.guardrailsFrom(ctx, from) }
	return principals{from, &s.policies, guardrails}
}

// addOrganization adds what all principals of the organization share.
func (s principals) addOrganization(ctx context.Context, p *policy.Principal) (err error) {
	if p.Organization, err = s.Organization(ctx); err != nil {
		return err
	}
	p.Guardrails, err = s.guardrails(ctx)
	return err
}

// userPrincipal returns the principal for a user, or for the account's root user if id is the account's ID.
func (s principals) userPrincipal(ctx context.Context, account, id string) (*policy.Principal, error) {
	if id == account {
		p := rootPrincipal(account)
		return p, s.addOrganization(ctx, p)
	}
	user, err := s.EntityByID(ctx, id)
	if err != nil {
		return nil, err
	}
	p := &policy.Principal{
		Caller: policy.Caller{
			Type: policy.TypeUser, PrincipalID: user.ID, ARN: user.ARN(), Account: user.Account, UserName: user.Name,
		},
		Context: tagContext(user.Tags),
	}
	if err := s.addOrganization(ctx, p); err != nil {
		return nil, err
	}
	return p, s.addPolicies(ctx, p, user)
}

// rootPrincipal returns a root user. It has no policies, because it may do everything in its account.
func rootPrincipal(account string) *policy.Principal {
	return &policy.Principal{
		Caller:  policy.Caller{Type: policy.TypeRoot, PrincipalID: account, ARN: arn.Root(account), Account: account},
		Context: map[string][]string{},
	}
}

// addPolicies adds the policies and the boundary of a user or role, and the policies of the user's groups.
func (s principals) addPolicies(ctx context.Context, p *policy.Principal, e *Entity) error {
	if err := s.addIdentity(ctx, p, e); err != nil {
		return err
	}
	for _, name := range e.Groups {
		group, err := s.Entity(ctx, e.Account, Group, name)
		if err != nil {
			return missingReference("group "+name, err)
		}
		if err := s.addIdentity(ctx, p, group); err != nil {
			return err
		}
	}
	if e.Boundary == "" {
		return nil
	}
	document, err := s.managedDocument(ctx, e.Boundary)
	if err != nil {
		return err
	}
	p.Boundary, err = s.compile(policy.Boundary, e.Boundary, document)
	return err
}

func (s principals) addIdentity(ctx context.Context, p *policy.Principal, e *Entity) error {
	for _, name := range e.Attached {
		if strings.HasPrefix(name, LinkedPolicies) {
			continue
		}
		document, err := s.managedDocument(ctx, name)
		if err != nil {
			return err
		}
		compiled, err := s.compile(policy.Identity, name, document)
		if err != nil {
			return err
		}
		p.Identity = append(p.Identity, compiled)
	}
	for _, inline := range e.Inline {
		compiled, err := s.compile(policy.Identity, inline.Name, inline.Document)
		if err != nil {
			return err
		}
		p.Identity = append(p.Identity, compiled)
	}
	return nil
}

// missingReference returns an error that is not fault.ErrNotFound. If a record refers to a missing one, the store is
// inconsistent, and the caller did nothing wrong.
func missingReference(what string, err error) error {
	return fmt.Errorf("identity: reading %s: %s", what, err)
}

// managedDocument returns the default version's document of a managed policy.
func (s principals) managedDocument(ctx context.Context, name string) (string, error) {
	p, err := FindPolicy(ctx, s, name)
	if err != nil {
		return "", missingReference("policy "+name, err)
	}
	return p.document(), nil
}

// sessionPrincipal returns the principal of temporary credentials, with the current policies of its role or user.
func (s principals) sessionPrincipal(ctx context.Context, t *Session) (p *policy.Principal, err error) {
	if t.Kind == RoleSession {
		p, err = s.rolePrincipal(ctx, t)
	} else {
		p, err = s.userPrincipal(ctx, t.Account, t.PrincipalID)
	}
	if err != nil {
		return nil, err
	}
	if t.Kind == FederatedSession {
		federate(p, t)
	}
	if t.Kind == OwnerSession {
		p.UserName = t.Name // only for the audit log
	} else if p.Temporary == nil {
		p.Temporary = &policy.Credentials{Created: t.Created}
	}
	if t.isOperators() {
		p.Guardrails = nil
	}
	p.AccessKeyID = t.AccessKeyID
	p.Context["aws:tokenissuetime"] = []string{t.Created.UTC().Format(time.RFC3339)}
	p.Context[mfaPresent] = []string{"false"}
	addSession(p, t)
	return p, s.addSessionPolicies(ctx, p, t)
}

// OperatorPrefix begins the names of the sessions that operators open in teams' accounts. The accounts'
// own sessions cannot have a colon in their names.
const OperatorPrefix = "operator:"

// isOperators reports whether the session is exempt from guardrails, so that operators can examine and
// repair even a frozen or closed account.
func (t *Session) isOperators() bool {
	ofRoot := t.PrincipalID == t.Account && (t.Kind == OwnerSession || t.Kind == FederatedSession)
	return ofRoot && strings.HasPrefix(t.Name, OperatorPrefix)
}

// mfaPresent is "false" for temporary credentials, and absent for access keys.
const mfaPresent = "aws:multifactorauthpresent"

// InSession returns a copy of a principal from PrincipalNamed that signs with temporary credentials.
func InSession(p *policy.Principal) *policy.Principal {
	session := *p
	session.Context = map[string][]string{mfaPresent: {"false"}}
	maps.Copy(session.Context, p.Context)
	return &session
}

// SessionIssuers returns the IDs of the users and roles that now have federated users or sessions with tags.
func (s *Service) SessionIssuers(ctx context.Context) ([]string, error) {
	return s.config.Store.SessionIssuers(ctx, s.Now())
}

// FederatedBy returns a federated user of a user or root user, as if its session policy allowed everything.
func FederatedBy(user *policy.Principal, name string) *policy.Principal {
	p := InSession(user)
	federate(p, &Session{SessionFacts: SessionFacts{Name: name}})
	return p
}

// rolePrincipal returns the principal for a session of a role.
func (s principals) rolePrincipal(ctx context.Context, t *Session) (*policy.Principal, error) {
	role, err := s.EntityByID(ctx, t.PrincipalID)
	if err != nil {
		return nil, err
	}
	p := &policy.Principal{
		Caller: policy.Caller{
			Type: policy.TypeAssumedRole, PrincipalID: role.ID + ":" + t.Name,
			ARN: arn.STS(role.Account, "assumed-role/"+role.Name+"/"+t.Name), Account: role.Account,
			Temporary: &policy.Credentials{Created: t.Created, Provider: t.Provider, SourceIdentity: t.SourceIdentity, Issuer: &policy.Issuer{
				Type: "Role", PrincipalID: role.ID, ARN: role.ARN(), Account: role.Account, UserName: role.Name,
			}},
		},
		RoleARN: role.ARN(), RoleID: role.ID, Context: tagContext(role.Tags),
	}
	if err := s.addOrganization(ctx, p); err != nil {
		return nil, err
	}
	return p, s.addPolicies(ctx, p, role)
}

// federate converts a user principal into a federated user.
func federate(p *policy.Principal, t *Session) {
	user := p.Caller
	p.RoleARN, p.RoleID = user.ARN, user.PrincipalID
	p.Caller = policy.Caller{
		Type: policy.TypeFederatedUser, PrincipalID: user.Account + ":" + t.Name,
		ARN: arn.STS(user.Account, "federated-user/"+t.Name), Account: user.Account,
		Temporary: &policy.Credentials{Created: t.Created, Issuer: &policy.Issuer{
			Type: user.Type, PrincipalID: user.PrincipalID, ARN: user.ARN, Account: user.Account, UserName: user.UserName,
		}},
	}
}

// addSession adds the condition keys of a session. Session tags override role or user tags with the same key.
func addSession(p *policy.Principal, t *Session) {
	maps.Copy(p.Context, tagContext(t.Tags))
	for key, values := range t.Claims {
		p.Context[strings.ToLower(key)] = values
	}
	if t.Provider != "" {
		p.Context["aws:federatedprovider"] = []string{t.Provider}
	}
	if t.SourceIdentity != "" {
		p.Context["aws:sourceidentity"] = []string{t.SourceIdentity}
	}
}

// addSessionPolicies adds the session's policies.
func (s principals) addSessionPolicies(ctx context.Context, p *policy.Principal, t *Session) error {
	if !t.Scoped {
		return nil
	}
	p.Session = make([]*policy.Policy, 0, len(t.Managed)+len(t.Inline))
	for _, name := range t.Managed {
		m, err := FindPolicy(ctx, s, name)
		if err != nil {
			return err // the policy was deleted, so the session is no longer valid
		}
		compiled, err := s.compile(policy.Session, name, m.document())
		if err != nil {
			return err
		}
		p.Session = append(p.Session, compiled)
	}
	for _, document := range t.Inline {
		compiled, err := s.compile(policy.Session, "session", document)
		if err != nil {
			return err
		}
		p.Session = append(p.Session, compiled)
	}
	return nil
}

// tagContext returns the condition keys for a principal's tags.
func tagContext(tags []Tag) map[string][]string {
	keys := make(map[string][]string, len(tags)+4)
	for _, t := range tags {
		keys["aws:principaltag/"+strings.ToLower(t.Key)] = []string{t.Value}
	}
	return keys
}

// explainSession is the session name that PrincipalNamed uses for a role.
const explainSession = "explain"

// PrincipalNamed returns the principal with an ARN as if it signed a request now: a user, a root user or a session of a
// role. It has no session policies and no credentials. For the ARN of a role it returns a session of the role. The
// error is fault.ErrNotFound if there is no such principal.
func (s *Service) PrincipalNamed(ctx context.Context, name string) (*policy.Principal, error) {
	return s.principals(s).named(ctx, name)
}

func (s principals) named(ctx context.Context, name string) (*policy.Principal, error) {
	id, err := FindID(ctx, s, name)
	if err != nil {
		return nil, err
	}
	a, err := arn.Parse(name)
	if err != nil {
		return nil, err
	}
	id, session, isSession := strings.Cut(id, ":")
	switch {
	case strings.HasPrefix(a.Resource, "role/"):
		session = explainSession
	case a.Service == "iam":
		return s.userPrincipal(ctx, a.Account, id)
	case !isSession || strings.HasPrefix(a.Resource, "federated-user/"):
		return nil, fault.ErrNotFound // the permissions of a federated user depend on its session
	}
	return s.rolePrincipal(ctx, &Session{Account: a.Account, PrincipalID: id, SessionFacts: SessionFacts{Kind: RoleSession, Name: session}})
}
