//go:build long

package kubernetes

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/wait"
)

// cluster is a control plane of Kubernetes. The test takes the place of the kubelets.
type cluster struct {
	*testing.T
	dir       string
	env       []string
	addresses int // that pods have got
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
	c.shell(`ip route add local 192.0.2.0/24 dev lo
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout tls.key -out tls.crt -subj /CN=test \
	-addext "subjectAltName=$(seq -f IP:192.0.2.%g, 99 | tr -d "\n")IP:127.0.0.1"
token=$(openssl rand -hex 16)
echo $token,admin,admin,system:masters > tokens
kubectl config set-cluster test --server https://127.0.0.1:6443 --certificate-authority tls.crt
kubectl config set-credentials admin --token $token
kubectl config set-context test --cluster test --user admin
kubectl config use-context test`)
	return c
}

func (c *cluster) startAPIServer(flags string) {
	c.start(nil, strings.Fields("etcd --listen-client-urls http://127.0.0.1:2379 --advertise-client-urls http://127.0.0.1:2379 --listen-peer-urls http://127.0.0.1:2380"))
	c.start(nil, strings.Fields(`kube-apiserver --etcd-servers http://127.0.0.1:2379 --bind-address 127.0.0.1 --advertise-address 127.0.0.1
		--tls-cert-file tls.crt --tls-private-key-file tls.key --token-auth-file tokens --service-cluster-ip-range 198.51.100.0/24
		--service-account-key-file tls.crt --service-account-signing-key-file tls.key
		--endpoint-reconciler-type none --disable-admission-plugins TaintNodesByCondition,ServiceAccount `+flags))
	c.await("the API server", func() bool { return c.shell("kubectl get --raw /readyz || true") == "ok" })
}

func startCluster(t *testing.T) *cluster {
	c := newCluster(t)
	c.startAPIServer("--service-account-issuer test")
	const client = " --kubeconfig config --leader-elect=false --secure-port 0"
	c.start(nil, strings.Fields("kube-scheduler"+client))
	c.start(nil, strings.Fields("kube-controller-manager --controllers deployment,replicaset,statefulset,persistentvolume-binder,endpointslice"+client))
	return c
}

func (c *cluster) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

// start runs a program until the test ends.
func (c *cluster) start(env, args []string) {
	program := exec.Command(args[0], args[1:]...)
	program.Dir, program.Env, program.Stderr, program.WaitDelay = c.dir, append(env, c.env...), logs.Capture(c, args[0]), time.Minute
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
	bash := exec.Command("bash", "-euc", script)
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

// addWorker creates a Node. labels are in YAML.
func (c *cluster) addWorker(name string, cpus int, labels string) {
	c.shell(fmt.Sprintf(`kubectl create -f - <<END
apiVersion: v1
kind: Node
metadata: {name: %[1]s, labels: {kubernetes.io/hostname: %[1]s, %[3]s}}
status: {capacity: {cpu: %[2]d, memory: %[2]dGi, pods: 110}}
END`, name, cpus, labels))
}

// addVolume creates a volume that each worker can mount.
func (c *cluster) addVolume(name string) {
	c.shell(fmt.Sprintf(`kubectl create -f - <<END
apiVersion: v1
kind: PersistentVolume
metadata: {name: %[1]s}
spec: {capacity: {storage: 10Gi}, accessModes: [ReadWriteOnce], csi: {driver: example.com, volumeHandle: %[1]s}}
END`, name))
}

// settle lets scheduled pods become ready and deleted ones end, until the pods are as wanted.
func (c *cluster) settle(what string, wanted func([]pod) bool) []pod {
	c.Helper()
	var pods struct{ Items []pod }
	c.await(what, func() bool {
		pods.Items = nil
		c.get("pods", &pods)
		var script strings.Builder
		for _, p := range pods.Items {
			switch {
			case p.Spec.NodeName == "":
			case p.Metadata.DeletionTimestamp != "":
				fmt.Fprintf(&script, "kubectl delete pod %s --force --wait=false --ignore-not-found\n", p.Metadata.Name)
			case p.Status.PodIP == "":
				c.addresses++
				// The pod may have been deleted meanwhile.
				fmt.Fprintf(&script, `kubectl patch pod %s --subresource status -p '{"status": {"phase": "Running", "podIP": "192.0.2.%d",
					"conditions": [{"type": "Ready", "status": "True"}]}}' || true`+"\n", p.Metadata.Name, c.addresses)
			}
		}
		c.shell(script.String())
		return script.Len() == 0 && wanted(pods.Items)
	})
	return pods.Items
}
