//go:build long

package access

import (
	"crypto/tls"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/wait"
)

// TestHAProxyWaitsForSlowHandshakes uses a plain TLS server, whose delay can be chosen.
func TestHAProxyWaitsForSlowHandshakes(t *testing.T) {
	t.Parallel()
	node := httptest.NewUnstartedServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	node.TLS = &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		time.Sleep(3 * time.Second)
		return nil, nil
	}}
	node.StartTLS()
	t.Cleanup(node.Close)

	for _, marker := range []string{"balancer-tcp", "balancer-http"} {
		config := keywardtest.Blocks(t, "../../docs/operations/tls.md", marker, "haproxy")[0].Text
		config = regexp.MustCompile(` send-proxy-v2| ssl crt \S+`).ReplaceAllString(config, "")
		config = regexp.MustCompile(`ca-file \S+`).ReplaceAllString(config, "verify none")

		balancer := keywardtest.NewBalancer(t)
		balancer.HAProxy(config, &keywardtest.Installation{Endpoint: node.URL})
		wait.For(t, "a successful check with "+marker, func() bool {
			return strings.Contains(balancer.Log(), "keyward/node1 succeeded")
		})
	}
}
