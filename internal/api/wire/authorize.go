package wire

import (
	"context"
	"net/http"
	"strings"

	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/fault"
)

// authorize checks the caller's own policies for the resources that the row names. Operations on resources with
// policies of their own, such as keys, do the check themselves (Row.OwnAuthorization). The log contains the reason for
// a refusal.
func (h *Handler) authorize(ctx context.Context, x *exchange, c *operation.Call, in any) error {
	if x.row.OwnAuthorization {
		return nil
	}
	return x.row.Authorize(ctx, c, x.row.action, in, h.config.Log, x.denied)
}

func (x *exchange) denied(message string) *fault.Error { return x.protocol().denied(message) }

// identify authenticates the caller, then finds the operation. Only operations that need no signature are looked up for
// callers that sent none.
func (h *Handler) identify(r *http.Request, x *exchange) (*policy.Principal, arn.Scope, error) {
	unsigned := x.service.hasUnsigned && !signed(r)
	if unsigned || x.isWeb() {
		if len(x.request.Body) > maxUnsigned {
			return nil, arn.Scope{}, errUnsignedTooLarge
		}
		open := x.isWeb()
		if !open && x.dispatch(r) == nil {
			open = x.row.Unsigned
		}
		if open {
			return &anonymous, arn.Scope{Region: anonymousRegion}, nil
		}
		x.row = nil
	}
	principal, scope, err := h.config.Authenticator.Authenticate(x.context(r), &x.request, x.service.SigningName)
	if err != nil {
		return nil, arn.Scope{}, err
	}
	return principal, scope, x.dispatch(r)
}

// anonymous is the caller of an unsigned operation until it is authenticated. It has no account, so an event that still
// names it appears in no account's trail.
var anonymous = policy.Principal{Caller: policy.Caller{Type: policy.TypeWebIdentity}}

// anonymousRegion is the Region of unsigned requests, which name none. AWS's global endpoints are in this Region.
const anonymousRegion = "us-east-1"

// signed reports whether the request has a signature, valid or not.
func signed(r *http.Request) bool {
	return r.Header.Get("Authorization") != "" || strings.Contains(r.URL.RawQuery, "X-Amz-Signature") ||
		strings.Contains(r.URL.RawQuery, "X-Amz-Credential")
}
