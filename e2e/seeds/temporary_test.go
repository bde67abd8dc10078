//go:build long

package seeds

import (
	"context"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"go.yaml.in/yaml/v4"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// temporary is a run of keyward with a TMPDIR of its own, which is also its working directory and KEYWARD_DATA.
type temporary struct {
	*exec.Cmd
	stderr strings.Builder
}

// newTemporary prepares a run. The test fails if the run changes what the directory contains.
func newTemporary(t *testing.T, args ...string) *temporary {
	binary, dir := keywardtest.Binary(t), t.TempDir()
	another := filepath.Join(dir, "keyward-up-1")
	if err := os.Mkdir(another, 0o700); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	r := &temporary{Cmd: exec.CommandContext(ctx, binary, args...)}
	r.Dir, r.Env = dir, append(os.Environ(), "TMPDIR="+dir, "KEYWARD_DATA="+dir)
	r.Stderr = io.MultiWriter(&r.stderr, logs.Capture(t, "keyward "+args[0]))
	t.Cleanup(func() {
		cancel()
		if left, _ := filepath.Glob(dir + "/*"); len(left) != 1 || left[0] != another {
			t.Errorf("the directory has %q, not only %s", left, another)
		}
	})
	return r
}

// TestComposeService runs the command and the health check of docs/testing/local-kms.md.
func TestComposeService(t *testing.T) {
	seeds := keywardtest.Blocks(t, localKMSPage, "testing", "yaml")[0].Text
	services := keywardtest.Blocks(t, localKMSPage, "compose", "yaml")[0].Text
	var compose struct {
		Services map[string]struct {
			Command     []string
			Healthcheck struct{ Test []string }
		}
	}
	if err := yaml.Unmarshal([]byte(services), &compose); err != nil {
		t.Fatal(err)
	}
	service := compose.Services["kms"]
	// The health check must also wait for keys that take a while.
	file := write(t, seeds+"  - {aliases: [alias/slow], spec: RSA_4096, usage: SIGN_VERIFY}\n")
	r := newTemporary(t, append(service.Command, "--listen=0.0.0.0:0", "--seed="+file)...)
	if err := r.Start(); err != nil {
		t.Fatal(err)
	}
	endpoint := r.awaitEndpoint(t)
	check := exec.Command(r.Path, append(service.Healthcheck.Test[2:], "--wait=1m")...)
	check.Env = append(os.Environ(), "AWS_ENDPOINT_URL="+endpoint)
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("the health check: %s", out)
	}
	client := kms.NewFromConfig(aws.Config{
		BaseEndpoint: &endpoint, Region: "us-east-1", Credentials: credentials.NewStaticCredentialsProvider("test", "test", ""),
	})
	for _, alias := range []string{"alias/app", "alias/slow"} {
		if _, err := client.DescribeKey(t.Context(), &kms.DescribeKeyInput{KeyId: &alias}); err != nil {
			t.Error(err)
		}
	}
	r.stop(t, syscall.SIGTERM)
	if !strings.Contains(r.stderr.String(), "level=WARN") {
		t.Errorf("no warning in\n%s", &r.stderr)
	}
}

// awaitEndpoint returns the endpoint as soon as it is open, which is before keyward is ready.
func (r *temporary) awaitEndpoint(t *testing.T) string {
	t.Helper()
	var files []string
	wait.For(t, "the env file", func() bool {
		files, _ = filepath.Glob(r.Dir + "/*/env") // the pattern is valid
		return len(files) > 0
	})
	return must.Value(installation.ReadEnvironment(files[0]))(t).Endpoint
}

// stop sends signals and waits for a successful end.
func (r *temporary) stop(t *testing.T, signals ...syscall.Signal) {
	t.Helper()
	for _, s := range signals {
		if err := r.Process.Signal(s); err != nil {
			t.Error(err)
		}
	}
	if err := r.Wait(); err != nil {
		t.Errorf("%v:\n%s", err, &r.stderr)
	}
}

// Nobody reads the log, and the terminal closes during the start.
func TestTemporaryAfterHangup(t *testing.T) {
	keywardtest.DeliverHangups()
	r := newTemporary(t, "up", "--temporary", "--listen=127.0.0.1:0", "--dev", "--plain-http") // which logs a warning at once
	reader, log, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Stderr = log
	if err := errors.Join(reader.Close(), r.Start(), log.Close()); err != nil {
		t.Fatal(err)
	}
	r.awaitEndpoint(t)
	r.stop(t, syscall.SIGHUP)
}

func TestRefusedTemporaryStarts(t *testing.T) {
	for want, args := range map[string][]string{
		"combined with --data":      {"--data=data"},
		"would leave the database":  {"--database=postgres:///none"},
		"only for tests: add --dev": {"--plain-http"},
		"cannot be combined with":   {"--dev", "--plain-http", "--tls-self-signed"},
		"there is no policy None":   {"--seed=" + write(t, "users: [{name: app, policies: [None]}]")}, // after the directory is filled
	} {
		r := newTemporary(t, append([]string{"up", "--temporary", "--empty", "--listen=127.0.0.1:0"}, args...)...)
		if err := r.Run(); err == nil || !strings.Contains(r.stderr.String(), want) {
			t.Errorf("%q: got %v and\n%s", args, err, &r.stderr)
		}
	}
}
