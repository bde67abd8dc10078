package httpserver

import (
	"bytes"
	"io"
	"log"
	"time"

	"keyward/internal/base/quota"
)

// linesPerSecond limits what net/http logs. Any stranger can make a handshake fail, so such lines have a limit of their own, and cannot
// hide others.
const linesPerSecond = 0.1

// limitedLog drops lines beyond the limits.
type limitedLog struct {
	io.Writer
	handshakes, others *quota.Limiter
}

// Write implements io.Writer.
func (l limitedLog) Write(line []byte) (int, error) {
	if !l.admit(line) {
		return len(line), nil
	}
	return l.Writer.Write(line)
}

func (l limitedLog) admit(line []byte) bool {
	switch {
	case !bytes.Contains(line, []byte("TLS handshake error")):
		return l.others.Admit(time.Now())
	case bytes.HasSuffix(line, []byte(": EOF\n")), bytes.HasSuffix(line, []byte(": connection reset by peer\n")):
		return false // a health check, which load balancers make every few seconds
	default:
		return l.handshakes.Admit(time.Now())
	}
}

// limited returns a logger that writes to l within the limits.
func limited(l *log.Logger) *log.Logger {
	return log.New(limitedLog{l.Writer(), quota.NewLimiter(linesPerSecond), quota.NewLimiter(linesPerSecond)}, l.Prefix(), l.Flags())
}
