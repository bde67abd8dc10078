package doctor

import (
	"fmt"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// otherRegions prints the Regions that were not examined, but have failing calls.
func (p *printer) otherRegions(all []diagnosis.FailingRegion) {
	for _, other := range all {
		p.paragraph()
		p.heading("Region", diagnosis.LabelUnchecked, fmt.Sprintf(
			"not checked: %s failed in %s, most recently at %s UTC. To examine that Region:",
			count(int(other.Count), "call"), other.Region, other.Last.UTC().Format(time.TimeOnly)))
		p.command("             ", terminal.Commandf("AWS_REGION=%s keyward doctor", other.Region))
	}
}

// skipped lists the optional checks that were not made.
func (p *printer) skipped(all []diagnosis.Unknown) {
	if len(all) == 0 {
		return
	}

	p.printf("\n%s not checked\n", p.symbol(diagnosis.LabelUnchecked))
	for _, u := range all {
		p.printf("  %s ", p.symbol(diagnosis.LabelUnchecked))
		p.hanging("    ", u.Why)
	}
}
