package hsmnode

import (
	"bytes"
	"log/slog"
	"time"

	"github.com/hashicorp/go-hclog"

	"keyward/internal/base/quota"
)

// warningRate limits each kind of warning separately. Raft repeats some many times a second, which
// must neither hide the others nor push the beginning of a failure out of the HSM's log file.
var warningRate = quota.Rate{PerSecond: 1.0 / 60, Burst: 3}

// warningKinds is more than the Raft libraries have.
const warningKinds = 256

// raftLogger returns a logger for the warnings and errors of the Raft libraries. They contain
// incarnations and addresses, but no data.
func raftLogger(log *slog.Logger) hclog.Logger {
	limits := quota.NewBuckets[string](warningKinds)

	return hclog.New(&hclog.LoggerOptions{
		Level:       hclog.Warn,
		Output:      warningWriter{log},
		DisableTime: true,
		Exclude: func(_ hclog.Level, message string, _ ...any) bool {
			return !limits.Take(message, 1, warningRate, time.Now())
		},
	})
}

type warningWriter struct{ log *slog.Logger }

// Write logs one message of hclog.
func (w warningWriter) Write(p []byte) (int, error) {
	w.log.Warn("replication", "message", string(bytes.TrimSpace(p)))
	return len(p), nil
}
