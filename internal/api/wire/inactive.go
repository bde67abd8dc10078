package wire

import (
	"errors"
	"net/http"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/arn"
	"keyward/internal/base/quota"
)

// InactiveKey is an Authenticator's refusal of a request that is correctly signed with an inactive access key.
type InactiveKey interface {
	error
	Signer() (caller policy.Caller, region string)
	AccountIsClosed() bool
}

// inactiveEvents limits the events of each inactive access key, which a thief may have.
var inactiveEvents = quota.Rate{PerSecond: 0.1, Burst: 50}

// recordInactive records a call with an inactive access key. The call has an exchange of its own, because its sender stays unauthenticated
// and must get the same answer as with an unknown key, even if the event cannot be stored.
func (h *Handler) recordInactive(r *http.Request, x *exchange, eventID string, refusal error) {
	inactive, ok := errors.AsType[InactiveKey](refusal)
	if !ok || x.authenticated() {
		return
	}
	caller, region := inactive.Signer()
	key := operation.Owner{Account: caller.Account, ID: caller.AccessKeyID}
	if !h.allowances.budgets.Take(budget{key, inactiveEvents}, 1, inactiveEvents, h.config.Now()) {
		return
	}
	call := &exchange{requestID: x.requestID, service: x.service, chosen: x.chosen, request: x.request}
	if call.dispatch(r) != nil || h.enter(call) != nil {
		return
	}
	defer h.leave(call)
	h.beginEvent(r, call, eventID, &policy.Principal{Caller: caller}, arn.Scope{Region: region})
	f := x.fault(refusal)
	call.event.ErrorCode, call.event.ErrorMessage = f.Code, f.Message
	call.event.Resources = []audit.Resource{{Type: "Keyward::InactiveAccessKey", ARN: caller.ARN}} // the doctor looks up this type
	if inactive.AccountIsClosed() {
		call.event.Resources[0].Type = "Keyward::ClosedAccount"
	}
	h.allowances.limitRegion(call.event)
	if err := h.recordEvent(r.Context(), call); err != nil {
		h.config.Log.Error("recording a call with an inactive access key failed", "error", err)
	}
}
