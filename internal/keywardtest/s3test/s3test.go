// Package s3test runs SeaweedFS or MinIO as a real S3 server for long tests.
package s3test

import (
	"context"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

const identities = `{"identities": [
	{"name": "writer", "actions": ["Admin"],
		"credentials": [{"accessKey": "writer", "secretKey": "example-secret-writer"}]},
	{"name": "reader", "actions": ["Read", "List"],
		"credentials": [{"accessKey": "reader", "secretKey": "example-secret-reader"}]}
]}`

// Server is an S3 server with an empty bucket named "backups". It runs until the test ends.
type Server struct {
	Endpoint           string
	ConfigFile         string // for bucket.Open, with full access
	ReadOnlyConfigFile string

	t       testing.TB
	dir     string
	netns   string
	address string // of Endpoint
	backend string // of SeaweedFS
	stop    func() // stops the proxy between these addresses
}

// Start runs a server on 127.0.0.1.
func Start(t testing.TB) *Server {
	t.Helper()
	s := start(t, "", acmetest.FreeAddress(t), acmetest.FreeAddress(t))
	s.Up()
	t.Cleanup(s.Down)
	return s
}

// StartIn runs a server on 127.0.0.1 in a named network namespace, whose loopback interface must
// be up. This server does not support Down and Up.
func StartIn(t testing.TB, netns string) *Server {
	t.Helper()
	address := acmetest.FreeAddress(t)
	return start(t, netns, address, address)
}

func start(t testing.TB, netns, address, backend string) *Server {
	t.Helper()
	s := newServer(t, netns, address, backend, "weed")
	s.runSeaweedFS()

	wait.Success(t, 3*time.Minute, "SeaweedFS to create the bucket", s.createBucket)
	return s
}

func newServer(t testing.TB, netns, address, backend string, tools ...string) *Server {
	t.Helper()
	for _, tool := range append(tools, "curl") {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", tool)
		}
	}

	s := &Server{t: t, dir: t.TempDir(), netns: netns, address: address, backend: backend}
	s.Endpoint = "http://" + address
	s.ConfigFile = s.writeConfig("writer")
	s.ReadOnlyConfigFile = s.writeConfig("reader")
	return s
}

func (s *Server) runSeaweedFS() {
	port := func(address string) string { return strings.TrimPrefix(address, "127.0.0.1:") }
	args := []string{
		"weed", "server", "-ip=127.0.0.1", "-ip.bind=127.0.0.1", "-dir=" + s.dir,
		"-master.telemetry=false", "-master.peers=none", "-master.volumeSizeLimitMB=1024",
		"-volume.max=100", "-volume.minFreeSpace=0", "-filer.localSocket=filer.sock",
		"-s3", "-s3.config=" + s.write("s3.json", identities), "-s3.localSocket=s3.sock",
		"-s3.port=" + port(s.backend), "-s3.port.iceberg=0",
	}
	for _, service := range []string{"master", "volume", "filer"} {
		args = append(args, "-"+service+".port="+port(acmetest.FreeAddress(s.t)))
	}

	for _, service := range []string{"master", "volume", "filer", "s3"} {
		grpc := port(acmetest.FreeAddress(s.t))
		args = append(args, "-"+service+".port.grpc="+grpc)

		// SeaweedFS ignores TMPDIR for these sockets, and leaves them behind when it is killed.
		s.t.Cleanup(func() { _ = os.Remove("/tmp/seaweedfs-" + service + "-grpc-" + grpc + ".sock") })
	}

	weed := s.command(args...)
	weed.Stderr = logs.Capture(s.t, "SeaweedFS")
	must.Do(s.t, weed.Start())
	s.t.Cleanup(func() { _ = weed.Wait() }) // the test's context has killed it
}

func (s *Server) createBucket() error { return s.put("/backups", "") }

// EnableVersioning makes the bucket keep deleted and overwritten objects.
func (s *Server) EnableVersioning() {
	const enabled = "<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>"
	must.Do(s.t, s.put("/backups?versioning=", enabled))
}

// put uses curl, which can run in the server's network namespace.
func (s *Server) put(path, body string) error {
	out, err := s.command("curl", "-sS", "--fail-with-body", "--max-time", "60", "-X", "PUT",
		"--aws-sigv4", "aws:amz:us-east-1:s3", "--user", "writer:example-secret-writer",
		"-H", "X-Amz-Content-Sha256: UNSIGNED-PAYLOAD", "-H", "Content-Type: application/xml",
		"--data-binary", body, "http://"+s.backend+path).CombinedOutput()
	if err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

func (s *Server) command(args ...string) *exec.Cmd {
	if s.netns != "" {
		args = append([]string{"ip", "netns", "exec", s.netns}, args...)
	}

	cmd := exec.CommandContext(s.t.Context(), args[0], args[1:]...)
	cmd.Dir = s.dir
	// SeaweedFS would grant full access to an inherited AWS_ACCESS_KEY_ID.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + s.dir, "TMPDIR=" + s.dir}
	return cmd
}

func (s *Server) writeConfig(user string) string {
	const format = "AWS_ENDPOINT_URL=%s\nAWS_ACCESS_KEY_ID=%s\nAWS_SECRET_ACCESS_KEY=example-secret-%s\n"
	return s.write(user+".env", fmt.Sprintf(format, s.Endpoint, user, user))
}

func (s *Server) write(name, text string) string {
	path := filepath.Join(s.dir, name)
	must.Do(s.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// Down breaks all connections, and refuses new ones until Up is called.
func (s *Server) Down() { s.stop() }

// Up makes the server reachable again after Down.
func (s *Server) Up() {
	listener := must.Value(net.Listen("tcp", s.address))(s.t)
	ctx, cancel := context.WithCancel(s.t.Context())
	s.stop = func() {
		_ = listener.Close() // Down may be called twice
		cancel()
	}

	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go s.forward(ctx, client)
		}
	}()
}

// forward ignores errors, which the client sees as a broken connection.
func (s *Server) forward(ctx context.Context, client net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = client.Close() })

	server, err := net.Dial("tcp", s.backend)
	if err != nil {
		return
	}

	go func() {
		_, _ = io.Copy(server, client)
		_ = server.Close()
	}()
	_, _ = io.Copy(client, server)
}
