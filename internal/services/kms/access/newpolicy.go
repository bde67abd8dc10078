package access

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// policyCause is the cause of a refusal of a policy. AWS's messages do not have it, so only the log and PolicyFindings show it.
type policyCause struct{ policy.Finding }

func (c policyCause) Error() string { return fmt.Sprintf("%.1000s", c.Finding) }

func malformed(message string, why policy.Finding) error {
	return fault.New("MalformedPolicyDocumentException", "%s", message).Because(policyCause{why})
}

const invalidPrincipals = "Policy contains a statement with one or more invalid principals."

// checkedPolicy is a valid key policy with the unique IDs of its principals.
type checkedPolicy struct {
	document string
	bound    map[string]string
	findings []policy.Finding
}

// put sets the policy of k.
func (p checkedPolicy) put(k *keys.Key) { k.Policy, k.Bound = p.document, p.bound }

// SetPolicy checks a policy from the request and sets it for the new key k. asked holds the condition keys of the
// request. primary is the policy of a replica's primary key, and empty for other keys.
func (s *Service) SetPolicy(ctx context.Context, call *operation.Call, k *keys.Key, asked []Condition, document, primary string, waived bool) error {
	q := To("CreateKey", append(With(ConditionPolicyName, keys.PolicyName), asked...)...)
	p, err := s.checkPolicy(s.newKeyContext(ctx, call, &q, &Target{ARN: k.ARN(), Account: k.Scope.Account}), document, primary, waived)
	if err == nil {
		p.put(k)
	}
	return err
}

// SetAdoptedPolicy is SetPolicy for a key that has no creator here, so nobody can be locked out.
// The policy may name principals that only the emulator has. They match nobody until they exist here.
func (s *Service) SetAdoptedPolicy(ctx context.Context, k *keys.Key, document string) error {
	p, err := s.examinePolicy(&keyContext{ctx: ctx, adopted: true}, document, "", true)
	if err == nil {
		p.put(k)
	}
	return err
}

// PolicyFindings returns why the caller's PutKeyPolicy would refuse a policy, and what never matches in it. Without a keyID, it does so
// for CreateKey. Callers who may not make that call get only the findings about the text, so they do not learn which principals exist.
func (s *Service) PolicyFindings(ctx context.Context, call *operation.Call, keyID, document string) ([]policy.Finding, error) {
	c, err := s.policyContext(ctx, call, keyID)
	if f, ok := fault.As(err); ok && f.Cause == nil {
		return policy.FindingsIn(policy.Resource, document), nil
	}
	if err != nil {
		return nil, err
	}
	var stored string
	if k := c.target.Key; k != nil {
		stored = k.Policy
	}
	p, err := s.examinePolicy(c, document, stored, false)
	if why, ok := errors.AsType[policyCause](err); ok {
		return append([]policy.Finding{why.Finding}, p.findings...), nil // a condition that never matches may be the cause of a lockout
	}
	if f, ok := fault.As(err); ok && f.Cause == nil {
		return []policy.Finding{{Text: f.Message, Refused: true}}, nil
	}
	return p.findings, err
}

// policyContext authorizes a call that would set the policy of a key, or of a new key with default properties, and returns its context.
func (s *Service) policyContext(ctx context.Context, call *operation.Call, keyID string) (*keyContext, error) {
	named := With(ConditionPolicyName, keys.PolicyName)
	if keyID == "" {
		q := To("CreateKey", append(named, s.Defaults("CreateKey")...)...)
		err := s.AuthorizeByIdentity(ctx, call, &q, &Target{ARN: "*", Account: call.Scope.Account})
		return s.newKeyContext(ctx, call, &q, &Target{ARN: call.Scope.Key("*"), Account: call.Scope.Account}), err
	}
	q := To("PutKeyPolicy", named...)
	k, err := s.Key(ctx, call, q, keyID)
	if err != nil {
		return nil, err
	}
	return s.newKeyContext(ctx, call, &q, &Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}), nil
}

// checkPolicy examines a policy that is about to be stored, and logs what never matches in it.
func (s *Service) checkPolicy(c *keyContext, document, stored string, waived bool) (checkedPolicy, error) {
	p, err := s.examinePolicy(c, document, stored, waived)
	if err != nil {
		return p, err
	}
	for _, f := range p.findings {
		s.Log.Warn("a new policy does not do what it says", "key", c.request.Resource, "finding", f.String())
	}
	return p, nil
}

