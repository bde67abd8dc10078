package operation

import (
	"context"
	"sync/atomic"
	"time"

	"keyward/internal/api/policy"
)

// Owner is a user or role with all its sessions and access keys, of which a caller can make many.
// The zero value stands for keyward's own background work.
type Owner struct{ Account, ID string }

// unauthenticated owns a call until its sender has proved to belong to an account.
var unauthenticated = Owner{ID: "unauthenticated"}

// OwnerOf returns the owner of a caller's calls.
func OwnerOf(c *policy.Caller) Owner {
	if c.Temporary != nil && c.Temporary.Issuer != nil {
		return Owner{c.Account, c.Temporary.Issuer.PrincipalID}
	}
	return Owner{c.Account, c.PrincipalID}
}

// callContext has what the queues need to know about a call.
type callContext struct {
	context.Context
	request context.Context
	owner   Owner // may be read once owned is set
	owned   atomic.Bool
	waited  atomic.Int64 // a time.Duration
}

type callKey struct{}

// Value implements context.Context.
func (c *callContext) Value(key any) any {
	if _, ok := key.(callKey); ok {
		return c
	}
	return c.Context.Value(key)
}

// callOf returns nil if ctx does not come from Detach.
func callOf(ctx context.Context) *callContext {
	c, _ := ctx.Value(callKey{}).(*callContext)
	return c
}

// Detach returns the context of a call from that of its request, which ends when the client leaves.
// The result never ends, so a call that has begun is completed and recorded.
func Detach(request context.Context) context.Context {
	return &callContext{Context: context.WithoutCancel(request), request: request}
}

// SetOwner makes a call use an owner's turns from now on, so its sender must be authenticated.
// Only the first owner with an account counts. Only the call's own goroutine may set it.
func SetOwner(ctx context.Context, owner Owner) {
	if c := callOf(ctx); c != nil && owner.Account != "" && !c.owned.Load() {
		c.owner = owner
		c.owned.Store(true)
	}
}

// OwnerFrom returns the owner of the call in ctx.
func OwnerFrom(ctx context.Context) Owner {
	switch c := callOf(ctx); {
	case c == nil:
		return Owner{}
	case c.owned.Load():
		return c.owner
	default:
		return unauthenticated
	}
}

// AddWait notes that a call has waited for a CPU. The waits show which account causes an overload.
func AddWait(ctx context.Context, waited time.Duration) {
	if c := callOf(ctx); c != nil {
		c.waited.Add(int64(waited))
	}
}

// Waited returns the sum of a call's waits.
func Waited(ctx context.Context) time.Duration {
	if c := callOf(ctx); c != nil {
		return time.Duration(c.waited.Load())
	}
	return 0
}

// halfCloseTime is the wait during which a closed connection does not count, because some clients
// close their half of the connection after the request.
const halfCloseTime = 100 * time.Millisecond

// CheckClient returns ClientLeft if the client of a call has closed its connection during a wait.
func CheckClient(ctx context.Context, waited time.Duration) error {
	if c := callOf(ctx); c != nil && waited > halfCloseTime && c.request.Err() != nil {
		return ClientLeft
	}
	return nil
}
