//go:build long

package commands

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/keywardtest"
)

// TestCommandLine runs the scripts in testdata, which check the output and exit status of commands.
func TestCommandLine(t *testing.T) {
	t.Parallel()
	binary := keywardtest.Binary(t)
	testscript.Run(t, testscript.Params{
		Dir: "testdata",
		Setup: func(env *testscript.Env) error {
			env.Setenv("PATH", filepath.Dir(binary)+":"+env.Getenv("PATH"))
			return nil
		},
	})
}

// TestSelfSignedEndpoint calls an endpoint with a self-signed certificate, which the AWS CLI trusts through DIR/env. Clients
// that copied the certificate can use every address of the machine, also after a restart.
func TestSelfSignedEndpoint(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty", "--tls-self-signed", "--listen", "[::]:0"}})
	if !strings.HasPrefix(i.Endpoint, "https://127.0.0.1:") {
		t.Fatalf("endpoint %s", i.Endpoint)
	}
	if out := i.Shell(t.TempDir(), "aws sts get-caller-identity", ""); !strings.Contains(out, "111122223333") {
		t.Error(out)
	}
	copied, err := os.ReadFile(filepath.Join(i.Data, "endpoint.crt"))
	if err != nil {
		t.Fatal(err)
	}
	i.Stop()
	i.Up()
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(copied)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	defer client.CloseIdleConnections()
	_, port, _ := strings.Cut(strings.TrimPrefix(i.Endpoint, "https://"), ":")
	for _, host := range append(machineAddresses(t), "localhost") {
		answer, err := client.Get("https://" + net.JoinHostPort(host, port) + "/healthz")
		if err != nil {
			t.Error(err)
			continue
		}
		_ = answer.Body.Close()
	}
}

// machineAddresses returns the addresses of all network interfaces, except those that need a zone.
func machineAddresses(t *testing.T) (all []string) {
	t.Helper()
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range addresses {
		if ip := a.(*net.IPNet).IP; !ip.IsLinkLocalUnicast() {
			all = append(all, ip.String())
		}
	}
	return all
}
