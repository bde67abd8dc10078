package access

import (
	"context"
	"strings"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// May reports whether the caller would be allowed an operation on a key. Operations that are not about a key have none.
func (s *Service) May(ctx context.Context, call *operation.Call, operation string, k *keys.Snapshot) (bool, error) {
	q, t := To(operation, s.Defaults(operation)...), Target{ARN: "*", Account: call.Scope.Account}
	if k != nil {
		t = Target{Key: k, ARN: k.ARN, Account: k.Scope.Account}
	}
	c := s.newKeyContext(ctx, call, &q, &t)
	c.request.ResourcePolicy = nil
	if c.allowedWithoutGrants() { // reading them can take a query for each key of a list
		return true, nil
	}
	if err := c.addKeyPolicy(); err != nil {
		return false, err
	}
	x, err := c.explained()
	return x.Allowed, err
}

// Explain describes a hypothetical call, to find out why it is allowed or denied.
type Explain struct {
	Principal *policy.Principal
	// Region of the call. If Key is an ARN, its Region is used instead.
	Region string
	// Action, such as "kms:Encrypt".
	Action string
	// Power is set if Action is not one of KMS, but a power of the installation, such as "keyward:ReadTrail".
	Power bool
	// Key is an ID, an alias or the ARN of either. It is empty for actions without a key.
	Key string
	// Context holds additional condition keys. They override the keys that the call would have.
	Context map[string][]string
	// EncryptionContext of the call, or nil.
	EncryptionContext map[string]string
}

// Explained is the result of Service.Explain.
type Explained struct {
	policy.Decision
	// Message is the error message of the call. It is empty if the call is allowed.
	Message string
	// Findings are what can never match in the policies that decided.
	Findings []string
	// KeyARN is empty unless Explain.Key is an alias of a key.
	KeyARN string
}

// actionsWithoutKey lists the actions that only IAM policies can allow (AWS KMS Developer Guide, "AWS KMS
// permissions").
var actionsWithoutKey = setOf("CreateKey", "GenerateRandom", "ListAliases", "ListKeys", "ListRetirableGrants", "ConnectCustomKeyStore",
	"CreateCustomKeyStore", "DeleteCustomKeyStore", "DescribeCustomKeyStores", "DisconnectCustomKeyStore", "UpdateCustomKeyStore")

// isOnKey reports whether policies of keys can allow an action. ReEncrypt is an operation with two actions.
func isOnKey(action string) bool {
	return fullNames()[action] != "" && action != "ReEncrypt" && !actionsWithoutKey[action]
}

// check rejects combinations that no call can have.
func (e *Explain) check(action string) error {
	onKey := isOnKey(action)
	switch {
	case !onKey && !actionsWithoutKey[action] && !e.Power:
		return exception.Invalid("%s is not a KMS action.", e.Action)
	case onKey && e.Key == "":
		return exception.Invalid("%s applies to a key: specify one.", e.Action)
	case !onKey && e.Key != "":
		return exception.Invalid("%s does not apply to a key: omit the key.", e.Action)
	default:
		return nil
	}
}

// Explain returns the decision for a call without making it. It returns a fault if the call would fail before its
// permission is checked, for example because the key does not exist.
func (s *Service) Explain(ctx context.Context, e Explain) (Explained, error) {
	action := strings.TrimPrefix(e.Action, "kms:")
	if err := e.check(action); err != nil {
		return Explained{}, err
	}
	call := e.call(s.Now())
	t, err := s.explainedKey(ctx, call, e.Key)
	if err != nil {
		return Explained{}, err
	}
	c, err := s.hypothetical(ctx, call, action, e.EncryptionContext, t)
	if err != nil {
		return Explained{}, err
	}
	if e.Power {
		c.request.Action, c.request.Power, c.request.ResourcePolicy = e.Action, true, nil
	}
	c.request.Context = override{e.Context, c.request.Context}
	x, err := c.explained()
	x.Findings = c.request.Findings() // without the policy of a key that the decision hides
	if t.Key != nil && strings.Contains(e.Key, keys.AliasPrefix) {
		x.KeyARN = t.Key.ARN
	}
	return x, err
}

// hypothetical returns the request for an action that is not performed.
func (s *Service) hypothetical(ctx context.Context, call *operation.Call, action string, encryptionContext map[string]string, t Target) (*keyContext, error) {
	q := Request{Operation: action, Accepts: ByAnyName, EncryptionContext: encryptionContext, Conditions: s.Defaults(action)}
	c := s.newKeyContext(ctx, call, &q, &t)
	err := c.addKeyPolicy()
	if actionsWithoutKey[action] || action == "RetireGrant" {
		c.request.ResourcePolicy = nil
	}
	return c, err
}

// call returns the call that e describes.
func (e *Explain) call(now time.Time) *operation.Call {
	scope := arn.Scope{Account: e.Principal.Account, Region: e.Region}
	if a, err := arn.Parse(e.Key); err == nil {
		scope.Region = a.Region
	}
	return &operation.Call{
		Scope: scope, Caller: e.Principal.Caller, Principal: e.Principal, Time: now, Event: &audit.Event{Caller: e.Principal.Caller},
	}
}

// explainedKey returns the target of the call.
func (s *Service) explainedKey(ctx context.Context, call *operation.Call, name string) (Target, error) {
	if name == "" {
		return Target{ARN: "*", Account: call.Scope.Account}, nil
	}
	return s.Resolve(ctx, call, name, ByAnyName)
}

func (c *keyContext) explained() (Explained, error) {
	d := policy.Evaluate(&c.request)
	if c.failure != nil {
		return Explained{}, c.failure
	}
	x := Explained{Decision: d}
	if !d.Allowed {
		x.Message = c.hideForeign(d).Message(&c.request, "")
	}
	return x, nil
}

// override is a policy.Context whose values take precedence over those in rest.
type override struct {
	values map[string][]string
	rest   policy.Context
}

// Lookup implements policy.Context.
func (g override) Lookup(key string) ([]string, bool) {
	for name, values := range g.values {
		if strings.EqualFold(name, key) {
			return values, true
		}
	}
	return g.rest.Lookup(key)
}
