package sourcetree

import (
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"keyward/internal/command/drill"
	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
)

// The chart has a copy rather than a link, so that its directory works on its own.
func TestChartHasTheAlerts(t *testing.T) {
	if !slices.Equal(lines(t, "docs/alerts.yml"), lines(t, "charts/keyward/alerts.yml")) {
		t.Error("the chart's alerts are outdated: cp docs/alerts.yml charts/keyward")
	}
}

func TestEveryAlertHasAnEntry(t *testing.T) {
	const alertsPage = "docs/troubleshooting/alerts.md"

	var file struct {
		Groups []struct {
			Rules []struct {
				Alert       string
				Annotations map[string]string
			}
		}
	}
	must.Do(t, yaml.Unmarshal(must.Value(os.ReadFile("docs/alerts.yml"))(t), &file))

	var alerts []string
	for _, group := range file.Groups {
		for _, rule := range group.Rules {
			alerts = append(alerts, rule.Alert)

			want := alertsPage + "#" + strings.ToLower(rule.Alert)
			if got := rule.Annotations["runbook"]; got != want {
				t.Errorf("%s has the runbook annotation %q, want %q", rule.Alert, got, want)
			}
			checkRepairLink(t, rule.Alert, want)
		}
	}

	for _, line := range lines(t, alertsPage) {
		if entry, ok := strings.CutPrefix(line, "### "); ok && !slices.Contains(alerts, entry) {
			t.Errorf("%s describes %s, which is not an alert", alertsPage, entry)
		}
	}
}

func TestFindingsAndDrillsLinkToRepairs(t *testing.T) {
	for _, kind := range diagnosis.Catalogue {
		checkRepairLink(t, "finding "+kind.ID, kind.Manual())
	}
	for name, section := range diagnosis.CheckManuals {
		checkRepairLink(t, "check "+name, section)
	}
	checkRepairLink(t, "a proxy finding", diagnosis.ManualProxy)
	checkRepairLink(t, "an external key finding", diagnosis.ManualExternalKey)

	for _, situation := range slices.Concat(drill.Situations, drill.External) {
		checkRepairLink(t, "drill "+situation.Name, situation.Page)
	}
}

func TestPrintedLinksHaveTargets(t *testing.T) {
	printed := regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)

	for _, extension := range []string{".go", ".js", ".yaml", ".yml", ".txt", ".service", ".sh", ""} {
		walk(t, extension, func(path string) {
			isTest := strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "e2e/")
			if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || isTest {
				return
			}

			for _, target := range printed.FindAllString(string(must.Value(os.ReadFile(path))(t)), -1) {
				if target == "docs/backup.md" {
					continue // a symbolic link in the Debian package
				}

				page, anchor, _ := strings.Cut(target, "#")
				if _, err := os.Stat(page); err != nil || anchor != "" && !slices.Contains(anchors(t, page), anchor) {
					t.Errorf("%s refers to %s, which does not exist", path, target)
				}
			}
		})
	}
}

// Repairs must work without the source tree, and must not send the reader to destructive commands.
func TestRepairsDoNotDependOnDrills(t *testing.T) {
	for _, path := range must.Value(fs.Glob(sources, "docs/troubleshooting/*.md"))(t) {
		text := string(must.Value(os.ReadFile(path))(t))
		for _, name := range []string{"prelude.sh", "failure-scenarios.md"} {
			if strings.Contains(text, name) {
				t.Errorf("%s refers to %s", path, name)
			}
		}
	}
}

func checkRepairLink(t *testing.T, source, target string) {
	t.Helper()

	path, anchor, _ := strings.Cut(target, "#")
	if path == "" || strings.HasPrefix(path, "docs/testing/") {
		t.Errorf("%s links to %q, which is not a repair", source, target)
		return
	}

	if headings := anchors(t, path); anchor != "" && !slices.Contains(headings, anchor) {
		t.Errorf("%s links to %s, but that page has no such heading", source, target)
	}
}
