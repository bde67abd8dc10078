package doctor

import (
	"io"
	"slices"

	"keyward/internal/diagnosis"
	"keyward/internal/operator"
)

// printSurvey writes one verdict, the scopes that need attention, the installation, and then a line for
// each other scope.
func (c *Command) printSurvey(
	out io.Writer, s diagnosis.Survey, listed operator.ListScopesOutput, options PrintOptions,
) error {
	p := &printer{out: out, colour: options.Colour, data: options.Data}

	installation, advice := options.collapse(s.Report)
	first, rest := partition(p.sections(installation), func(s section) bool { return s.first })

	scopes := slices.Clone(s.Scopes)
	slices.SortStableFunc(scopes, func(a, b diagnosis.Report) int { return rank(a.Status) - rank(b.Status) })

	named := slices.Concat(first, rest)
	var detailed, healthy []diagnosis.Report
	for _, scope := range scopes {
		if !options.ShowAdvice {
			scope, _ = removeAdvice(scope)
		}
		for _, part := range p.sections(scope) {
			part.name += " (" + scope.Account + ", " + scope.Region + ")"
			named = append(named, part)
		}

		if options.ShowAdvice || hasDetails(scope) {
			detailed = append(detailed, scope)
		} else {
			healthy = append(healthy, scope)
		}
	}

	where := " in any account or Region"
	if !listed.AllAccounts {
		where = " in any Region of account " + listed.Account
	}
	p.verdict(s.Status, named, where)
	p.wrapped("  ", "Examined "+countScopes(len(scopes)))

	p.body(first, nil)
	for _, scope := range detailed {
		var prepareShell ShellSetup
		if visit := c.in(scope.Account, listed); visit.guest || visit.moved || scope.Region != c.own.Region {
			prepareShell = visit.prepareShell(scope.Region)
		}
		p.scope(scope, prepareShell)
	}
	if len(detailed) > 0 {
		p.rule("Installation")
	}
	p.body(rest, installation.Unchecked)

	p.healthyScopes(healthy)
	p.advice(advice)
	return p.err
}

// hasDetails reports whether one line would hide something about a scope that its reader should see.
func hasDetails(r diagnosis.Report) bool {
	skipped := len(r.Unchecked) > 0 ||
		slices.ContainsFunc(r.Parts(), func(k diagnosis.KeyStore) bool { return len(k.Unknown) > 0 })

	return r.Status != diagnosis.StateWell || skipped || r.Clients != nil ||
		len(r.Installation)+len(r.Warnings)+len(r.Clusters) > 0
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

func (p *printer) healthyScopes(all []diagnosis.Report) {
	if len(all) > 0 {
		p.printf("\n")
	}
	for _, r := range all {
		p.printf("%s ", p.symbol(diagnosis.StateWell))
		p.hanging("  ", scopeTitle(r.Account, r.Region)+": "+count(len(r.KeyStores), "custom key store"))
	}
}
