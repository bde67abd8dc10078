package wire

import (
	"context"
	"errors"

	"keyward/internal/api/operation"
)

// maxQueuedBody bounds the memory of the queue, in bytes for each call. Larger requests are rare, and begin at once.
const maxQueuedBody = 16 << 10

// awaitTurn returns when an authenticated call may begin, or an operation.Overload. Changes, sign-ins and the operations of the doctor and
// of `keyward admin` always begin at once, so that administrators can end an overload.
func (h *Handler) awaitTurn(ctx context.Context, x *exchange) error {
	switch {
	case !x.row.ReadOnly || x.row.Unsigned || x.isWeb() || x.service.SigningName == "keyward":
		return nil
	case h.config.Behind != nil && x.service.SigningName != "sts" && h.config.Behind(): // administrators need sessions
		return operation.Backlog
	case len(x.request.Body) > maxQueuedBody:
		return nil
	}
	return h.queue.wait(ctx)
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
