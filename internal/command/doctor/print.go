package doctor

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"keyward/internal/base/terminal"
	"keyward/internal/diagnosis"
)

// width is the number of columns that the output needs. Only single words, such as long IDs, can exceed it.
const width = 80

// symbols begin the lines of links. The text names every state but the first, for readers without colours or eyes.
var symbols = map[string]struct{ sign, colour string }{
	diagnosis.StateWell:      {"✓", "\x1b[32m"},
	diagnosis.StateAtRisk:    {"!", "\x1b[33m"},
	stateWarning:             {"!", "\x1b[33m"},
	diagnosis.StateBroken:    {"✗", "\x1b[31m"},
	diagnosis.StateCutOff:    {"·", "\x1b[2m"},
	diagnosis.StateRefused:   {"·", "\x1b[2m"},
	diagnosis.StateEnded:     {"·", "\x1b[2m"},
	diagnosis.StateBusy:      {"…", "\x1b[36m"},
	diagnosis.LabelRemark:    {"·", "\x1b[2m"},
	diagnosis.LabelUnchecked: {"·", "\x1b[2m"},
	diagnosis.StateUnknown:   {"?", "\x1b[35m"},
}

// printer writes reports for people.
type printer struct {
	out    io.Writer
	colour bool
	data   string // PrintOptions.Data
	shell  ShellSetup
	fix    string // how to get a guided repair, unless that takes the same options
	begun  bool   // something has been printed
	err    error  // the first error of out
}

func (p *printer) printf(format string, args ...any) {
	p.begun = true
	if _, err := fmt.Fprintf(p.out, format, args...); p.err == nil {
		p.err = err
	}
}

func (p *printer) symbol(state string) string {
	s := symbols[state]
	if !p.colour {
		return s.sign
	}
	return s.colour + s.sign + "\x1b[0m"
}

// PrintOptions control the layout of a report.
type PrintOptions struct {
	Colour bool
	// ShowAdvice prints general recommendations in full, instead of a one-line summary.
	ShowAdvice bool
	// Data is the value of --data, for the commands that examine other accounts and Regions.
	Data string
	// PrepareShell is zero in the shell's account and Region.
	PrepareShell ShellSetup
}

// Print writes a report: the verdict, then the problems by urgency, then everything else.
func Print(out io.Writer, r diagnosis.Report, options PrintOptions) error {
	p := &printer{out: out, colour: options.Colour, data: options.Data, shell: options.PrepareShell}

	r, advice := options.collapse(r)
	sections := p.sections(r)
	status, where := r.OverallStatus(), checkedScope(r)
	p.verdict(status, sections, where)
	if status != diagnosis.StateWell || where == "" {
		p.wrapped("  ", scopeTitle(r.Account, r.Region))
	}

	p.body(sections, r.Unchecked)
	p.advice(advice)
	return p.err
}

func (o PrintOptions) collapse(r diagnosis.Report) (_ diagnosis.Report, advice string) {
	if o.ShowAdvice {
		return r, ""
	}
	return collapseAdvice(r)
}

func (p *printer) body(sections []section, unchecked []diagnosis.Unknown) {
	for _, s := range sections {
		s.print()
	}
	p.skipped(unchecked)
}

func (p *printer) advice(summary string) {
	if summary != "" {
		p.printf("\n%s %s: see keyward doctor --production\n", p.symbol(diagnosis.LabelRemark), summary)
	}
}

// warning prints a warning. If it ends with diagnosis.BeforeCommand and a command, the command can be pasted.
func (p *printer) warning(text string) {
	p.printf("\n%s ", p.symbol(diagnosis.StateAtRisk))
	sentences, command, found := strings.Cut(text, diagnosis.BeforeCommand)
	p.hanging("  ", sentences)
	if found {
		p.command("    ", terminal.Visible(command))
	}
}

// checks prints checks under a title with the worst of their states, and then their repairs.
func (p *printer) checks(title string, checks []diagnosis.Check) {
	if len(checks) == 0 {
		return
	}

	sorted := slices.Clone(checks)
	slices.SortStableFunc(sorted, func(a, b diagnosis.Check) int { return rank(checkState(a)) - rank(checkState(b)) })

	p.printf("\n%s %s\n", p.symbol(worstState(checks)), title)
	for _, c := range sorted {
		p.check(c)
	}
	p.repairs(checks)
}

func (p *printer) check(c diagnosis.Check) {
	p.line(cmp.Or(checkLabels[c.Name], c.Name), checkState(c), c.Sentence())
}

// repairs prints the manual sections and repair steps of checks. Later steps depend on earlier ones.
func (p *printer) repairs(checks []diagnosis.Check) {
	var pages []string
	var repair []diagnosis.Step
	for _, c := range checks {
		pages = append(pages, c.Manual)
		for _, s := range c.Repair { // nodes may need the same
			same := func(r diagnosis.Step) bool { return r.Purpose == s.Purpose && r.Command == s.Command }
			if !slices.ContainsFunc(repair, same) {
				repair = append(repair, s)
			}
		}
	}

	p.see(pages)
	p.steps("Do    ", repair)
}

