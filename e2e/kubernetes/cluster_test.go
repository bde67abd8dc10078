//go:build long

// Package kubernetes tests workload identity with the tokens of a real API server.
package kubernetes

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/storage/postgrestest"
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// cluster is a control plane of Kubernetes.
type cluster struct {
	*testing.T
	dir string
	env []string
}

func needCluster(t *testing.T) {
	for _, tool := range []string{"etcd", "kube-apiserver", "kubectl"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skipf("%s is not installed; make long-tests installs it", tool)
		}
	}
}

// newCluster writes the files of a cluster. It needs a network of its own, because all ports are the default ones.
func newCluster(t *testing.T) *cluster {
	c := &cluster{T: t, dir: t.TempDir()}
	c.env = []string{"PATH=" + filepath.Dir(keywardtest.Binary(t)) + ":" + os.Getenv("PATH"), "HOME=" + c.dir, "KUBECONFIG=" + c.dir + "/config"}
	c.shell(`openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=test \
	-addext subjectAltName=IP:127.0.0.1
token=$(openssl rand -hex 16)
echo $token,admin,admin,system:masters > tokens
kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority tls.crt
kubectl config set-credentials admin --token $token
kubectl config set-context test --cluster test --user admin
kubectl config use-context test`)
	return c
}

func (c *cluster) startAPIServer(flags string) {
	c.start(strings.Fields("etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380"))
	c.start(strings.Fields(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --service-cluster-ip-range 198.51.100.0/24
		--service-account-key-file tls.crt --service-account-signing-key-file tls.key
		--endpoint-reconciler-type none --disable-admission-plugins TaintNodesByCondition,ServiceAccount ` + flags))
	c.await("the API server", func() bool { return c.shell("kubectl get --raw /readyz || true") == "ok" })
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// start runs a program until the test ends.
func (c *cluster) start(args []string) {
	program := exec.Command(args[0], args[1:]...)
	program.Dir, program.Env, program.Stderr, program.WaitDelay = c.dir, c.env, logs.Capture(c, args[0]), time.Minute
	program.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.must(program.Start())
	c.Cleanup(func() {
		_ = syscall.Kill(-program.Process.Pid, syscall.SIGKILL) // it may have ended
		_ = program.Wait()                                      // reports the signal
	})
}

// shell runs a script and returns its output.
func (c *cluster) shell(script string) string {
	c.Helper()
	var stderr strings.Builder
	bash := exec.Command("bash", "-c", shell.Prelude+script)
	bash.Dir, bash.Env, bash.Stderr = c.dir, c.env, &stderr
	out, err := bash.Output()
	if err != nil {
		c.Fatalf("%v\n%s\n%s%s", err, script, out, &stderr)
	}
	return string(out)
}

func (c *cluster) get(what string, into any) {
	c.Helper()
	c.must(json.Unmarshal([]byte(c.shell("kubectl get -o json "+what)), into))
}

func (c *cluster) await(what string, reached func() bool) {
	c.Helper()
	if !wait.Poll(3*time.Minute, reached) {
		wait.Timeout(c, "waited in vain for %s:\n%s", what, c.shell("kubectl get pods -o wide; kubectl get events"))
	}
}
