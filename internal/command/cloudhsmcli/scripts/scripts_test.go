// Package scripts_test runs the command line and the HSMs as processes, like operators and their scripts.
package scripts_test

import (
	"context"
	"crypto/tls"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/command/cloudhsmcli"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest/shell"
)

// TestMain makes the test binary also the command line and the HSM process.
func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	testscript.Main(m, map[string]func(){"cloudhsm-cli": func() {
		os.Exit(cloudhsmcli.Run(context.Background(), cloudhsmcli.Env{
			Args: os.Args[1:], Stdin: os.Stdin, Stdout: os.Stdout, Stderr: os.Stderr,
		}))
	}})
}

// TestScripts runs the scripts in testdata against real HSM processes. The scripts get these variables: CLUSTER (id),
// HSMS (addresses, separated by commas), IP1, IP2 (address of one HSM), HSM1, HSM2 (address and port) and UNTRUSTED
// (address and port of a server with another CA's certificate). The CA certificate is in ca.pem, and the cluster is
// configured under KEYWARD_DATA.
func TestScripts(t *testing.T) {
	for script, need := range map[string]struct {
		hsms  int
		users []string // nil: the cluster is not activated
	}{
		"activate":  {1, nil},
		"users":     {2, []string{"alice", "kmsuser"}},
		"templates": {2, []string{"alice"}},
		"keys":      {2, []string{"alice", "bob"}},
	} {
		t.Run(script, func(t *testing.T) {
			t.Parallel()
			cluster := hsmtest.Start(t, need.hsms)
			if need.users != nil {
				cluster.Activate(need.users...)
			}
			run(t, cluster, script)
		})
	}
}

func run(t *testing.T, cluster *hsmtest.Cluster, script string) {
	untrusted, asked := untrustedHsm(t)
	testscript.Run(t, testscript.Params{
		Files:               []string{filepath.Join("testdata", script+".txt")},
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("CLUSTER", cluster.ID)
			env.Setenv("HSMS", strings.Join(cluster.Addresses(), ","))
			for i, address := range cluster.Addresses() {
				env.Setenv("IP"+strconv.Itoa(i+1), address)
				env.Setenv("HSM"+strconv.Itoa(i+1), net.JoinHostPort(address, strconv.Itoa(hsmproto.ClientPort)))
			}
			env.Setenv("UNTRUSTED", untrusted)
			env.Setenv("PRELUDE", shell.Prelude)
			env.Setenv("HTTPS_PROXY", "http://"+untrusted) // no script should call AWS
			env.Setenv("KEYWARD_DATA", filepath.Join(env.WorkDir, "data"))
			if err := os.WriteFile(filepath.Join(env.WorkDir, "ca.pem"), cluster.CA, 0o600); err != nil {
				return err
			}
			return clusterconfig.Save(clusterconfig.DirIn(filepath.Join(env.WorkDir, "data")), clusterconfig.Config{
				ClusterID: cluster.ID, Addresses: cluster.Addresses(), TrustAnchor: string(cluster.CA),
			})
		},
	})
	if asked.Load() {
		t.Error("something was sent to an HSM that is not trusted")
	}
}

// untrustedHsm starts a server with another CA's certificate. asked is set if it receives any data.
func untrustedHsm(t *testing.T) (address string, asked *atomic.Bool) {
	asked = new(atomic.Bool)
	listener, err := tls.Listen("tcp", "127.0.0.1:0", &tls.Config{
		MinVersion: tls.VersionTLS13, Certificates: []tls.Certificate{hsmtest.UntrustedServer(t)},
	})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan struct{})
	t.Cleanup(func() {
		_ = listener.Close()
		<-done
	})
	go func() {
		defer close(done)
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			if n, _ := conn.Read(make([]byte, 1)); n > 0 {
				asked.Store(true)
			}
			_ = conn.Close()
		}
	}()
	return listener.Addr().String(), asked
}
