//go:build long

package disasters

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// ignored matches the alerts that would be red on a good day, and so hide a false green. The test's disks may be small, its database has no
// standby, and a node needs up to a minute for its first check of a proxy. The operator schedules the deletion of lost keys.
const ignored = "DiskNearlyFull|ProxyDiskNearlyFull|DatabaseSettingUnsafe|ProxyUnhealthy|KeyDeletionScheduled"

var sample = regexp.MustCompile(`(?m)^(keyward_\w+)(?:\{(.*)\})? (\S+)$`)

// alerts returns an error if the condition of an alert holds for one scrape of the endpoints, however long it must hold. Prometheus's promtool
// evaluates the rules. One scrape has no rates, so failed calls make nothing red.
func (r *run) alerts(endpoints []string) error {
	rules, err := os.ReadFile("../../docs/alerts.yml")
	r.Must(err)
	type object = map[string]any
	var series []object
	for _, endpoint := range endpoints {
		scrape, err := get(http.DefaultClient, endpoint+"/metrics")
		if err != nil {
			return err
		}
		for _, m := range sample.FindAllStringSubmatch(scrape, -1) {
			if strings.Contains(string(rules), m[1]) {
				series = append(series, object{"series": fmt.Sprintf(`%s{job="keyward",instance=%q,%s}`, m[1], endpoint, m[2]), "values": m[3]})
			}
		}
	}
	test, err := json.Marshal(object{"rule_files": []string{"rules.yml"}, "tests": []object{{
		"interval": "1m", "input_series": series, "promql_expr_test": []object{{"expr": `ALERTS{alertname!~"` + ignored + `"}`}},
	}}})
	r.Must(err)
	rules = []byte(strings.ReplaceAll(string(rules), "time()", fmt.Sprint(time.Now().Unix()))) // promtool's clock is in 1970
	path := filepath.Join(r.Dir, "alerts.json")
	r.Must(errors.Join(os.WriteFile(path, test, 0o600), os.WriteFile(filepath.Join(r.Dir, "rules.yml"), rules, 0o600)))
	out, err := exec.CommandContext(r.Context(), "promtool", "test", "rules", path).CombinedOutput()
	if _, alerts, fire := strings.Cut(string(out), "got:"); fire {
		return fmt.Errorf("alerts: %s", alerts)
	} else if err != nil {
		r.Fatalf("promtool: %v\n%s", err, out)
	}
	return nil
}
