package command

import (
	"context"
	"errors"
	"strings"

	"keyward/internal/server"
)

// notReadyError is a failed health check.
type notReadyError struct {
	error
	cause string // from server.ReadyCauseHeader
}

func (e notReadyError) Unwrap() error { return e.error }

// notReadyCause returns why an endpoint fails a health check, or "" if it passes or is unreachable.
func notReadyCause(ctx context.Context, endpoint, path string) string {
	failure, ok := errors.AsType[notReadyError](requestReady(ctx, endpoint, path))
	if !ok || failure.cause != "" {
		return failure.cause
	}

	// Releases up to 0.6.0 do not send the header.
	switch text := failure.Error(); {
	case strings.Contains(text, " the database"):
		return server.CauseDatabase
	case strings.Contains(text, "a disk is full"):
		return server.CauseDiskFull
	default:
		return server.CauseOther
	}
}
