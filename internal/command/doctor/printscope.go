package doctor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// ShellSetup is the command that must precede a repair outside of the shell's account and Region.
type ShellSetup struct {
	Command             string
	ReplacesCredentials bool   // steps that need a seal also need the operator's own credentials
	Fix                 string // the command for a guided repair, if that needs this shell too
}

func (s ShellSetup) instruction() string {
	if s.ReplacesCredentials {
		return "open another shell and run:"
	}
	return "select the Region in a shell that has your credentials:"
}

func scopeTitle(account, region string) string {
	return "Account " + cmp.Or(account, "unknown") + ", Region " + region
}

// checkedScope qualifies a good verdict if the installation has, or may have, more than the report covers.
func checkedScope(r diagnosis.Report) string {
	unlisted := slices.ContainsFunc(r.Unchecked, func(u diagnosis.Unknown) bool { return u.Link == diagnosis.CheckScopes })
	if len(r.OtherScopes) == 0 && !unlisted {
		return ""
	}
	return " in account " + cmp.Or(r.Account, "unknown") + ", Region " + r.Region
}

// shownScopes limits the commands for healthy scopes, because most teams have some rejected requests.
const shownScopes = 3

// otherScopeSections has a section for each other account and Region that reports a failure.
func (p *printer) otherScopeSections(r diagnosis.Report) (all []section) {
	failing, others := partition(r.OtherScopes, diagnosis.ScopeSummary.Fails)
	cleared, quiet := partition(others, func(s diagnosis.ScopeSummary) bool {
		return s.Status == diagnosis.StateWell
	})

	for _, other := range failing {
		all = append(all, section{
			name:  "account " + other.Account + " in " + other.Region,
			state: cmp.Or(other.Status, stateElsewhere),
			print: func() {
				p.paragraph()
				p.heading("elsewhere", cmp.Or(other.Status, stateWarning),
					scopeTitle(other.Account, other.Region)+": "+failuresOf(other))
				p.command("             ", doctorCommand(p.data, other.Account, other.Region))
			},
		})
	}

	if len(cleared) > 0 {
		all = append(all, section{state: diagnosis.LabelRemark, print: func() {
			p.paragraph()
			p.heading("elsewhere", diagnosis.LabelRemark, fmt.Sprintf(
				"requests failed in %s, but no problem was found. For details:", countScopes(len(cleared))))
			for _, other := range cleared[:min(len(cleared), shownScopes)] {
				p.command("             ", doctorCommand(p.data, other.Account, other.Region))
			}
		}})
	}

	if len(quiet) > 0 {
		all = append(all, section{state: diagnosis.LabelRemark, print: func() {
			p.paragraph()
			p.heading("elsewhere", diagnosis.LabelUnchecked, fmt.Sprintf(
				"not checked: %s without a reported failure. To examine every account and Region:", countScopes(len(quiet))))
			p.command("             ", doctorCommand(p.data, "", "", "--all"))
		}})
	}
	return all
}

func failuresOf(s diagnosis.ScopeSummary) string {
	var parts []string
	for _, store := range s.UnusableKeyStores {
		parts = append(parts, fmt.Sprintf("key store %s (%s) %s", cmp.Or(store.Name, "unknown"), store.Id, store.Problem))
	}
	if s.FailedCalls > 0 {
		parts = append(parts, count(int(s.FailedCalls), "request")+" failed in the last ten minutes")
	}
	return strings.Join(parts, "; ") + "."
}

func countScopes(n int) string {
	if n == 1 {
		return "1 account and Region"
	}
	return fmt.Sprintf("%d accounts and Regions", n)
}

// doctorCommand returns the command that examines an account and Region. It omits empty values.
func doctorCommand(data, account, region string, more ...string) string {
	words := []string{"keyward", "doctor"}
	for _, flag := range [][]string{{"--data", data}, {"--account", account}, {"--region", region}} {
		if flag[1] != "" {
			words = append(words, flag...)
		}
	}
	return terminal.Command(append(words, more...)...)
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
