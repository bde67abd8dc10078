package access

import (
	"cmp"
	"context"
	"sync"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/fault"
	"keyward/internal/services/kms/exception"
	"keyward/internal/services/kms/keys"
)

// acrossAccounts lists the actions that can be allowed to other accounts (AWS KMS Developer Guide, "Allowing users in
// other accounts to use a KMS key").
var acrossAccounts = setOf("CreateGrant", "Decrypt", "DeriveSharedSecret", "DescribeKey", "Encapsulate", "Decapsulate", "Encrypt",
	"GenerateDataKey", "GenerateDataKeyPair", "GenerateDataKeyPairWithoutPlaintext", "GenerateDataKeyWithoutPlaintext", "GenerateMac",
	"GetKeyRotationStatus", "GetPublicKey", "ListGrants", "ReEncryptFrom", "ReEncryptTo", "RetireGrant", "RevokeGrant", "Sign", "Verify",
	"VerifyMac")

// unconstrained lists the actions without an encryption context. Grant constraints do not apply to them.
var unconstrained = setOf("CreateGrant", "DescribeKey", "RetireGrant")

func setOf(names ...string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, n := range names {
		set[n] = true
	}
	return set
}

// fullNames avoids concatenating "kms:" and the action for every request.
var fullNames = sync.OnceValue(func() map[string]string {
	names := map[string]string{}
	for name := range keys.Operations() {
		names[name] = "kms:" + name
	}
	for action := range acrossAccounts {
		names[action] = "kms:" + action
	}
	return names
})

func fullName(action string) string {
	if full, ok := fullNames()[action]; ok {
		return full
	}
	return "kms:" + action
}

// NoAccount owns resources that do not exist. It equals no real account ID.
const NoAccount = "none"

// principal returns the caller with its policies.
func principal(call *operation.Call) *policy.Principal {
	if call.Principal != nil {
		return call.Principal
	}
	return &policy.Principal{Caller: call.Caller}
}

// Authorize checks whether the caller may perform the requested action on t. The result for a missing key in another
// account is the same as for a key that the caller may not use.
func (s *Service) Authorize(ctx context.Context, call *operation.Call, q *Request, t *Target) error {
	c := s.newKeyContext(ctx, call, q, t)

	// These calls remove grants from the cache. A caller that is also their grantee would reread all of them each time.
	changesGrants := q.Operation == "CreateGrant" || q.Operation == "RevokeGrant"
	if changesGrants && c.allowedWithoutGrants() {
		return call.Allow()
	}

	if err := c.addKeyPolicy(); err != nil {
		return err
	}
	return c.check(t.On)
}

// allowedWithoutGrants reports whether policies alone allow a request on a key. Grants can only add to that.
func (c *keyContext) allowedWithoutGrants() bool {
	k := c.target.Key
	if k == nil {
		return false
	}

	c.request.ResourcePolicy, c.request.AWSManaged = k.Compiled, k.Managed
	return policy.Evaluate(&c.request).Allowed && c.failure == nil
}

// addKeyPolicy adds the key's policy and grants to the request.
func (c *keyContext) addKeyPolicy() (err error) {
	k := c.target.Key
	if k == nil {
		return nil
	}
	c.request.ResourcePolicy, c.request.AWSManaged = k.Compiled, k.Managed
	c.request.Grants, err = c.service.grantsFor(c.ctx, k, c.request.Principal, c.access.child)
	return err
}

// newKeyContext returns a request for t that only the principal's own policies could allow.
func (s *Service) newKeyContext(ctx context.Context, call *operation.Call, q *Request, t *Target) *keyContext {
	p, action := principal(call), cmp.Or(q.Action, q.Operation)
	c := &keyContext{service: s, ctx: ctx, call: call, access: *q, target: *t}
	c.request = policy.Request{
		Principal: p, Action: fullName(action), Resource: t.ARN, Account: t.Account, AcrossAccounts: acrossAccounts[action],
		ResourcePolicy: policy.AllowsNothing, EncryptionContext: q.EncryptionContext, IgnoreConstraints: unconstrained[action],
		Context: call.Globals(p, t.Account, c),
	}
	return c
}

// check evaluates the request and returns AccessDeniedException if it is denied. If a condition key could not be read,
// it returns that error instead.
func (c *keyContext) check(on string) error {
	d := policy.Evaluate(&c.request)
	if c.failure != nil {
		return c.failure
	}
	if d.Allowed {
		return c.call.Allow()
	}
	c.call.LogDenial(c.service.Log, &c.request, d)
	d = c.hideForeign(d)
	f := fault.New("AccessDeniedException", "%s", d.Message(&c.request, on))
	if d.Foreign {
		if on != "" || c.access.Operation == "RetireGrant" {
			return f // the explanation would have the ARN of a key that a ciphertext or grant token names
		}
		c.request.ResourcePolicy = nil
	}
	return c.call.Refuse(f, &c.request)
}

// hideForeign returns the decision that a caller without access to a key of another account may see: that for a missing key. Otherwise
// conditions in the caller's own policies could find out whether the key exists, its tags and its aliases. From now on, the request is one
// for a missing key.
func (c *keyContext) hideForeign(d policy.Decision) policy.Decision {
	if !d.Foreign {
		return d
	}
	c.target = c.target.withoutKey()
	if c.access.Operation == "RetireGrant" { // its condition keys describe a stored grant
		c.access.Conditions, c.access.EncryptionContext = nil, nil
	}
	c.request.Resource, c.request.Account = c.target.ARN, c.target.Account
	c.request.ResourcePolicy, c.request.Grants = policy.AllowsNothing, nil
	c.request.AWSManaged = false
	c.call.Globals(c.request.Principal, c.target.Account, c)
	if d.Reason == policy.NoAllow && d.By.Kind != policy.Resource && !d.By.Kind.IsGuardrail() {
		return d // the other account allows the access, and only the caller's own does not
	}
	return policy.Evaluate(&c.request)
}

// AuthorizeIgnoringPolicy checks an action on a key as if its policy allowed nothing.
func (s *Service) AuthorizeIgnoringPolicy(ctx context.Context, call *operation.Call, q *Request, t *Target) error {
	return s.newKeyContext(ctx, call, q, t).check("")
}

// AuthorizeByIdentity checks an action on a resource without a policy. Only the principal's policies decide.
func (s *Service) AuthorizeByIdentity(ctx context.Context, call *operation.Call, q *Request, t *Target) error {
	c := s.newKeyContext(ctx, call, q, t)
	c.request.ResourcePolicy = nil
	return c.check(t.On)
}

// grantsFor returns the grants of a key that may apply to p. If child is not nil, it returns only grants that allow
// creating child.
func (s *Service) grantsFor(ctx context.Context, k *keys.Snapshot, p *policy.Principal, child *keys.Grant) ([]policy.Grant, error) {
	var all []policy.Grant
	for _, handle := range s.handles(p) {
		if handle == "" {
			continue
		}
		some, err := s.Records.GrantsOf(ctx, k.GrantsTo(handle))
		if err != nil {
			return nil, exception.Internal("reading grants", err)
		}
		switch {
		case len(all) == 0:
			all = some // shared, so it must not be appended to
		case len(some) > 0:
			all = append(all[:len(all):len(all)], some...)
		}
	}
	if child == nil {
		return all, nil
	}
	var parents []policy.Grant
	for i := range all {
		if allowsChild(&all[i], child) {
			parents = append(parents, all[i])
		}
	}
	return parents, nil
}
