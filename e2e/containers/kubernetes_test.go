//go:build long

package containers

import (
	"bytes"
	"cmp"
	"encoding/json"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

const kubernetesPage = "../../docs/high-availability/kubernetes.md"

func TestKubernetesPods(t *testing.T) {
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	image := newContainer(t)
	address, _ := keywardtest.NewAddress(t)
	values := map[string]string{
		"KEYWARD_DATABASE":    attachDatabase(t, image),
		"KEYWARD_HSM_ADDRESS": address,
		"AWS_ENDPOINT_URL":    "https://127.0.0.1:4766",
	}

	// With fsGroup, the kubelet leaves volumes owned by root, and opens them to the group.
	image.prepare(`install -d -g 65532 -m 2777 var/lib/keyward backups
		install -d etc/keyward etc/keyward-tls
		openssl rand -out etc/keyward/seal.key 32
		openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=keyward -addext subjectAltName=IP:127.0.0.1 \
			-keyout etc/keyward-tls/tls.key -out etc/keyward-tls/tls.crt
		chgrp 65532 etc/keyward*/*
		chmod 440 etc/keyward*/*`)
	cronJob := keywardtest.Blocks(t, kubernetesPage, "kubernetes-backup", "yaml")[0].Text
	job, backup := newPod(image, cronJob, values)
	continuous, args := newPod(image, continuousDeployment(image, cronJob), values)

	for n, manifest := range []string{"kubernetes.yaml", "kubernetes-hsms.yaml"} {
		pod, serve := newPod(image, string(must.Value(os.ReadFile(manifests+manifest))(t)), values)
		stop := pod.start(append(serve, "--drain=0s", "--outage-grace=2m", "--outage-dir=/var/lib/keyward/outage"))
		job.run("admin ready --wait 2m")

		keywardtest.WantTexts(t, pod.run(documented(t, kubernetesPage, "admin recover")), "AWS_SECRET_ACCESS_KEY")
		job.output(job.command(backup...))

		stopContinuous := continuous.start(args)
		continuous.awaitContinuousBackups(n + 1)
		stopContinuous()

		pod.run("admin restore /backups --check --seal-key /etc/keyward/seal.key")
		stop()
	}
}

// continuousDeployment returns the manifest that the manual's command derives from the CronJob.
func continuousDeployment(c *container, cronJob string) string {
	var object any
	must.Do(c.t, yaml.Unmarshal([]byte(cronJob), &object))

	script := keywardtest.Blocks(c.t, kubernetesPage, "kubernetes-continuous", "sh")[0].Text
	derive := exec.Command("bash", "-o", "pipefail", "-c", "kubectl() { cat; }\n"+script)
	derive.Stdin = bytes.NewReader(must.Get(json.Marshal(object)))
	return c.output(derive)
}

// attachDatabase links a new database's socket into the container, and returns its URL there.
func attachDatabase(t *testing.T, c *container) string {
	database := postgrestest.Database(t, "")
	dir := must.Value(url.Parse(database))(t).Query().Get("host")

	must.Do(t, os.Link(filepath.Join(dir, postgrestest.SocketName), filepath.Join(c.root, "etc", postgrestest.SocketName)))
	return strings.Replace(database, dir, "/etc", 1)
}

// resource describes any of the nested objects between a workload and its containers.
type resource struct {
	Spec        *resource
	Template    *resource
	JobTemplate *resource `yaml:"jobTemplate"`
	Containers  []struct {
		Args   []string
		Env    []struct{ Name, Value string }
		Mounts []struct {
			Path     string `yaml:"mountPath"`
			ReadOnly bool   `yaml:"readOnly"`
		} `yaml:"volumeMounts"`
	}
}

// newPod returns a manifest's first container. values overrides its environment variables.
func newPod(image *container, manifest string, values map[string]string) (pod *container, args []string) {
	var found *resource
	for decoder := yaml.NewDecoder(strings.NewReader(manifest)); found == nil; {
		must.Do(image.t, decoder.Decode(&found))
		for found != nil && found.Containers == nil {
			found = cmp.Or(found.Spec, found.Template, found.JobTemplate)
		}
	}
	spec := found.Containers[0]

	pod = &container{t: image.t, root: image.root}
	for _, variable := range spec.Env {
		pod.env = append(pod.env, variable.Name+"="+cmp.Or(values[variable.Name], variable.Value))
	}
	for _, mount := range spec.Mounts {
		if !mount.ReadOnly {
			pod.writable = append(pod.writable, mount.Path)
		}
	}
	return pod, spec.Args
}