// line prints a link or a check.
func (p *printer) line(name, state, text string) {
	p.printf("  %s %-9s", p.symbol(state), name)
	p.hanging("             ", withState(state, text))
}

// paragraph prints an empty line, except at the start of the report.
func (p *printer) paragraph() {
	if p.begun {
		p.printf("\n")
	}
}

func (p *printer) failures(all []diagnosis.FailedCalls) {
	if len(all) > 0 {
		p.paragraph()
	}
	for _, f := range all {
		p.failure(f)
	}
}

func (p *printer) failure(f diagnosis.FailedCalls) {
	p.heading(diagnosis.LinkCalls, f.State, withState(f.State, f.Text))
}

// clients prints the diagnosis of keys that are in no key store.
func (p *printer) clients(c *diagnosis.Clients, failures []diagnosis.FailedCalls) {
	if c.Key != nil {
		p.heading(c.Key.Name, c.Key.State, c.Key.Text)
	}
	for _, f := range c.Findings {
		if f.Link != diagnosis.LinkKey {
			p.heading(f.Link, f.Severity, f.Severity+": "+f.Sentence)
		}
	}
	for _, f := range failures {
		p.failure(f)
	}
	p.evidence(c.Findings, nil)
	p.manual(c.Findings)
	p.steps("Do    ", c.Repair)
}

// heading prints a line that is not part of another.
func (p *printer) heading(name, state, text string) {
	p.printf("%s %-11s", p.symbol(state), name)
	p.hanging("             ", text)
}

func (p *printer) unseen(u diagnosis.Unknown) {
	p.printf("\n")
	text := "Not checked: " + strings.TrimSuffix(u.Why, ".") + "."
	if u.Remedy != "" {
		text += " To check it:"
	}
	p.wrapped("  ", text)
	p.commands("    ", u.Remedy)
}

func (p *printer) keyStore(k diagnosis.KeyStore, failures []diagnosis.FailedCalls) {
	for _, l := range k.Links {
		if l.Name == diagnosis.LinkKey {
			p.heading(l.Name, l.State, l.Text)
			continue
		}
		if l.Name == diagnosis.LinkStore {
			p.heading(l.Name, storeState(k), fmt.Sprintf("%s (%s) %s %s", k.Name, k.Id, k.ConnectionState, k.ConnectionErrorCode))
			if slices.ContainsFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Link == l.Name }) || l.State == diagnosis.StateBusy {
				p.wrapped("             ", l.Text)
			}
			continue
		}
		if l.State == diagnosis.StateCutOff {
			l.State = cmp.Or(l.Label, l.State)
		}
		p.line(l.Name, l.State, l.Text)
	}
	for _, f := range failures {
		p.line(diagnosis.LinkCalls, f.State, f.Text)
	}
	for _, u := range k.Unknown {
		// Without findings, the link's own line already shows the unknown part.
		if u.Optional || u.Remedy != "" || slices.ContainsFunc(k.Findings, func(f diagnosis.Finding) bool { return f.Link == u.Link }) {
			p.unseen(u)
		}
	}
	p.evidence(k.Findings, k.Links[0].At)
	p.manual(k.Findings)
	p.reached(k.Reached)
	tidying := slices.IndexFunc(k.Repair, func(s diagnosis.Step) bool { return s.Tidies })
	if tidying < 0 {
		tidying = len(k.Repair)
	}
	p.steps("Do    ", k.Repair[:tidying])
	p.steps("Later ", k.Repair[tidying:])
}

// evidence prints what proves the findings, each proof once. read is the time of the diagnosis, or nil to print no times.
func (p *printer) evidence(findings []diagnosis.Finding, read *time.Time) {
	printed := make(map[string]bool)
	title := "\nWhy   "
	for _, f := range findings {
		for _, e := range f.Evidence {
			text := e.Text + " (" + e.Source + ")"
			if since := when(e, read); since != "" {
				text = since + " " + text
			}
			if printed[text] {
				continue
			}
			printed[text] = true
			p.printf("%s", title)
			p.hanging("      ", text)
			title = "      "
		}
	}
}

// manual prints the sections of the manual that repair the findings, each one once.
func (p *printer) manual(findings []diagnosis.Finding) {
	var pages []string
	for _, f := range findings {
		pages = append(pages, f.Manual)
	}
	p.see(pages)
}

func (p *printer) see(pages []string) {
	var sections []string
	for _, page := range pages {
		if page = terminal.Visible(page); page != "" && !slices.Contains(sections, page) {
			sections = append(sections, page)
		}
	}

	if len(sections) > 0 {
		p.printf("\nSee   %s\n", strings.Join(sections, "\n      "))
	}
}

// when returns the time of evidence that is older than the diagnosis.
func when(e diagnosis.Evidence, read *time.Time) string {
	if e.At == nil || read == nil || read.Sub(*e.At) < 2*time.Second {
		return ""
	}
	return terminal.Minute(*e.At)
}

