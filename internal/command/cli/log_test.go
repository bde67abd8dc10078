package cli_test

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"keyward/internal/base/secret"
	"keyward/internal/command"
	"keyward/internal/command/cli"
	"keyward/internal/command/servers"
	"keyward/internal/keywardtest/must"
)

func TestLogFlags(t *testing.T) {
	var out strings.Builder
	parsed := must.Get(command.NewParser(cli.Env{}).Parse(strings.Fields("up --log-format json --log-level warn")))
	log := parsed.Selected().Target.Interface().(servers.UpCommand).Logger(&out, slog.LevelInfo)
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
