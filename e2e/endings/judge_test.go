//go:build long

package endings

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"keyward/internal/diagnosis"
	"keyward/internal/keywardtest/must"
)

// observation is what the doctor and the metrics said at a visit, when all probes succeeded.
type observation struct {
	age     time.Duration
	report  diagnosis.Report
	samples map[string]string // the values by series
}

// failure is a failed probe with its proven cause.
type failure struct {
	cause    *thing
	lifetime time.Duration
	visit    int // an index of the history
}

var sample = regexp.MustCompile(`(?m)^(keyward_\w+)(?:\{(.*)\})? (\S+)$`)

// observe runs the doctor as an operator does, without --expirations, and scrapes the endpoints.
func (l *life) observe(s site, age time.Duration) observation {
	seen := observation{age: age, samples: map[string]string{"wall_time": fmt.Sprint(l.now().Unix())}}
	doctor := exec.CommandContext(l.t.Context(), l.i.Binary, "doctor", "--json")
	var stderr strings.Builder
	doctor.Env, doctor.Stderr = append(l.i.Env(), l.env...), &stderr
	out, status := doctor.Output()
	if err := json.Unmarshal(out, &seen.report); err != nil {
		l.t.Logf("the doctor printed no report: %v\n%s", status, &stderr)
	}
	for n, endpoint := range s.endpoints() {
		request := must.Value(http.NewRequestWithContext(l.t.Context(), http.MethodGet, endpoint+"/metrics", nil))(l.t)
		answer := must.Value(l.Do(request))(l.t)
		scrape, err := io.ReadAll(answer.Body)
		must.Do(l.t, err, answer.Body.Close())
		for _, m := range sample.FindAllStringSubmatch(string(scrape), -1) {
			seen.samples[fmt.Sprintf(`%s{job="keyward",instance="%d",%s}`, m[1], n, m[2])] = m[3]
		}
	}
	return seen
}

// names reports whether the doctor warns about a thing.
func (o observation) names(th *thing) bool {
	texts := slices.Clone(o.report.Warnings)
	for _, part := range o.report.Parts() {
		for _, f := range part.Findings {
			texts = append(texts, f.Sentence)
		}
	}
	for _, c := range o.report.Installation {
		texts = append(texts, c.Text)
	}
	return slices.ContainsFunc(texts, regexp.MustCompile(th.named).MatchString)
}

// lists reports whether the metric of the list has a thing as due. The console reads the same list.
func (o observation) lists(th *thing) bool {
	for series := range o.samples {
		if isOfRow(series, th.kind) && strings.Contains(series, `state="due"`) {
			return true
		}
	}
	return false
}

func isOfRow(series, kind string) bool {
	return strings.HasPrefix(series, "keyward_ending_remaining_seconds{") && strings.Contains(series, `kind="`+kind+`"`)
}

// judge returns a complaint for each witness that did not warn in time before a failure. The notice counts only up to the last visit at which
// the probe succeeded.
func judge(t *testing.T, history []observation, failures []failure) (complaints []string) {
	alerts := firing(t, history)
	for _, f := range failures {
		th, last := f.cause, f.visit-1
		alert := regexp.MustCompile(`alertname="EndingSoon"[^}]*kind="` + th.kind + `"|alertname="` + cmp.Or(th.alert, "none") + `"`)
		for _, witness := range []struct {
			name  string
			warns func(visit int) bool
		}{
			{"the doctor", func(n int) bool { return history[n].names(th) }},
			{"an alert", func(n int) bool { return alert.MatchString(alerts[n]) }},
			{"the list's metric", func(n int) bool { return history[n].lists(th) }},
		} {
			var notice time.Duration
			for n := last; n >= 0 && witness.warns(n); n-- {
				notice = history[last].age - history[n].age
			}
			if required := requiredNotice(f.lifetime); notice < required {
				complaints = append(complaints, fmt.Sprintf("%s, day %d: %s warned for %v instead of %v",
					th.kind, history[f.visit].age/day, witness.name, notice, required))
			}
		}
	}
	return complaints
}

// withoutRow returns a history without the checks and the series that come from a row of the list.
func withoutRow(history []observation, kind string) []observation {
	history = slices.Clone(history)
	for n := range history {
		o := &history[n]
		o.samples = maps.Clone(o.samples)
		maps.DeleteFunc(o.samples, func(series, _ string) bool { return isOfRow(series, kind) })
		o.report.Installation = slices.DeleteFunc(slices.Clone(o.report.Installation), func(c diagnosis.Check) bool {
			if c.Name != diagnosis.CheckEnding {
				return false
			}
			said := c.Text // a remark has the advice in its text
			for _, step := range c.Repair {
				said += step.Purpose
			}
			return strings.Contains(said, diagnosis.EndingKinds[kind].Advice)
		})
	}
	return history
}

// unexpected matches the answer of promtool to an expression of firing.
var unexpected = regexp.MustCompile(`visit!=\\"(\d+)\\".*\n.*\n\s*got: (.*)`)

// firing returns the alerts of docs/alerts.yml that fire at each visit. For promtool, a visit has two equal scrapes five minutes apart, and then
// two missing ones, which end all alerts.
func firing(t *testing.T, history []observation) []string {
	type object = map[string]any
	rules := string(must.Value(os.ReadFile("../../docs/alerts.yml"))(t))
	rules = strings.ReplaceAll(rules, "time()", "scalar(wall_time)") // promtool's clock is in 1970
	used := map[string]bool{}
	var input, questions []object
	for n, o := range history {
		for series := range o.samples {
			if name, _, _ := strings.Cut(series, "{"); strings.Contains(rules, name) {
				used[series] = true
			}
		}
		questions = append(questions, object{"expr": fmt.Sprintf(`ALERTS{alertstate="firing",visit!="%d"}`, n), "eval_time": fmt.Sprint(20*n+5, "m")})
	}
	for series := range used {
		var values []string
		for _, o := range history {
			value := cmp.Or(o.samples[series], "_")
			values = append(values, value, value, "_", "_")
		}
		input = append(input, object{"series": series, "values": strings.Join(values, " ")})
	}
	test := must.Value(json.Marshal(object{"rule_files": []string{"rules.yml"}, "evaluation_interval": "5m", "tests": []object{{
		"interval": "5m", "input_series": input, "promql_expr_test": questions,
	}}}))(t)
	dir := t.TempDir()
	must.Do(t, os.WriteFile(filepath.Join(dir, "test.json"), test, 0o600), os.WriteFile(filepath.Join(dir, "rules.yml"), []byte(rules), 0o600))
	out, err := exec.CommandContext(t.Context(), "promtool", "test", "rules", filepath.Join(dir, "test.json")).CombinedOutput()
	answers := unexpected.FindAllStringSubmatch(string(out), -1)
	if err != nil && answers == nil {
		t.Fatalf("promtool: %v\n%s", err, out)
	}
	alerts := make([]string, len(history))
	for _, m := range answers {
		alerts[must.Value(strconv.Atoi(m[1]))(t)] = m[2]
	}
	return alerts
}