// examinePolicy checks the size, syntax and principals of a new key policy. Unless waived is set, it also checks that the
// policy lets the caller replace it later. The conditions of the stored policy are accepted again.
func (s *Service) examinePolicy(c *keyContext, document, stored string, waived bool) (p checkedPolicy, err error) {
	if size := policy.Size(document); size > s.PolicyBytes {
		return p, exception.LimitExceeded("Keys support only policies up to %d characters long in this region. The supplied policy was %d characters long.",
			s.PolicyBytes, size)
	}
	compiled, err := compilePolicy(document, nil)
	if err != nil {
		return p, err
	}
	if err := compiled.Document.CheckElements(); err != nil {
		return p, refusedPolicy(document, err)
	}
	if refused := compiled.Document.IAMOnly(stored); len(refused) > 0 {
		return p, malformed(policy.IAMOnlyMessage, refused[0])
	}
	p.findings = compiled.Document.Findings(policy.Resource)
	p.bound, err = s.bind(c.ctx, compiled.Document, c.adopted)
	if err != nil {
		return p, err
	}
	compiled.Document.NameRoots()
	p.document = string(compiled.Document.JSON())
	if compiled, err = compilePolicy(p.document, p.bound); err != nil { // this form may be longer than the one that was put
		return p, err
	}
	if !waived {
		if why := policy.Lockout(compiled, &c.request); why != nil {
			return p, malformed("The new key policy will not allow you to update the key policy in the future.", *why)
		}
	}
	return p, c.failure
}

func compilePolicy(document string, bound map[string]string) (*policy.Policy, error) {
	compiled, err := policy.Compile(policy.Resource, keys.PolicyName, []byte(document), bound)
	if err != nil {
		return nil, refusedPolicy(document, err)
	}
	return compiled, nil
}

// refusedPolicy returns the exception for an error of package policy. Clients repeat calls after a MalformedPolicyDocumentException,
// because a new principal takes time to become visible at AWS.
func refusedPolicy(document string, err error) error {
	m, isMalformed := errors.AsType[*policy.Malformed](err)
	if !isMalformed {
		return exception.Internal("reading a key policy", err)
	}
	switch why := policy.Refusal(policy.Resource, document, err); m {
	case policy.ErrJSON:
		return malformed("", why) // AWS sends no message
	case policy.ErrPrincipalARN:
		return fault.New("InvalidArnException", "An ARN in the specified key policy is invalid.").Because(policyCause{why})
	default:
		return malformed(m.Reason, why)
	}
}

// bind returns the unique IDs of the users, roles and sessions in a policy. All principals must exist, unless
// allowAbsent is set. Binding prevents that a later principal with the same name gets access.
func (s *Service) bind(ctx context.Context, d *policy.Document, allowAbsent bool) (map[string]string, error) {
	if s.Directory == nil {
		return nil, nil
	}
	var bound map[string]string
	for i := range d.Statements {
		for _, name := range d.Statements[i].Principals.AWS {
			id, there, err := s.bound(ctx, name)
			switch {
			case err != nil:
				return nil, exception.Internal("looking up a principal", err)
			case !there && (!allowAbsent || strings.HasSuffix(name, ":root")): // a root matches by its number alone
				return nil, malformed(invalidPrincipals, d.AbsentPrincipal(i, name))
			case id != "":
				if bound == nil {
					bound = map[string]string{}
				}
				bound[name] = id
			}
		}
	}
	return bound, nil
}

// bound returns the unique ID for a principal. It is empty for names other than users, roles and sessions.
func (s *Service) bound(ctx context.Context, name string) (id string, there bool, err error) {
	switch {
	case name == "*":
		return "", true, nil
	case arn.IsAccount(name):
		name = arn.Root(name)
	case !arn.Is(name): // the unique ID of a deleted principal, as shownPolicy returns it
		_, there, err = s.Directory.Name(ctx, name)
		return "", there, err
	}
	if root, ok := arn.RootOf(name); ok && s.AbsentAccounts {
		if _, known, err := s.Directory.UniqueID(ctx, root); err != nil || !known {
			return "", true, err
		}
	}
	id, there, err = s.Directory.UniqueID(ctx, name)
	if keys.PrincipalKindOf(name) == keys.AccountPrincipal {
		id = ""
	}
	return id, there, err
}
