package command

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/secret"
)

func TestLogFlags(t *testing.T) {
	var out strings.Builder
	log := parse(t, "up --log-format json --log-level warn").Up.Logger(&out, slog.LevelInfo)
	log.Info("dropped")
	log.Warn("kept", "after", time.Second, "count", 2, "pin", struct{ PIN secret.Bytes }{secret.FromString("SECRET")})
	if got := out.String(); !strings.Contains(got, `"level":"WARN","msg":"kept","after":"1s","count":2`) ||
		strings.Contains(got, "dropped") || strings.Contains(got, "SECRET") {
		t.Error(got)
	}
}

func TestLastErrorIsInTheLog(t *testing.T) {
	t.Chdir(t.TempDir())
	_, stderr, status := keyward(t, "xks-proxy run --tls-cert a --tls-key b --log-format json")
	if status != 1 || !strings.Contains(stderr, `"level":"ERROR","msg":"keyward: `) || !strings.Contains(stderr, `"msg":"hint: `) {
		t.Errorf("status %d and %s", status, stderr)
	}
}
