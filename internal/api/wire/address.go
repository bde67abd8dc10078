package wire

import (
	"log/slog"
	"net/http"
	"time"

	"keyward/internal/api/wire/forwarded"
)

const (
	adviceNoAddress advice = "a policy has a condition on aws:SourceIp, but a call came from a trusted proxy without a client's address. " +
		"Such statements deny the call, or do not allow it. Let the proxy send what --proxy-headers names, and let clients at a trusted " +
		"address call through the proxy (docs/operations/tls.md)"
	adviceTrustedAddress advice = "a policy has used a reported address that is in --trusted-proxies as aws:SourceIp. If it is a proxy's, " +
		"let that proxy report its clients. If it is a client's, trust fewer addresses, because that client can claim any (docs/operations/tls.md)"
)

// MissingAddress describes a call whose policies needed the client's address, which a trusted proxy did not report.
type MissingAddress struct {
	Proxy string // its IP address
	Time  time.Time
}

// LastMissingAddress returns the latest such call of this process, or nil.
func (h *Handler) LastMissingAddress() *MissingAddress { return h.missingAddress.Load() }

// addressCheck returns the value of operation.Call.CheckAddress for a request.
func (h *Handler) addressCheck(r *http.Request, x *exchange) func() bool {
	source := forwarded.SourceOf(r)
	if source == forwarded.Client {
		return nil
	}
	address, requestID := sourceIP(r), x.requestID
	return func() bool {
		a, now := adviceTrustedAddress, time.Now()
		if source == forwarded.NoAddress {
			a = adviceNoAddress
			h.missingAddress.Store(&MissingAddress{address, now})
		}
		if h.advice.first(a, address, now) {
			h.config.Log.Warn(string(a), slog.String("sourceIP", address), slog.String("requestID", requestID))
		}
		return source != forwarded.NoAddress
	}
}
