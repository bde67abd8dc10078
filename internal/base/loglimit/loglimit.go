// Package loglimit keeps strangers from filling the log.
package loglimit

import (
	"context"
	"log/slog"
	"time"

	"keyward/internal/base/quota"
)

// linesPerSecond limits the log lines about each kind of check that needs no credentials.
const linesPerSecond = 10

// New returns a logger for the failures of such a check. Anybody can repeat the check, so it drops lines beyond the limit.
func New(l *slog.Logger) *slog.Logger {
	return slog.New(limitedHandler{l.Handler(), quota.NewLimiter(linesPerSecond)})
}

// limitedHandler drops records beyond its limit.
type limitedHandler struct {
	slog.Handler
	limit *quota.Limiter
}

// Handle implements slog.Handler.
func (h limitedHandler) Handle(ctx context.Context, r slog.Record) error {
	if !h.limit.Admit(time.Now()) {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (h limitedHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return limitedHandler{h.Handler.WithAttrs(attrs), h.limit}
}

// WithGroup implements slog.Handler.
func (h limitedHandler) WithGroup(name string) slog.Handler {
	return limitedHandler{h.Handler.WithGroup(name), h.limit}
}
