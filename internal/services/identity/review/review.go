// Package review finds an account's administrators, the principals that can become one, and the trusted entities of its roles.
// Package policy makes each decision.
package review

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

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
func New(ctx context.Context, from identity.Reader, c *operation.Call) (*Review, error) {
	records, err := identity.NewSnapshot(ctx, from, c.Scope.Account)
	return &Review{c, records}, err
}

// Queue lets one review run at a time, because each can keep a processor busy for seconds. Accounts take turns, and so do the users and roles
// of an account, so repeated calls delay others by only one review for each. The zero value is ready for use.
type Queue struct {
	mu    sync.Mutex
	lines map[string]*line
}

type line struct {
	turn   chan struct{}
	length int
}

// Enter waits for the turn of a caller, who must call leave unless there is an error.
func (q *Queue) Enter(ctx context.Context, p *policy.Principal) (leave func(), err error) {
	var joined []func()
	leave = func() {
		for _, undo := range slices.Backward(joined) {
			undo()
		}
	}
	for _, key := range []string{"caller " + cmp.Or(p.RoleID, p.PrincipalID), "account " + p.Account, "all"} {
		turn := q.count(key, 1)
		joined = append(joined, func() { q.count(key, -1) })
		select {
		case turn <- struct{}{}:
			joined = append(joined, func() { <-turn })
		case <-ctx.Done():
			leave()
			return nil, ctx.Err()
		}
	}
	return leave, nil
}

// count changes the length of a line, and returns its turn.
func (q *Queue) count(key string, by int) chan struct{} {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.lines == nil {
		q.lines = map[string]*line{}
	}
	l := cmp.Or(q.lines[key], &line{turn: make(chan struct{}, 1)})
	q.lines[key] = l
	l.length += by
	if l.length == 0 {
		delete(q.lines, key)
	}
	return l.turn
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
