package command

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

const description = `keyward is a self-hosted key management service, compatible with AWS KMS and
CloudHSM. Its HSMs are software: root on the host can read their keys.`

const gettingStarted = `
Get started:
  $ keyward dev      # a temporary KMS for tests
  $ keyward up       # a local installation that keeps its keys
  $ keyward setup    # as root: a production service
`

// flagHelp returns the help of a flag or argument, with its default and its environment variable. The tags "absent" and "variable"
// describe a default and a variable that the command applies itself, instead of the parser.
func flagHelp(v *kong.Value) string {
	var notes []string
	if value := cmp.Or(v.Default, v.Tag.Get("absent")); value != "" {
		notes = append(notes, "default: "+value)
	}
	if name := cli.VariableOf(v); name != "" {
		notes = append(notes, "environment variable: "+name)
	}
	return withNotes(v.Help, notes...)
}

// withNotes adds notes in parentheses to the last sentence of a help text.
func withNotes(help string, notes ...string) string {
	if len(notes) == 0 {
		return help
	}
	return strings.TrimSuffix(help, ".") + " (" + strings.Join(notes, "; ") + ")."
}

// separatorUsage corrects the usage line of "dev". kong cannot show a required separator.
var separatorUsage = strings.NewReplacer("dev [<command> ...] [flags]", "dev [flags] [-- <command> ...]")

// helpCommand is `keyward help`, for people who do not try --help first.
type helpCommand struct {
	target.NoDiscovery
	Command []string `arg:"" optional:"" help:"A command, such as \"admin backup\"."`
	All     bool     `help:"List every command, including subcommands."`
}

// Run prints the help of a command.
func (c *helpCommand) Run(ctx context.Context, env cli.Env) error {
	env.Args = append(c.Command, "--help")
	parser := NewParser(env)
	if c.All {
		_ = kong.Help(printFullHelp).Apply(parser) // it only stores the function
	}
	return cli.ExitStatus(run(ctx, parser, env))
}

// printGroupHelp responds to a group without a subcommand. It uses standard error, because a script
// may be waiting for a subcommand's output.
func printGroupHelp(ctx context.Context, env cli.Env, group *kong.Node) {
	env.Args = append(strings.Fields(cli.CommandPath(group)), "--help")
	env.Stdout = env.Stderr
	Run(ctx, env)
}

// printHelp is the parser's kong.HelpPrinter.
func printHelp(options kong.HelpOptions, parsed *kong.Context) error {
	root := parsed.Model.Node
	command := cmp.Or(parsed.Selected(), root)
	if command != root && cli.CommandPath(command) != "admin" {
		return printFullHelp(options, parsed)
	}

	return printOverview(parsed.Stdout, command)
}

// printFullHelp lists subcommands at every depth.
func printFullHelp(options kong.HelpOptions, parsed *kong.Context) error {
	path := cli.CommandPath(cmp.Or(parsed.Selected(), parsed.Model.Node))

	if err := printAligned(options, parsed); err != nil {
		return err
	}
	return printExamples(parsed.Stdout, examples[path])
}

// printOverview lists a command's direct subcommands by group, one per line.
func printOverview(w io.Writer, parent *kong.Node) error {
	var titles []string
	grouped := map[string][]*kong.Node{}
	width := 0
	for _, command := range parent.Children {
		if command.Hidden {
			continue
		}
		title := command.ClosestGroup().Title
		if grouped[title] == nil {
			titles = append(titles, title)
		}
		grouped[title] = append(grouped[title], command)
		width = max(width, len(command.Name))
	}

	var text strings.Builder
	fmt.Fprintf(&text, "Usage: %s <command> [flags]\n\n%s\n", invocation(parent), parent.Help)
	if parent.Parent == nil {
		text.WriteString(gettingStarted)
	}

	for _, title := range titles {
		fmt.Fprintf(&text, "\n%s\n", title)
		for _, command := range grouped[title] {
			fmt.Fprintf(&text, "  %-*s  %s\n", width, command.Name, command.Help)
		}
	}

	fmt.Fprintf(&text, "\nRun \"%s <command> --help\" for a command's flags and subcommands.\n", invocation(parent))
	text.WriteString("Run \"keyward help --all\" to list every command.\n")
	_, err := io.WriteString(w, text.String())
	return err
}

// invocation returns a command's words, starting with "keyward".
func invocation(command *kong.Node) string {
	return strings.TrimSpace("keyward " + cli.CommandPath(command))
}

func printExamples(w io.Writer, script string) error {
	if script == "" {
		return nil
	}

	var text strings.Builder
	for line := range strings.Lines(script) {
		if line != "\n" {
			text.WriteString("  ")
		}
		text.WriteString(line)
	}
	_, err := fmt.Fprint(w, "\nExamples:", text.String())
	return err
}

// printAligned is kong's help with all flags in one column. kong leaves room for "-h, " only in the section that has this flag.
func printAligned(options kong.HelpOptions, parsed *kong.Context) error {
	if !slices.ContainsFunc(parsed.Flags(), func(f *kong.Flag) bool { return f.Group != nil }) {
		return kong.DefaultHelpPrinter(options, parsed)
	}
	const room = "    "
	var help, aligned strings.Builder
	stdout := parsed.Stdout
	parsed.Stdout, options.WrapUpperBound = &help, 80-len(room)
	err := kong.DefaultHelpPrinter(options, parsed)
	parsed.Stdout = stdout
	if err != nil {
		return err
	}
	inGroup := false
	for line := range strings.Lines(help.String()) {
		continues := inGroup && strings.HasPrefix(line, " ")
		inGroup = strings.HasPrefix(line, "  --") || continues
		if inGroup {
			aligned.WriteString(room)
		}
		aligned.WriteString(line)
	}
	_, err = fmt.Fprint(stdout, separatorUsage.Replace(aligned.String()))
	return err
}

// versionCommand is `keyward version`.
type versionCommand struct{ target.NoDiscovery }

// Run prints the version.
func (versionCommand) Run(env cli.Env) error {
	_, err := fmt.Fprintln(env.Stdout, cli.Version())
	return err
}
