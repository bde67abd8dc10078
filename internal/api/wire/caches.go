package wire

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
	"keyward/internal/base/fault"
)

// Caches are the services' caches of records that other processes can change. follow.Follower implements it.
type Caches interface {
	// Fresh returns an error if the caches are too old to decide a request.
	Fresh(context.Context) error
	// InGrace reports whether the caches are too old, but may still decide the calls of operation.ServedInGrace.
	InGrace() bool
	// GraceLeft returns the time until they may decide none. It is zero without a grace.
	GraceLeft() time.Duration
	// CatchUp brings the caches up to date.
	CatchUp(context.Context) error
	// Mark returns a value for ChangedSince.
	Mark() int64
	// ChangedSince brings the caches up to date, and reports whether anything has changed since mark.
	ChangedSince(ctx context.Context, mark int64) (bool, error)
}

// awaitFresh fails if a request that has arrived completely must not be decided from caches. In grace it succeeds, because the operation is
// not known yet: see needsDatabase.
func (h *Handler) awaitFresh(ctx context.Context, x *exchange) error {
	caches := h.config.Caches
	if caches == nil {
		return nil
	}
	x.cached = caches.Mark()
	x.inGrace = caches.InGrace()
	if x.inGrace {
		return nil
	}
	err := caches.Fresh(ctx)
	x.inGrace = err != nil && caches.InGrace()
	if x.inGrace { // it began between the two checks
		return nil
	}
	return x.unconfirmed(err)
}

// needsDatabase reports whether a request that arrived in grace cannot be answered in it. err is the result of identify. Another process may
// have created an unknown access key, but cannot repair a wrong signature or an expired session.
func (x *exchange) needsDatabase(err error) bool {
	switch {
	case !x.inGrace:
		return false
	case err == nil:
		return !operation.ServedInGrace(x.row.action)
	default:
		return errors.Is(err, sigv4.ErrUnknownKey) || x.fault(err).HTTPStatus() >= http.StatusInternalServerError
	}
}

// leaveGrace waits until the caches are fresh. The request must then be authenticated again. why is its failure in grace, or nil.
func (h *Handler) leaveGrace(ctx context.Context, x *exchange, why error) error {
	if err := h.config.Caches.Fresh(ctx); err != nil {
		if why != nil {
			err = fmt.Errorf("%w; in grace: %s", err, why.Error()) // not wrapped, because the client must not get this refusal
		}
		return x.unconfirmed(err)
	}
	x.inGrace, x.cached = false, h.config.Caches.Mark()
	return nil
}

// context returns the context for the steps that use caches.
func (x *exchange) context(r *http.Request) context.Context {
	if x.inGrace {
		return operation.WithCachesOnly(r.Context())
	}
	return r.Context()
}

// catchUp brings the caches up to date for a call that shows records. Otherwise a client would not see its own change if a load balancer
// sends its next request to another process. A call that a grace serves goes on without that, also before the grace begins.
func (h *Handler) catchUp(ctx context.Context, x *exchange) error {
	caches := h.config.Caches
	if caches == nil || !x.row.Current || x.inGrace {
		return nil
	}
	err := caches.CatchUp(ctx)
	if err != nil && operation.ServedInGrace(x.row.action) && caches.GraceLeft() > 0 {
		x.inGrace = caches.InGrace()
		return nil
	}
	return x.unconfirmed(err)
}

// outdated reports whether a refused call must be executed again, because cached records may have changed before the request was sent.
// Otherwise a node would refuse what another one has just allowed. It returns an error if the caches cannot be brought up to date. A
// refused call must have had no effect.
func (h *Handler) outdated(ctx context.Context, x *exchange, refusal error) (again bool, err error) {
	if h.config.Caches == nil || refusal == nil || x.event.Kept || x.isWeb() { // Web rows use no caches, and may have used up a code
		return false, nil
	}
	switch f := x.fault(refusal); {
	case f.Code == errBusy.Code:
		return false, nil
	case x.inGrace: // also after an internal error, which may be a cache miss
		if err := h.leaveGrace(ctx, x, refusal); err != nil {
			return false, err
		}
		return true, x.unconfirmed(h.config.Caches.CatchUp(ctx))
	case f.HTTPStatus() >= http.StatusInternalServerError:
		return false, nil
	}
	again, err = h.config.Caches.ChangedSince(ctx, x.cached)
	return again, x.unconfirmed(err)
}

// unconfirmed returns the exception for a request that cannot be decided now. SDKs retry it.
func (x *exchange) unconfirmed(cause error) error {
	if cause != nil && x.service.SigningName == "kms" {
		return fault.Internal("DependencyTimeoutException", cause, "The system timed out while trying to fulfill the request. You can retry the request.")
	}
	return cause
}
