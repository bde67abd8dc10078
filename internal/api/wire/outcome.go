package wire

import (
	"errors"
	"fmt"
	"net/http"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
)

// Outcome describes a finished request for Config.Finished. Its texts can contain a client's
// control characters.
type Outcome struct {
	// Event is nil unless the sender is authenticated. It is valid only during the call.
	Event *audit.Event
	// Err is nil if the request succeeded.
	Err error

	// At most one of the following fields explains Err.

	// Mocked is the service that Moto's in-process mock should have intercepted.
	Mocked string
	// Unserved is a service that keyward does not have, or the method and path of an unknown page.
	Unserved string
	// Rejection is the reason for a failed authentication or authorization, or that of Reject.
	Rejection string

	// EmulatorError is the message with which another emulator has rejected a forwarded request.
	EmulatorError string
}

// reportOutcome calls Config.Finished.
func (h *Handler) reportOutcome(r *http.Request, x *exchange, err error) {
	if h.config.Finished == nil {
		return
	}

	var outcome Outcome
	if err != nil {
		outcome = h.explain(r, x, err)
	}
	outcome.Err = err
	if x.authenticated() {
		outcome.Event = x.event
	}
	h.config.Finished(outcome)
}

// explain returns an Outcome with only the explanation of err, if there is one.
func (h *Handler) explain(r *http.Request, x *exchange, err error) Outcome {
	f := x.fault(err)
	service := truncate(signedService(r), maxServiceName)
	_, unauthenticated := errors.AsType[*sigv4.Error](err)
	_, byPolicy := errors.AsType[*operation.Refusal](err)

	switch {
	case !x.authenticated() && fromMock(r):
		return Outcome{Mocked: service}

	case x.service == nil && service != "" && !h.serves(service):
		return Outcome{Unserved: service}
	case service == "ec2" && f.Code == "InvalidAction": // keyward has only its networks
		return Outcome{Unserved: service}
	case service == "" && x.row == nil && !root(r):
		return Outcome{Unserved: truncate(r.Method+" "+shownPath(r), maxQuoted)}

	case unauthenticated: // AWS's message does not identify the cause, and may quote a secret
		cause, attrs := h.chooseAdvice(r, x, err)
		return Outcome{Rejection: fmt.Sprintf("%s (%s): %s", f.Code, attrs[0], cause)}
	case byPolicy || loggedCode("", f.Code) == audit.Denied:
		return Outcome{Rejection: x.operationName() + ": " + truncate(f.Message, maxText)}

	default:
		return Outcome{}
	}
}
