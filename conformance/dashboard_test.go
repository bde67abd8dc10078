package conformance

import (
	"encoding/json"
	"math"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/prometheus/common/model"

	"keyward/internal/keywardtest"
)

// panel is a panel of docs/dashboard.json.
type panel struct {
	Type, Title string
	Panels      []panel // of a row
	Targets     []struct{ Expr string }
}

// dashboard returns the panels of the row with this title. Without a title, it returns those for every installation, which are in no row.
func dashboard(t *testing.T, row string) []panel {
	t.Helper()
	text, err := os.ReadFile("../docs/dashboard.json")
	if err != nil {
		t.Fatal(err)
	}
	var parsed panel
	if err := json.Unmarshal(text, &parsed); err != nil {
		t.Fatal(err)
	}
	rows := make(map[string][]panel)
	for _, p := range parsed.Panels {
		if p.Type == "row" {
			rows[p.Title] = p.Panels
		} else {
			rows[""] = append(rows[""], p)
		}
	}
	if len(rows[row]) == 0 {
		t.Fatalf("the dashboard has no panels in the row %q", row)
	}
	return rows[row]
}

// mustShow checks that each expression of the panels has a value.
func mustShow(t *testing.T, panels []panel, history ...[]metric) {
	t.Helper()
	for _, p := range panels {
		if len(p.Targets) == 0 {
			t.Errorf("%s is empty", p.Title)
		}
		for _, target := range p.Targets {
			found := evaluate(t, strings.ReplaceAll(target.Expr, "$__rate_interval", "5m"), history...)
			if len(found) == 0 || math.IsNaN(found[0].F) {
				t.Errorf("%s: %s returns %v", p.Title, target.Expr, found)
			}
		}
	}
}

// showsAnInstallation evaluates the dashboard on an installation with failed calls and a key that is pending deletion.
func showsAnInstallation(t *testing.T, i *keywardtest.Installation) {
	var history [][]metric
	for range 3 {
		useDeletedKey(t, i.KMS())
		history = append(history, scrape(t, i))
	}
	mustShow(t, dashboard(t, ""), history...)
	mustBeDocumented(t, history[0])
}

// mustBeDocumented checks that docs/operations/monitoring.md has all metrics.
func mustBeDocumented(t *testing.T, all []metric) {
	t.Helper()
	page, err := os.ReadFile("../docs/operations/monitoring.md")
	if err != nil {
		t.Fatal(err)
	}
	histogram := regexp.MustCompile("_(bucket|sum|count)$")
	for _, m := range all {
		if name := histogram.ReplaceAllString(m.labels.Get(model.MetricNameLabel), ""); name != "up" && !strings.Contains(string(page), "`"+name+"`") {
			t.Errorf("%s is not documented", name)
		}
	}
}
