package diagnosis

import (
	"fmt"
	"regexp"
	"slices"
	"testing"
	"time"
)

func TestPodAdviceOmitsSystemd(t *testing.T) {
	now := time.Now()
	forHosts := regexp.MustCompile(`journalctl|systemctl|keyward setup|as root|--database`)

	for name, exposure := range map[string]Exposure{
		"no job":     {Keys: 1, Since: now},
		"silent job": {Continuous: true},
		"late job":   {Continuous: true, Keys: 1, Since: now.Add(-time.Hour)},
	} {
		exposure.Material = "tracked"
		facts := InstallationFacts{Now: now, Exposure: exposure, Processes: []Process{{Node: "kms-0"}}}
		checks := slices.Concat(ExamineInstallation(facts), ExamineProduction(facts, ProductionFacts{}))
		if !slices.ContainsFunc(checks, func(c Check) bool { return c.Name == CheckExposure }) {
			t.Fatalf("%s: continuous backups were not examined", name)
		}

		for _, c := range ExaminePod(checks, PodFacts{Name: "kms", HasJobs: true}) {
			if advice := fmt.Sprint(c.Text, c.Repair); forHosts.MatchString(advice) {
				t.Errorf("%s: %s", name, advice)
			}
		}
	}
}
