package wire

import (
	"context"
	"errors"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/api/traffic"
	"keyward/internal/base/quota"
)

// awaitTurn returns when an authenticated call may begin, or an operation.Overload. Changes, sign-ins and the operations of the doctor and
// of `keyward admin` always begin at once, so that administrators can end an overload.
func (h *Handler) awaitTurn(ctx context.Context, x *exchange) (err error) {
	if !x.row.ReadOnly || x.row.Unsigned || x.isWeb() || x.service.SigningName == "keyward" {
		return nil
	}

	if x.slot, err = h.admission.acquire(ctx, x.row.action, x.request.Body); err != nil {
		return err
	}

	if x.service.SigningName == "sts" { // administrators need sessions
		return nil
	}
	return h.yieldToIndexing(ctx)
}

// backlogPause is how long a call idles in its slot, which leaves CPU time for event indexing.
const backlogPause = 100 * time.Millisecond

// Calls within both of these rates are exempt from the event backlog's limit, so that it spares light callers.
var (
	exemptPerOwner = quota.Every(20)
	exemptInTotal  = quota.Every(400)
)

// yieldToIndexing delays a call while event indexing is behind, and may then throttle it. Behind
// selects a random share of the calls, so a small backlog mostly causes delays. Accounts that add
// little to the backlog are spared, however many roles another account uses.
func (h *Handler) yieldToIndexing(ctx context.Context) error {
	if h.config.Behind == nil || !h.config.Behind() {
		return nil
	}

	caller := operation.OwnerFrom(ctx)
	if h.config.Traffic != nil && h.config.Traffic.WritesLittle(time.Now(), caller.Account) {
		return nil
	}

	now := h.config.Now()
	if h.exempt.Take(caller, 1, exemptPerOwner, now) && h.exempt.Take(operation.Owner{}, 1, exemptInTotal, now) {
		return nil
	}

	time.Sleep(backlogPause)
	operation.AddWait(ctx, backlogPause)
	if h.config.Behind() {
		return operation.Backlog
	}
	return nil
}

// shed reports whether err is an overload, and the call is counted in its caller's summary. An event of its own would cost as much as that
// of a successful call.
func (h *Handler) shed(x *exchange, err error) bool {
	reason, overload := errors.AsType[operation.Overload](err)
	if !overload {
		return false
	}
	h.observeOverload(reason)
	h.allowances.limitRegion(x.event)
	return h.overloads.count(x)
}

// countTraffic adds a finished call to Config.Traffic. A call with a web identity token that no role
// trusts has an event in the role's account, but is not that account's traffic.
func (h *Handler) countTraffic(ctx context.Context, x *exchange, now time.Time) {
	if h.config.Traffic == nil || !x.authenticated() || operation.OwnerFrom(ctx).Account != x.event.Caller.Account {
		return
	}

	h.config.Traffic.Add(now, traffic.Call{
		Caller:     &x.event.Caller,
		Queued:     operation.Waited(ctx),
		Throttled:  x.shed,
		AuditBytes: x.event.Size,
	})
}

func (h *Handler) observeOverload(reason operation.Overload) {
	if h.config.Overloaded != nil {
		h.config.Overloaded(reason)
	}
}
