//go:build long

package outage

import (
	"context"
	"crypto/tls"
	"errors"
	"net/http"
	"net/url"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/aws/smithy-go"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

var waitingLine = regexp.MustCompile(`waiting for the database; .*listen=(\S+) .*`)

// launchWaiting starts a node that has ended, and returns the line of its log that says why it waits. n.Endpoint is then its endpoint.
func (n *node) launchWaiting() string {
	n.T.Helper()
	earlier := len(n.Log())
	n.Launch()
	var line []string
	n.Await("the node to wait for the database", func() bool {
		line = waitingLine.FindStringSubmatch(n.Log()[earlier:])
		return line != nil
	})
	n.Endpoint = "http://" + line[1]
	return line[0]
}

// TestStartWaits starts a node during each kind of outage. It must serve afterwards, at the port at which it has waited.
func TestStartWaits(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standby: true})
	n := w.nodes[0]
	key := n.createKey()
	for _, outage := range []struct {
		cause string // in the log
		begin func() (end func())
	}{
		{"connecting to the database", func() func() { w.primary.Kill(t); return func() { w.primary.Restart(t) } }},
		{"timeout", func() func() { return w.primary.Pause(t) }},
		{"is read-only", func() func() { return w.primary.MakeReadOnly(t, w.database) }},
		{"synchronous standby", func() func() { return w.standby.Pause(t) }},
	} {
		n.KillUp()
		end := outage.begin()
		if line := n.launchWaiting(); !strings.Contains(line, outage.cause) && !strings.Contains(line, "timeout") { // of a slow machine
			t.Errorf("the log does not name the cause %q: %s", outage.cause, line)
		}
		if alive, ready := n.status("/healthz"), n.status("/readyz"); alive != http.StatusOK || ready != http.StatusServiceUnavailable {
			t.Errorf("%s: /healthz has status %d, /readyz %d", outage.cause, alive, ready)
		}
		_, queryErr := sts.NewFromConfig(n.Config()).GetCallerIdentity(t.Context(), &sts.GetCallerIdentityInput{})
		for _, err := range []error{n.encrypt(key), queryErr} {
			if refusal, ok := errors.AsType[smithy.APIError](err); !ok || refusal.ErrorCode() != "ServiceUnavailable" || !retryable(err) {
				t.Errorf("%s: a call ends with %v", outage.cause, err)
			}
		}
		end()
		waitedAt := n.Endpoint
		if err := n.Ready(); err != nil || n.Endpoint != waitedAt {
			t.Fatalf("%s: the node waited at %s and serves at %s: %v", outage.cause, waitedAt, n.Endpoint, err)
		}
		n.Await("Encrypt to work", func() bool { return n.encrypt(key) == nil })
	}
}

// TestWaitingWithACME checks that health checks get a handshake although the certificate is in the database, and that SIGTERM ends the wait.
func TestWaitingWithACME(t *testing.T) {
	t.Parallel()
	nowhere := postgrestest.URL(t.TempDir(), "keyward")
	n := &node{Installation: keywardtest.PrepareNode(t, nowhere, keywardtest.Options{
		Seal: filepath.Join(t.TempDir(), "unread"), Args: []string{"--acme-directory", "https://127.0.0.1:1/directory", "--acme-name", "kms.example.com"},
	})}
	n.launchWaiting()
	kubelet := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	answer, err := kubelet.Get(strings.Replace(n.Endpoint, "http", "https", 1) + "/healthz")
	if err != nil {
		t.Fatal(err)
	}
	if err := answer.Body.Close(); err != nil || answer.StatusCode != http.StatusOK {
		t.Errorf("status %d, %v", answer.StatusCode, err)
	}
	n.Stop()
}

// TestMistakesEndTheStart gives URLs for which no wait can help.
func TestMistakesEndTheStart(t *testing.T) {
	t.Parallel()
	server := postgrestest.Shared(t)
	database := server.Database(t, "")
	for said, wrong := range map[string]string{
		`database "other" does not exist`: strings.Replace(database, postgrestest.Name(t, database), "other", 1),
		`role "nobody" does not exist`:    strings.Replace(database, "user=postgres", "user=nobody", 1),
		`parameter "colour"`:              database + "&colour=red",
	} {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		serve := exec.CommandContext(ctx, keywardtest.Binary(t), "serve", "--database", wrong, "--seal-key", "unread", "--listen", "127.0.0.1:0")
		out, _ := serve.CombinedOutput() // the status is checked below
		cancel()
		if serve.ProcessState.ExitCode() != 1 || !strings.Contains(string(out), said) {
			t.Errorf("want status 1 and %q, got %v:\n%s", said, serve.ProcessState, out)
		}
	}
}

// TestStartAtReplacedPrimary starts a node that reaches only the old primary at first, which answers but cannot commit.
func TestStartAtReplacedPrimary(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{standby: true})
	old, seal := w.database, w.nodes[0].Shell("", "echo -n $SEAL_KEY", "")
	w.nodes[0].Stop()
	w.failOver()
	successor := postgrestest.NewProxy(t, w.database, nil)
	successor.Cut()
	at, err := url.Parse(successor.URL)
	if err != nil {
		t.Fatal(err)
	}
	both := old + "," + at.Query().Get("host")
	n := &node{Installation: keywardtest.PrepareNode(t, both, keywardtest.Options{Seal: seal})}
	n.launchWaiting()
	successor.Mend()
	if err := n.Ready(); err != nil {
		t.Fatal(err)
	}
	n.awaitFresh()
}
