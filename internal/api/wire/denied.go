package wire

import (
	"errors"
	"fmt"
	"net/http"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/sigv4"
)

// reportDenied calls Config.Denied if a request failed authentication or authorization.
func (h *Handler) reportDenied(r *http.Request, x *exchange, err error) {
	if h.config.Denied == nil {
		return
	}

	f := x.fault(err)
	_, unauthenticated := errors.AsType[*sigv4.Error](err)
	_, byPolicy := errors.AsType[*operation.Refusal](err)

	switch {
	case unauthenticated: // AWS's message does not identify the cause, and may quote a secret
		cause, attrs := h.chooseAdvice(r, x, err)
		h.config.Denied(fmt.Sprintf("%s (%s): %s", f.Code, attrs[0], cause))
	case byPolicy || loggedCode("", f.Code) == audit.Denied:
		h.config.Denied(x.operationName() + ": " + truncate(f.Message, maxText))
	}
}
