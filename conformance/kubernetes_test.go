package conformance

import (
	"bufio"
	"crypto/rand"
	"crypto/tls"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	apps "k8s.io/api/apps/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"sigs.k8s.io/yaml"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestKubernetes reads the example for Kubernetes with Kubernetes' own types, and runs its container's command with its secrets.
func TestKubernetes(t *testing.T) {
	t.Parallel()
	var (
		nodes   apps.Deployment
		service core.Service
	)
	readObjects(t, "kubernetes.yaml", &nodes, &service, new(policy.PodDisruptionBudget))
	pod := nodes.Spec.Template.Spec
	container := pod.Containers[0]
	if name := service.Spec.Ports[0].TargetPort.StrVal; name != container.Ports[0].Name || !strings.HasSuffix(container.Args[1], ":4766") || container.Ports[0].ContainerPort != 4766 {
		t.Errorf("the service's port %s is not that of keyward", name)
	}
	runPod(t, pod, makeSecrets(t, pod))
}

// TestKubernetesWithHSMs does the same with the example of nodes that run HSMs. Their data must be on the pod's own volume.
func TestKubernetesWithHSMs(t *testing.T) {
	t.Parallel()
	var machines apps.StatefulSet
	readObjects(t, "kubernetes-hsms.yaml", &machines, new(policy.PodDisruptionBudget))
	pod, volume := machines.Spec.Template.Spec, t.TempDir()
	folders := makeSecrets(t, pod)
	folders[machines.Spec.VolumeClaimTemplates[0].Name] = volume
	runPod(t, pod, folders)
	if _, err := os.Stat(filepath.Join(volume, "hsms", "host")); err != nil {
		t.Error(err)
	}
}

func readObjects(t *testing.T, name string, objects ...any) {
	t.Helper()
	text, err := os.ReadFile("../tools/release/files/" + name)
	if err != nil {
		t.Fatal(err)
	}
	for n, part := range strings.Split(string(text), "\n---\n") {
		if err := yaml.UnmarshalStrict([]byte(part), objects[n]); err != nil {
			t.Fatal(err)
		}
	}
}

// runPod runs the pod's container, whose probes must succeed.
func runPod(t *testing.T, pod core.PodSpec, folders map[string]string) {
	t.Helper()
	container := pod.Containers[0]
	endpoint := runContainer(t, container, folders)
	client := http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}} // as the kubelet
	for _, probe := range []*core.Probe{container.StartupProbe, container.ReadinessProbe, container.LivenessProbe} {
		answer, err := client.Get(endpoint + probe.HTTPGet.Path)
		if err != nil {
			t.Fatal(err)
		}
		if _ = answer.Body.Close(); answer.StatusCode != http.StatusOK {
			t.Errorf("%s: %s", probe.HTTPGet.Path, answer.Status)
		}
	}
}

// makeSecrets writes the files that docs/many-nodes.md puts into the pod's secrets, and returns the folder of each volume.
func makeSecrets(t *testing.T, pod core.PodSpec) map[string]string {
	t.Helper()
	certificate, key := shortCertificate(t)
	seal := make([]byte, 32)
	_, _ = rand.Read(seal) // never fails
	folders := make(map[string]string)
	for _, volume := range pod.Volumes {
		dir := t.TempDir()
		folders[volume.Name] = dir
		var err error
		switch volume.Secret.SecretName {
		case "keyward":
			err = os.WriteFile(filepath.Join(dir, volume.Secret.Items[0].Path), seal, 0o600)
		case "keyward-tls":
			if err = os.Symlink(certificate, filepath.Join(dir, core.TLSCertKey)); err == nil {
				err = os.Symlink(key, filepath.Join(dir, core.TLSPrivateKeyKey))
			}
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return folders
}

var announced = regexp.MustCompile(`https://\S+:\d+`)

// runContainer runs keyward with a container's arguments, and returns its endpoint. folders are those of the volumes.
func runContainer(t *testing.T, c core.Container, folders map[string]string) string {
	t.Helper()
	args := strings.Join(c.Args, "\n")
	for _, mount := range c.VolumeMounts {
		args = strings.ReplaceAll(args, path.Clean(mount.MountPath)+"/", folders[mount.Name]+"/")
	}
	args = strings.ReplaceAll(args, "0.0.0.0:4766", "127.0.0.1:0")
	node := exec.Command(keywardtest.Binary(t), strings.Split(args, "\n")...)
	node.Env = append(os.Environ(), c.Env[0].Name+"="+postgrestest.Start(t).Database(t, ""))
	node.Stderr = os.Stderr
	out, err := node.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := node.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = node.Process.Signal(syscall.SIGTERM) // an error means that it has ended, and the status tells why
		if err := node.Wait(); err != nil {
			t.Error(err)
		}
	})
	line, err := bufio.NewReader(out).ReadString('\n')
	endpoint := announced.FindString(line)
	if endpoint == "" {
		t.Fatalf("%q, %v", line, err)
	}
	return endpoint
}
