package wire

import (
	"context"
	"errors"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/base/quota"
)

// maxQueuedBody bounds the memory of the queue, in bytes for each call. Larger requests are rare, and begin at once.
const maxQueuedBody = 16 << 10

// awaitTurn returns when an authenticated call may begin, or an operation.Overload. Changes, sign-ins and the operations of the doctor and
// of `keyward admin` always begin at once, so that administrators can end an overload.
func (h *Handler) awaitTurn(ctx context.Context, x *exchange, caller owner) (err error) {
	if !x.row.ReadOnly || x.row.Unsigned || x.isWeb() || x.service.SigningName == "keyward" {
		return nil
	}

	if len(x.request.Body) <= maxQueuedBody {
		x.slot, x.queued, err = h.admission.acquire(flowKey{owner: caller, row: x.row})
		if err == nil && x.queued > 0 {
			err = operation.CheckClient(ctx, time.Now().Add(-x.queued))
		}
		if err != nil {
			return err
		}
	}

	if x.service.SigningName == "sts" { // administrators need sessions
		return nil
	}
	return h.yieldToIndexing(x, caller)
}

// backlogPause is how long a call idles in its slot, which leaves CPU time for event indexing.
const backlogPause = 100 * time.Millisecond

// Calls within both of these rates are exempt from the event backlog's limit, so that it spares light callers.
var (
	exemptPerOwner = quota.Every(20)
	exemptInTotal  = quota.Every(400)
)

// yieldToIndexing delays a call while event indexing is behind, and may then throttle it. Behind
// selects a random share of the calls, so a small backlog mostly causes delays.
func (h *Handler) yieldToIndexing(x *exchange, caller owner) error {
	if h.config.Behind == nil || !h.config.Behind() {
		return nil
	}

	now := h.config.Now()
	if h.exempt.Take(caller, 1, exemptPerOwner, now) && h.exempt.Take(owner{}, 1, exemptInTotal, now) {
		return nil
	}

	time.Sleep(backlogPause)
	x.queued += backlogPause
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

func (h *Handler) observeOverload(reason operation.Overload) {
	if h.config.Overloaded != nil {
		h.config.Overloaded(reason)
	}
}
