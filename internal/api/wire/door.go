package wire

import (
	"net/http"

	"keyward/internal/base/fault"
)

// Door lets calls in while the installation is open. Operations with Row.WhileClosed do not use it.
type Door interface {
	// Enter reports whether a call may run. If so, the call must Leave after its event was recorded.
	Enter() bool
	Leave()
}

// errClosed is the exception with which all services of AWS report that they are unavailable (each API Reference, "Common Errors"). SDKs
// retry it, and do not take it for the state of a key.
var errClosed = &fault.Error{
	Code: "ServiceUnavailable", Status: http.StatusServiceUnavailable,
	Message: "This keyward installation is closed, because it is being moved to another host or database. Use the new installation.",
}

// enter lets a routed and authenticated call in, or returns errClosed.
func (h *Handler) enter(x *exchange) error {
	if h.config.Door == nil || x.row.WhileClosed {
		return nil
	}
	if !h.config.Door.Enter() {
		return errClosed
	}
	x.entered = true
	return nil
}

// leave ends a call, whether or not enter let it in.
func (h *Handler) leave(x *exchange) {
	if x.entered {
		h.config.Door.Leave()
	}
}
