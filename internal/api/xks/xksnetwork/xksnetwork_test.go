package xksnetwork

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest"
)

func TestProxyCAsAreReadAgain(t *testing.T) {
	t.Parallel()
	proxy, file := xkstest.Start(t), filepath.Join(t.TempDir(), "ca.pem")
	flags, other := proxy.Flags(t), keywardtest.NewProxy(t).CA
	use := func(source string) {
		text, err := os.ReadFile(source)
		if err == nil {
			err = os.WriteFile(file, text, 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	use(other)
	network, err := Read(flags[1:2], file, proxy.Network().Timeout, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct {
		source string
		want   xks.Cause
	}{{other, xks.BadTLS}, {flags[3], ""}, {os.DevNull, ""}, {other, xks.BadTLS}} {
		use(step.source)
		endpoint := network.Endpoint("https://" + xkstest.Host)
		client := endpoint.Client(xks.PathSuffix, "us-east-1", xkstest.AccessKeyID, secret.FromString(xkstest.Secret))
		if _, err := client.Health(t.Context(), xks.RequestMetadata{}); xks.CauseOf(err) != step.want {
			t.Errorf("with %s: %v, want %q", step.source, err, step.want)
		}
		endpoint.Close()
	}
}
