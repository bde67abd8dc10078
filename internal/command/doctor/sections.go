package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/diagnosis"
)

// stateWarning marks what needs attention, but does not affect the exit status.
const stateWarning = "warning"

// stateElsewhere marks failures outside of the account and Region that a flag has selected.
const stateElsewhere = "elsewhere"

// byUrgency lists states, the most urgent first. All other states are notes.
var byUrgency = []string{
	diagnosis.StateBroken, diagnosis.StateAtRisk, stateElsewhere, stateWarning,
	diagnosis.StateBusy, diagnosis.StateUnknown, diagnosis.StateWell,
}

func rank(state string) int {
	if n := slices.Index(byUrgency, state); n >= 0 {
		return n
	}
	return len(byUrgency)
}

func moreUrgent(a, b string) string {
	if rank(b) < rank(a) {
		return b
	}
	return a
}

// section is a part of the printed report.
type section struct {
	name  string // for the verdict
	state string
	print func()
	first bool // it precedes even broken sections
}

// sections splits a report into its parts, the most urgent first.
func (p *printer) sections(r diagnosis.Report) []section {
	clients := cmp.Or(r.Clients, &diagnosis.Clients{})
	failures := diagnosis.MergeFailures(clients.Failures)
	minor, major := partition(failures, func(f diagnosis.FailedCalls) bool {
		return f.State == diagnosis.StateRefused || f.State == diagnosis.StateEnded
	})
	expirations, installation := partition(r.Installation, func(c diagnosis.Check) bool {
		return c.Name == diagnosis.CheckEnding
	})

	var all []section
	for _, k := range r.KeyStores {
		var own []diagnosis.FailedCalls
		own, major = partition(major, func(f diagnosis.FailedCalls) bool { return f.KeyStoreId == k.Id })
		all = append(all, p.keyStoreSection(k, own))
	}
	all = append(all, p.clientSection(clients, major))
	if len(r.KeyStores) == 0 && clients.Key == nil && r.Region != "" {
		all = append(all, section{state: diagnosis.StateWell, print: func() {
			p.printf("\nThere is no custom key store in this account and Region.\n")
		}})
	}

	all = append(all,
		p.inOwnShell(p.checkSection("installation", installation)),
		p.checkSection("clusters", slices.Concat(r.Clusters, r.ClusterSummaries)))
	all = append(all, p.expirationSections(expirations)...)
	all = append(all, p.lockedKeySections(r.LockedKeys)...)
	if advice := r.AfterRestore; advice != nil {
		all = append(all, section{state: stateWarning, print: func() {
			p.paragraph()
			p.heading("restore", stateWarning, advice.Text)
			p.see([]string{advice.Manual})
			p.steps("Do    ", advice.Repair)
		}})
	}
	for _, text := range r.Warnings {
		all = append(all, section{state: stateWarning, print: func() { p.warning(text) }})
	}

	all = append(all, p.otherScopeSections(r)...)
	all = append(all, section{print: func() { p.failures(minor) }})
	for _, u := range clients.Unknown {
		all = append(all, section{print: func() { p.unseen(u) }})
	}

	slices.SortStableFunc(all, func(a, b section) int { return rank(a.state) - rank(b.state) })
	first, rest := partition(all, func(s section) bool { return s.first })
	return append(first, rest...)
}

func (p *printer) clientSection(clients *diagnosis.Clients, failures []diagnosis.FailedCalls) section {
	s := section{name: "client requests", state: diagnosis.StateWell}
	if clients.Key != nil {
		s.name = "KMS key"
	}
	for _, f := range failures {
		s.state = moreUrgent(s.state, f.State)
	}
	for _, f := range clients.Findings {
		s.state = moreUrgent(s.state, f.Severity)
	}

	s.print = func() {
		if len(failures) > 0 || clients.Key != nil || len(clients.Findings) > 0 {
			p.paragraph()
		}
		p.clients(clients, failures)
	}
	return s
}

func (p *printer) keyStoreSection(k diagnosis.KeyStore, failures []diagnosis.FailedCalls) section {
	s := section{name: "key store " + k.Name, state: storeState(k)}
	for _, f := range k.Findings {
		if f.Link == diagnosis.LinkKey && rank(f.Severity) < rank(s.state) {
			s.name = "KMS key"
		}
		s.state = moreUrgent(s.state, f.Severity)
	}

	s.print = func() {
		p.paragraph()
		p.keyStore(k, failures)
	}
	return s
}

// storeState is the most urgent state of a key store's components. KMS reports CONNECTED even
// while it cannot reach the HSMs.
func storeState(k diagnosis.KeyStore) string {
	state := diagnosis.StateWell
	for _, l := range k.Links {
		if l.Name != diagnosis.LinkKey {
			state = moreUrgent(state, l.State)
		}
	}
	return state
}

func (p *printer) checkSection(title string, checks []diagnosis.Check) section {
	return section{
		name:  title,
		state: worstState(checks),
		print: func() { p.checks(title, checks) },
		// A restart is a common response to an outage, and here it could lose the root key.
		first: diagnosis.StartAtRisk(checks),
	}
}

// inOwnShell is for a section whose repairs do not depend on the examined account and Region.
func (p *printer) inOwnShell(s section) section {
	printBody := s.print
	s.print = func() {
		shell := p.shell
		p.shell = ShellSetup{}
		printBody()
		p.shell = shell
	}
	return s
}

func checkState(c diagnosis.Check) string { return cmp.Or(c.Label, c.State) }

// worstState is healthy only if at least one check has passed.
func worstState(checks []diagnosis.Check) string {
	state := diagnosis.LabelRemark
	for _, c := range checks {
		state = moreUrgent(state, checkState(c))
	}
	return state
}

// verdict prints the first line of a report, which corresponds to the exit status. where limits
// a good verdict to what was examined.
func (p *printer) verdict(status string, sections []section, where string) {
	names := make(map[string][]string)
	for _, s := range sections {
		names[s.state] = append(names[s.state], s.name)
	}

	text := "No problems found" + where
	switch warnings := len(names[stateWarning]); {
	case status == diagnosis.StateBroken:
		text = "Broken: " + shortList(names[status])
		if risks := names[diagnosis.StateAtRisk]; len(risks) > 0 {
			text += ". At risk: " + shortList(risks)
		}
	case status == diagnosis.StateAtRisk:
		text = "At risk: " + shortList(slices.Concat(names[diagnosis.StateBroken], names[status]))
	case len(names[diagnosis.StateBusy]) > 0:
		text = "Connecting or disconnecting: " + shortList(names[diagnosis.StateBusy])
	case status == diagnosis.StateUnknown:
		text = "Status unknown: some checks could not be completed"
	case warnings > 0:
		status = stateWarning
		text = count(warnings, "warning") + " to review; no other problems found" + where
	}

	p.printf("%s ", p.symbol(status))
	p.hanging("  ", text)
}

func shortList(names []string) string {
	const limit = 3
	if len(names) > limit {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
	}
	return strings.Join(names, ", ")
}

func partition[T any](all []T, match func(T) bool) (matching, others []T) {
	for _, item := range all {
		if match(item) {
			matching = append(matching, item)
		} else {
			others = append(others, item)
		}
	}
	return matching, others
}
