package hsmnode

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRaftWarningsAreLimitedByKind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var lines strings.Builder
		logger := raftLogger(slog.New(slog.NewTextHandler(&lines, nil)))
		expect := func(text string, want int) {
			t.Helper()
			if got := strings.Count(lines.String(), text); got != want {
				t.Errorf("%q is logged %d times, not %d:\n%s", text, got, want, &lines)
			}
		}

		for index := range 100 {
			logger.Warn("frequent", "index", index)
		}
		logger.Error("rare")
		logger.Info("routine")
		expect("frequent", int(warningRate.Burst))
		expect("rare", 1)
		expect("routine", 0)

		<-time.After(time.Minute) // on synctest's clock
		logger.Warn("frequent", "index", 100)
		expect("index=100", 1)
	})
}
