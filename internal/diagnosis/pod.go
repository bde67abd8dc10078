package diagnosis

import (
	"slices"
	"strings"

	"keyward/internal/base/terminal"
)

// PodFacts describe an installation of the Helm chart.
type PodFacts struct {
	Name    string       // the prefix of its Kubernetes resources
	HasJobs bool         // the chart makes backups
	Bucket  *BucketFacts `json:"-"` // nil if no bucket was examined
}

const enableChartBackups = "backup.bucket or backup.claim in the chart's values"

// ExaminePod replaces the advice in the server's checks with that for the Helm chart.
func ExaminePod(checks []Check, p PodFacts) []Check {
	var nodes InstallationFacts
	forChart := strings.NewReplacer(
		nodes.continuousLog(), terminal.Command("kubectl", "logs", p.continuousJob()),
		nodes.enableContinuous(), enableChartBackups,
	)

	checks = slices.Clone(checks)
	for i := range checks {
		c := &checks[i]
		if c.Name == CheckTimer {
			*c = unchecked(CheckTimer, "whether backups are scheduled; to check, run kubectl get cronjobs")
		}
		if c.State == StateAtRisk {
			c.Repair = p.repair(*c)
		}

		c.Text = forChart.Replace(c.Text)
		c.Repair = withoutDatabase(c.Repair)
		for n, step := range c.Repair {
			c.Repair[n].Command = forChart.Replace(step.Command)
		}
	}

	if p.Bucket != nil {
		checks = p.Bucket.refine(checks)
	}
	return checks
}

func (p PodFacts) continuousJob() string { return "deploy/" + p.Name + "-backup-continuous" }

func (p PodFacts) repair(c Check) []Step {
	switch c.Name {
	case CheckNightly, CheckRestore:
		if !p.HasJobs {
			return []Step{{Purpose: "Enable backups with " + enableChartBackups + "."}}
		}
		return []Step{{
			Purpose: "Make a backup now.",
			Command: terminal.Command("kubectl", "exec", p.continuousJob(), "--", "keyward", "admin", "backup"),
		}}

	case CheckSpare:
		return []Step{{
			Purpose: "Write a recovery passphrase on paper, save it in FILE, and add it as a seal.",
			Command: terminal.Command("kubectl", "exec", "-i", "deploy/"+p.Name, "--",
				"keyward", "admin", "seal", "add", "--new-seal-passphrase-file", "/dev/stdin") + " < FILE",
		}}

	case CheckEvents:
		return []Step{{
			Purpose: "Set events.enabled in the chart's values. If it is set, check the exporter's pod.",
			Command: terminal.Command("kubectl", "describe", "pod", p.Name+"-events-0"),
		}}

	case CheckAlerts:
		return []Step{{Purpose: "Set monitoring.serviceMonitor and monitoring.rules in the chart's values, " +
			"or configure Prometheus to scrape every pod of the Service " + p.Name + "-nodes."}}

	default:
		return c.Repair
	}
}
