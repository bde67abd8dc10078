//go:build long && linux

package helm

import (
	"flag"
	"os"
	"os/exec"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"keyward/internal/command/cli"
	"keyward/internal/keywardtest/must"
)

const chartDir = "../../charts/keyward"

var update = flag.Bool("update", false, "rewrite the plain manifests")

// render runs `helm template` with a values file. It does not contact any cluster.
func render(t *testing.T, values string, flags ...string) (string, error) {
	requirePrograms(t, "helm")

	helm := exec.Command("helm", "template", "keyward", chartDir,
		"--set", "image.repository="+repository, "--values", "-")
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
	onlyForHelm := regexp.MustCompile(`(?m)^ *(# Source|helm.sh/chart|app.kubernetes.io/managed-by): .*\n|^\n`)

	for name, template := range map[string]string{"kubernetes.yaml": "nodes", "kubernetes-hsms.yaml": "hsms"} {
		rendered := must.Value(render(t, "{initialize: always, hsms: {replicas: 3}}",
			"--show-only", "templates/"+template+".yaml"))(t)
		want := header + strings.ReplaceAll(onlyForHelm.ReplaceAllString(rendered, ""), cli.Release, "VERSION")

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
		"restore: {id: today}",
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
		{"initialize: never", "KEYWARD_NO_INIT", "prepare-database"},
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
