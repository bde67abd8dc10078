package metrics

import (
	"context"
	"log/slog"

	"github.com/prometheus/client_golang/prometheus"

	"keyward/internal/diagnosis"
)

var endingLeft = describe("keyward_ending_remaining_seconds",
	`Time until the next thing of a kind ends. state is "due" for those whose warning has begun, and "later" for the others. `+
		"account is empty for what belongs to the installation.", "kind", "state", "account")

// AddEndings registers the metric of diagnosis.EndingKinds. list may return a part with an error.
func (m *Metrics) AddEndings(list func(context.Context) ([]diagnosis.Ending, error), log *slog.Logger) {
	m.addCollector([]*prometheus.Desc{endingLeft}, func(ctx context.Context, to chan<- prometheus.Metric) {
		all, err := list(ctx)
		if err != nil {
			log.Error("computing metrics failed", "error", err)
		}
		next := map[[3]string]int64{}
		for _, e := range all {
			labels := [3]string{e.Kind, "due", e.Account}
			if e.State == diagnosis.StateWell {
				labels[1] = "later"
			}
			if seconds, found := next[labels]; !found || e.RemainingSeconds < seconds {
				next[labels] = e.RemainingSeconds
			}
		}
		for labels, seconds := range next {
			to <- gauge(endingLeft, float64(seconds), labels[:]...)
		}
	})
}
