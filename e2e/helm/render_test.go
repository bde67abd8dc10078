//go:build long && linux

package helm

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"keyward/internal/base/version"
	"keyward/internal/keywardtest/must"
)

const chartDir = "../../charts/keyward"

var update = flag.Bool("update", false, "rewrite the plain manifests")

// render runs `helm template` with a values file. It does not contact any cluster. The backup
// destination has a default.
func render(t *testing.T, values string, flags ...string) (string, error) {
	requirePrograms(t, "helm")

	helm := exec.Command("helm", "template", "keyward", chartDir,
		"--set", "image.repository="+repository, "--values", "-")
	if !strings.Contains(values, "backup:") {
		helm.Args = append(helm.Args, "--set", "backup.bucket=s3://backups")
	}
	helm.Args = append(helm.Args, flags...)
	helm.Stdin, helm.Stderr = strings.NewReader(values), t.Output()

	out, err := helm.Output()
	return string(out), err
}

func TestLint(t *testing.T) {
	requirePrograms(t, "helm")

	lint := exec.Command("helm", "lint", "--strict", chartDir, "--set", "image.repository="+repository,
		"--set", "hsms.replicas=3,backup.claim=backups,restore.id=1",
		"--set", "monitoring.serviceMonitor=true,monitoring.rules=true")
	if out, err := lint.CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestManifests keeps the release's plain manifests current, so that building it needs no Helm.
func TestManifests(t *testing.T) {
	const header = "# Rendered from the Helm chart. docs/high-availability/kubernetes.md explains how to use it.\n"
	onlyForHelm := regexp.MustCompile(`(?m)^ *(# Source|namespace|helm.sh/chart|app.kubernetes.io/managed-by): .*\n|^\n`)

	for name, template := range map[string]string{"kubernetes.yaml": "nodes", "kubernetes-hsms.yaml": "hsms"} {
		rendered := must.Value(render(t, "{backup: {bucket: none}, hsms: {replicas: 3}}",
			"--show-only", "templates/"+template+".yaml"))(t)
		want := header + strings.ReplaceAll(onlyForHelm.ReplaceAllString(rendered, ""), version.Release, "VERSION")

		path := "../../tools/release/files/" + name
		if *update {
			must.Do(t, os.WriteFile(path, []byte(want), 0o644))
		}
		if string(must.Value(os.ReadFile(path))(t)) != want {
			t.Errorf("%s is outdated: go test -tags long ./e2e/helm -run TestManifests -update", name)
		}
	}
}

func TestInvalidValues(t *testing.T) {
	must.Value(render(t, "{}"))(t)

	for _, values := range []string{
		"replica: 3",
		"url: kms.example.com",
		"backup: {bucket: backups}",
		"backup: {bucket: 's3://backups', claim: backups}",
		"backup: {keep: 7}",
		"initialize: always",
		"{backup: {bucket: none}, restore: {id: today}}",
		"restore: {from: 's3://backups'}",
		"settings: {database: 'postgres://keyward:secret@db/keyward'}",
		"env: [{name: KEYWARD_SEAL_PASSPHRASE, value: secret}]",
	} {
		if _, err := render(t, values); err == nil {
			t.Errorf("the chart accepts %s", values)
		}
	}
}

func TestRenderedValues(t *testing.T) {
	for _, test := range []struct{ values, want, unwanted string }{
		{"settings: {account: 444455556666}", `"--account=444455556666"`, "e+11"},
		{"settings: {quota: {keys: 1000000}}", `"--quota=keys=1000000"`, "e+06"},
		{"settings: {issuer-hosts: [a, 'b: #c']}", `"--issuer-hosts=b: #c"`, "[a b"},
		{"settings: {seal: 'aws-kms:KEY'}", `"seal": "aws-kms:KEY"`, "seal.key"},
		{"userID: null", "runAsNonRoot: true", "65532"},
		{"podLabels: {team: kms, app: other}", "team: kms", "app: other"},
		{"{}", "sync-wave", "KEYWARD_INSTALLED"},
		{"initialize: never", "KEYWARD_NO_INIT", "prepare-database"},
		{"backup: {bucket: none}", "KEYWARD_NO_INIT", "prepare-database"},
		{"backup: {bucket: none}", `"hasJobs": false`, `"backups"`},
		{"backup: {claim: backups}", "backup-nightly", "backup-first"},
		{"{backup: {claim: backups}, restore: {id: 1}}", "KEYWARD_RESTORE_HISTORY", "helm.sh/hook"},
		{"restore: {id: 1}", "KEYWARD_NO_INIT", "- init"},
		{"restore: {id: 1}", "- restore", "sync-wave"},
		{"restore: {id: 1, from: a, allowRevokedAccess: true}", "--allow-revoked-access", "- init"},
		{"restore: {id: 1, from: a}", "prepare-database", "--allow-revoked-access"},
		{"hsms: {replicas: null}", "kind: PersistentVolumeClaim", "keyward-hsms"},
		{"env: [{name: KEYWARD_DATABASE, valueFrom: {secretKeyRef: {name: pg, key: uri}}}]", "key: uri", "key: database"},
		{"{databaseCA: {secret: pg}, env: [{name: PGSSLMODE, value: verify-ca}]}", "verify-ca", "verify-full"},
	} {
		got := must.Value(render(t, test.values))(t)
		if !strings.Contains(got, test.want) || strings.Contains(got, test.unwanted) {
			t.Errorf("%s: want %s and no %s in:\n%s", test.values, test.want, test.unwanted, got)
		}
	}
}

func TestAlertRules(t *testing.T) {
	rendered := must.Value(render(t, "monitoring: {rules: true}", "--show-only", "templates/monitoring.yaml"))(t)

	var got, want struct{ Spec any }
	must.Do(t, yaml.Unmarshal([]byte(rendered), &got))
	must.Do(t, yaml.Unmarshal(must.Value(os.ReadFile("../../docs/alerts.yml"))(t), &want.Spec))

	if !reflect.DeepEqual(got, want) {
		t.Errorf("the rules differ from alerts.yml:\n%s", rendered)
	}
}

const allResources = `{hsms: {replicas: 3}, backup: {claim: backups}, restore: {id: 1},
  monitoring: {serviceMonitor: true, rules: true}, podAnnotations: {mesh: pod}, jobAnnotations: {mesh: job}}`

type resource struct {
	Kind     string
	Metadata struct{ Name, Namespace string }
	Spec     any
}

func resources(t *testing.T, values string, flags ...string) (all []resource) {
	for document := range strings.SplitSeq(must.Value(render(t, values, flags...))(t), "\n---\n") {
		var r resource
		must.Do(t, yaml.Unmarshal([]byte(document), &r))
		if r.Kind != "" {
			all = append(all, r)
		}
	}
	return all
}

func TestAllResources(t *testing.T) {
	hooks := resources(t, allResources, "--namespace", "2027", "--is-upgrade")

	for _, r := range append(hooks, resources(t, allResources, "--namespace", "2027")...) {
		if r.Metadata.Namespace != "2027" {
			t.Errorf("%s %s has the namespace %q", r.Kind, r.Metadata.Name, r.Metadata.Namespace)
		}
		if got := strings.Contains(fmt.Sprint(r.Spec), "mesh:job"); got != strings.HasSuffix(r.Kind, "Job") {
			t.Errorf("%s %s has the annotation for Jobs: %t", r.Kind, r.Metadata.Name, got)
		}
	}
}

// TestRestoreInBothModes checks that Helm's hook and the rendered Job have the same safeguards.
func TestRestoreInBothModes(t *testing.T) {
	const only = "--show-only=templates/database.yaml"
	hooks := resources(t, allResources, only, "--is-upgrade")
	hook := hooks[slices.IndexFunc(hooks, func(r resource) bool { return r.Kind == "Job" })]

	if rendered := resources(t, allResources, only)[0]; !reflect.DeepEqual(hook.Spec, rendered.Spec) {
		t.Errorf("the hook is\n%v\nbut the rendered Job is\n%v", hook.Spec, rendered.Spec)
	}

	request := regexp.MustCompile(`name:KEYWARD_RESTORE_REQUEST value:\w+`).FindString(fmt.Sprint(hook.Spec))
	for _, r := range resources(t, allResources, "--show-only=templates/backups.yaml") {
		if request == "" || !strings.Contains(fmt.Sprint(r.Spec), request) {
			t.Errorf("%s lacks the variable %q", r.Metadata.Name, request)
		}
	}
}

// TestJobNames checks that a rendered Job runs once, and that its immutable template never changes.
func TestJobNames(t *testing.T) {
	name := func(values string) string {
		return resources(t, values, "--show-only", "templates/database.yaml")[0].Metadata.Name
	}

	seen := make(map[string]bool)
	for _, values := range []string{"{}", "image: {tag: next}", "restore: {id: 1, from: a}", "restore: {id: 2, from: a}"} {
		got := name(values)
		if seen[got] || name(values) != got {
			t.Errorf("%s: the name %s is used already, or is random", values, got)
		}
		seen[got] = true
	}
}
