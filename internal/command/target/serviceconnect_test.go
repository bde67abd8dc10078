package target

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest/must"
)

// TestSidecarReachesTheEndpoint has the server's data directory, but not its local address.
func TestSidecarReachesTheEndpoint(t *testing.T) {
	env, _ := newShell(t)
	server := httptest.NewServer(http.NotFoundHandler())
	defer server.Close()

	_, port, err := net.SplitHostPort(server.Listener.Addr().String())
	must.Do(t, err)
	local := installation.Environment{Endpoint: server.URL, LocalAddress: net.JoinHostPort("::1", port)}
	must.Do(t, local.Write(installation.EnvFile))
	must.Do(t, os.WriteFile(installation.LockFile, nil, 0o600))

	i := must.Get(InstallationFlags{Data: "."}.Connect(t.Context(), env))
	request := must.Get(http.NewRequestWithContext(t.Context(), http.MethodGet, server.URL, nil))
	response, err := i.Config.HTTPClient.Do(request)
	must.Do(t, err)
	must.Do(t, response.Body.Close())
}
