package doctor

import (
	"cmp"
	"slices"
	"strings"

	"keyward/internal/diagnosis"
)

// expirationSections returns a warning for each scheduled deletion of a recently used key, and a
// table of all other expirations.
func (p *printer) expirationSections(checks []diagnosis.Check) (all []section) {
	deletions, others := partition(checks, func(c diagnosis.Check) bool {
		return c.Ending != nil && c.Ending.LastUsed != nil
	})

	for _, c := range deletions {
		all = append(all, section{state: stateWarning, print: func() {
			p.paragraph()
			p.heading("deletion", stateWarning, withState(stateWarning, c.Text))
			p.steps("Do    ", c.Repair)
		}})
	}

	if len(others) > 0 {
		all = append(all, section{name: "expirations", state: worstState(others), print: func() { p.expirations(others) }})
	}
	return all
}

// expirations prints a table, the earliest date first.
func (p *printer) expirations(checks []diagnosis.Check) {
	const columns = "  %s %-18s%-12s"
	indent := strings.Repeat(" ", 4+18+12)

	rows, footnotes := partition(checks, func(c diagnosis.Check) bool { return c.Ending != nil })
	slices.SortStableFunc(rows, func(a, b diagnosis.Check) int {
		return cmp.Compare(a.Ending.RemainingSeconds, b.Ending.RemainingSeconds)
	})

	p.printf("\n%s expirations\n", p.symbol(worstState(checks)))
	if len(rows) > 0 {
		p.printf(columns+"ITEM\n", " ", "EXPIRES (UTC)", "REMAINING")
	}

	explained := make(map[string]bool) // by kind
	for _, c := range rows {
		e := c.Ending
		p.printf(columns, p.symbol(checkState(c)), e.End.UTC().Format("2006-01-02 15:04"), e.Remaining())
		p.hanging(indent, itemName(e))

		switch {
		case e.State == diagnosis.StateAtRisk:
			p.wrapped(indent, "At risk. On expiry: "+e.Fails)
		case e.State == diagnosis.LabelRemark && !explained[e.Kind]:
			p.wrapped(indent, "On expiry: "+e.Fails+" "+e.Advice)
			explained[e.Kind] = true
		}
	}

	for _, c := range footnotes {
		p.check(c)
	}
	p.repairs(checks)
}

func itemName(e *diagnosis.Ending) string {
	name := strings.TrimSuffix(e.What, ",")
	if e.Node != "" {
		name += " on node " + e.Node
	}
	return name
}
