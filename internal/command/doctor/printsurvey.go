package doctor

import (
	"io"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// printSurvey writes one verdict, then the scopes that need attention and the installation, the most
// urgent first, and then a line for each healthy scope.
func (c *Command) printSurvey(
	out io.Writer, s diagnosis.Survey, listed operator.ListScopesOutput, options PrintOptions,
) error {
	p := &printer{out: out, colour: options.Colour, data: options.Data}

	installation, advice := options.collapse(s.Report)
	first, rest := partition(p.sections(installation), func(s section) bool { return s.first })
	named := slices.Concat(first, rest)

	scopes, skippedEverywhere := withoutCommonSkips(s.Scopes)
	slices.SortStableFunc(scopes, func(a, b diagnosis.Report) int { return rank(a.Status) - rank(b.Status) })

	var blocks []section
	var healthy []diagnosis.Report
	var expirations []diagnosis.Check // of the healthy scopes; alerts send the operator here for them
	for _, scope := range scopes {
		if !options.ShowAdvice {
			scope, _ = removeAdvice(scope)
		}

		parts := p.sections(scope)
		for _, part := range parts {
			part.name += " (" + scope.Account + ", " + scope.Region + ")"
			named = append(named, part)
		}

		state := scope.Status
		if slices.ContainsFunc(parts, func(s section) bool { return s.state == stateWarning }) {
			state = moreUrgent(state, stateWarning)
		}
		if state == diagnosis.StateWell && (!options.ShowAdvice || countNotes(scope) == 0) {
			var own []diagnosis.Check
			own, scope.Installation = partition(scope.Installation, func(c diagnosis.Check) bool { return c.Ending != nil })
			expirations = append(expirations, withScope(own)...)
			healthy = append(healthy, scope)
		} else {
			blocks = append(blocks, section{state: state, print: func() { p.scope(scope, c.shellFor(scope, listed)) }})
		}
	}

	hasScopes := len(blocks) > 0
	blocks = append(blocks, section{state: mostUrgent(rest), print: func() {
		if hasScopes {
			p.rule("Installation")
		}
		p.body(rest, slices.Concat(installation.Unchecked, skippedEverywhere))
	}})
	slices.SortStableFunc(blocks, func(a, b section) int { return rank(a.state) - rank(b.state) })

	where := " in any account or Region"
	if !listed.AllAccounts {
		where = " in any Region of account " + listed.Account
	}
	p.verdict(s.Status, named, where)
	p.wrapped("  ", "Examined "+countScopes(len(scopes)))

	p.body(slices.Concat(first, blocks), nil)
	p.healthyScopes(healthy, hasScopes)
	p.body(p.expirationSections(expirations), nil)
	p.advice(advice)
	return p.err
}

// withScope returns expirations whose names include their account and Region.
func withScope(checks []diagnosis.Check) (all []diagnosis.Check) {
	for _, c := range checks {
		c.Ending = new(*c.Ending)
		c.Ending.What = strings.TrimSuffix(c.Ending.What, ",") + " in " +
			strings.TrimSpace("account "+c.Ending.Account+" "+c.Ending.Region)
		all = append(all, c)
	}
	return all
}

// shellFor is zero for the shell's own account and Region.
func (c *Command) shellFor(scope diagnosis.Report, listed operator.ListScopesOutput) ShellSetup {
	if visit := c.in(scope.Account, listed); visit.guest || visit.moved || scope.Region != c.own.Region {
		return visit.prepareShell(scope.Region)
	}
	return ShellSetup{}
}

// mostUrgent ignores notes.
func mostUrgent(all []section) string {
	state := diagnosis.StateWell
	for _, s := range all {
		state = moreUrgent(state, s.state)
	}
	return state
}

// withoutCommonSkips takes the checks that every scope has skipped out of their reports.
func withoutCommonSkips(all []diagnosis.Report) (scopes []diagnosis.Report, common []diagnosis.Unknown) {
	isCommon := func(u diagnosis.Unknown) bool {
		return !slices.ContainsFunc(all, func(r diagnosis.Report) bool { return !slices.Contains(r.Unchecked, u) })
	}

	for _, scope := range all {
		common, scope.Unchecked = partition(scope.Unchecked, isCommon)
		scopes = append(scopes, scope)
	}
	return scopes, common
}

// countNotes counts what the line of a healthy scope leaves out.
func countNotes(r diagnosis.Report) int {
	notes := len(r.Unchecked) + len(r.Installation) + len(r.Clusters)
	for _, part := range r.Parts() {
		notes += len(part.Unknown)
	}
	if r.Clients != nil {
		notes += len(r.Clients.Failures)
	}
	return notes
}

func (p *printer) rule(title string) {
	p.printf("\n")
	p.wrapped("", "== "+title+" ==")
}

// scope prints the report of one account and Region, with the commands that lead there.
func (p *printer) scope(r diagnosis.Report, prepareShell ShellSetup) {
	p.rule(scopeTitle(r.Account, r.Region))
	if r.Error != "" {
		p.printf("\n%s ", p.symbol(diagnosis.StateUnknown))
		p.hanging("  ", withState(diagnosis.StateUnknown, r.Error))
		p.checks("installation", r.Installation)
		return
	}

	p.fix = doctorCommand(p.data, r.Account, r.Region, "--fix")
	p.shell = prepareShell
	p.body(p.sections(r), r.Unchecked)
	p.fix = ""
	p.shell = ShellSetup{}
}

func (p *printer) healthyScopes(all []diagnosis.Report, needsRule bool) {
	if len(all) == 0 {
		return
	}
	if needsRule {
		p.rule("Healthy accounts and Regions")
	}
	p.printf("\n")

	for _, r := range all {
		var details []string
		if len(r.KeyStores) > 0 {
			details = append(details, count(len(r.KeyStores), "custom key store"))
		}
		if notes := countNotes(r); notes > 0 {
			details = append(details, count(notes, "note"))
		}

		line := strings.TrimSuffix(scopeTitle(r.Account, r.Region)+": "+strings.Join(details, ", "), ": ")
		p.printf("%s %s\n", p.symbol(diagnosis.StateWell), terminal.Visible(line))
	}

	if at := slices.IndexFunc(all, func(r diagnosis.Report) bool { return countNotes(r) > 0 }); at >= 0 {
		p.printf("\n%s To read the notes, examine one account and Region, for example:\n", p.symbol(diagnosis.LabelRemark))
		p.command("  ", doctorCommand(p.data, all[at].Account, all[at].Region))
	}
}
