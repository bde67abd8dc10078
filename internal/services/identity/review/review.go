// Package review finds an account's administrators, the principals that can become one, and the trusted entities of its roles.
// Package policy makes each decision.
package review

import (
	"context"
	"slices"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/services/identity"
)

// Review examines the account of a call. It is for one goroutine.
type Review struct {
	call    *operation.Call
	records *identity.Snapshot
}

// New reads the entities of the caller's account.
func New(ctx context.Context, from identity.Source, c *operation.Call) (*Review, error) {
	records, err := identity.NewSnapshot(ctx, from, c.Scope.Account)
	return &Review{c, records}, err
}

// fixed are the beginnings of the condition keys that follow from the principal and the resource.
var fixed = []string{
	"aws:principal", "aws:userid", "aws:username", "aws:resource", "aws:multifactorauth", "aws:viaawsservice",
	"iam:resourcetag/", "iam:policyarn", "iam:permissionsboundary",
}

// dependsOnCall reports whether the value of a condition key can differ between calls of one principal for one resource.
func dependsOnCall(key string) bool { return !beginsWith(key, fixed...) && !policy.NeverSupplied(key) }

func beginsWith(key string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// request returns a request for a resource of the account. It is valid until the next one.
func (r *Review) request(p *policy.Principal, action, resource string, keys operation.Keys) policy.Request {
	account := r.call.Scope.Account
	return policy.Request{Principal: p, Action: action, Resource: resource, Account: account, AcrossAccounts: true, Context: r.call.Globals(p, account, keys)}
}

func compileTrust(role *identity.Entity) (*policy.Policy, error) {
	return policy.Compile(policy.Trust, role.Name, []byte(role.Role.Trust), role.Role.Bound)
}
