package doctor

import (
	"cmp"
	"fmt"
	"time"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// scope prints the account and Region that were examined, and the other Regions with failing calls.
func (p *printer) scope(r diagnosis.Report) {
	p.wrapped("", "Account "+cmp.Or(r.Account, "unknown")+", Region "+r.Region)

	for _, other := range r.OtherRegions {
		calls := fmt.Sprintf("%d calls", other.Count)
		if other.Count == 1 {
			calls = "1 call"
		}

		p.paragraph()
		p.heading("Region", diagnosis.LabelUnchecked, fmt.Sprintf(
			"not checked: %s failed in %s, most recently at %s UTC. To examine that Region:",
			calls, other.Region, other.Last.UTC().Format(time.TimeOnly)))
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