// reached prints what exists already of the repair.
func (p *printer) reached(facts []diagnosis.Evidence) {
	title := "\nDone  "
	for _, e := range facts {
		p.printf("%s", title)
		p.hanging("      ", terminal.Minute(*e.At)+" "+e.Text)
		title = "      "
	}
}

func (p *printer) steps(title string, steps []diagnosis.Step) {
	fixable := slices.ContainsFunc(steps, func(s diagnosis.Step) bool { return s.Fixable })
	if fixable && p.shell.Fix != "" {
		p.shellSetup()
		p.printf("\nFix   For a guided repair instead of the steps below, run in that shell:\n")
		p.command("      ", p.shell.Fix)
	} else if fixable && p.fix != "" {
		p.printf("\nFix   For a guided repair instead of the steps below, run:\n")
		p.command("      ", p.fix)
	} else if fixable {
		p.printf("\nFix   ")
		p.hanging("      ", "Run keyward doctor --fix with the same options for a guided repair, "+
			"or follow these steps:")
	}
	needsShell := slices.ContainsFunc(steps, func(s diagnosis.Step) bool { return s.Command != "" && !s.NeedsSeal })
	if needsShell && (!fixable || p.shell.Fix == "") {
		p.shellSetup()
	}
	title = "\n" + title
	last := strconv.Itoa(len(steps))
	indent := strings.Repeat(" ", len("Later . ")+len(last))
	for n, s := range steps {
		p.printf("%s%*d. ", title, len(last), n+1)
		title = "      "
		if p.shell.ReplacesCredentials && needsShell && s.NeedsSeal {
			s.Cost = strings.TrimSpace(s.Cost + " Run this step in your original shell.")
		}
		p.hanging(indent, s.Purpose+" "+s.Cost)
		p.stepCommands(indent, s)
	}
}

func (p *printer) shellSetup() {
	if p.shell.Command != "" {
		p.printf("\nShell For the steps below, %s\n      %s\n", p.shell.instruction(), terminal.Visible(p.shell.Command))
	}
}

// stepCommands prints what the operator and the approvers type for a step.
func (p *printer) stepCommands(indent string, s diagnosis.Step) {
	p.commands(indent, s.Command)
	if s.Approve != "" {
		p.printf("\n")
		p.wrapped(indent, "While the command waits, each approver in turn signs the token file in another terminal:")
		p.commands(indent, s.Approve)
	}
}

// commands prints lines of commands.
func (p *printer) commands(indent, text string) {
	for line := range strings.Lines(text) {
		command := strings.TrimLeft(line, " ")
		nesting := line[:len(line)-len(command)]
		p.command(indent+nesting, strings.TrimSuffix(command, "\n"))
	}
}

// wrapped prints a paragraph with an indent.
func (p *printer) wrapped(indent, text string) {
	p.printf("%s", indent)
	p.hanging(indent, text)
}

// hanging prints a paragraph whose first line has begun, with as many columns as the indent has.
func (p *printer) hanging(indent, text string) {
	p.printf("%s\n", strings.Join(breakLines(strings.Fields(terminal.Visible(text)), width-len(indent)), "\n"+indent))
}

// command prints a command so that it can be pasted: lines are continued with a backslash. They begin with an option or a
// command if possible.
func (p *printer) command(indent, command string) {
	limit := width - len(indent) - len("  "+` \`)
	var parts []string
	for _, part := range splitCommand(command, func(before, after string) bool {
		return strings.HasSuffix(before, ";") || strings.HasPrefix(after, "--") || strings.HasPrefix(after, "| ") || strings.HasPrefix(after, "&& ")
	}) {
		if len(part) > limit {
			parts = append(parts, breakLines(splitCommand(part, func(_, _ string) bool { return true }), limit)...)
		} else {
			parts = append(parts, part)
		}
	}
	p.printf("%s%s\n", indent, strings.Join(breakLines(parts, limit), " \\\n"+indent+"  "))
}

// breakLines joins words to lines of at most limit columns, if no word is longer.
func breakLines(words []string, limit int) (lines []string) {
	columns := 0
	for _, word := range words {
		length := utf8.RuneCountInString(word)
		if len(lines) == 0 || columns+1+length > limit {
			lines, columns = append(lines, word), length
			continue
		}
		lines[len(lines)-1] += " " + word
		columns += 1 + length
	}
	return lines
}

// shellWord matches a word of a command, with its quotes.
var shellWord = regexp.MustCompile(`(\$'(\\.|[^'\\])*'|'[^']*'|"(\\.|[^"\\])*"|\\.|[^ '"\\])+`)

// splitCommand splits a command at the spaces between words where may returns true.
func splitCommand(command string, may func(before, after string) bool) (parts []string) {
	start := 0
	for _, word := range shellWord.FindAllStringIndex(command, -1) {
		if end := word[1]; strings.HasPrefix(command[end:], " ") && may(command[start:end], command[end+1:]) {
			parts, start = append(parts, command[start:end]), end+1
		}
	}
	return append(parts, command[start:])
}
