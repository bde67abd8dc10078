package command

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/command/cli"
	"keyward/internal/command/completion"
)

// renames lists the commands and flags that were given a standard name after their release. The
// parser accepts both names. Help and completion show the standard name, but the original remains
// the identifier, because audit events refer to it.
var renames = []rename{
	{command: "admin machines", standard: "hsm-hosts"},
	{command: "admin forget-machine", standard: "remove-hsm-host"},
	{command: "admin copies", standard: "cluster-copies"},
	{command: "admin where", standard: "locate-key"},
	{command: "admin hand-over", standard: "transfer-admin"},
	{command: "admin backup-elsewhere", standard: "mute-backup-warnings"},
	{command: "admin sign-in readmit", standard: "unblock"},

	{command: "admin rotate-root-key", flag: "adopt", standard: "enable-integrity"},
	{command: "admin copies", flag: "lacking", standard: "missing-from"},
	{command: "load", flag: "for", standard: "duration"},
}

type rename struct {
	command  string
	flag     string // empty if the command itself is renamed
	standard string
}

// fields returns the name and the aliases of the command or flag in the parser's model.
func (r rename) fields(root *kong.Node) (name *string, aliases *[]string) {
	command, rest := completion.Descend(root, strings.Fields(r.command))
	flag := cli.FlagNamed(command.Flags, r.flag)

	switch {
	case len(rest) == 0 && r.flag == "":
		return &command.Name, &command.Aliases
	case len(rest) == 0 && flag != nil:
		return &flag.Name, &flag.Aliases
	default:
		panic(fmt.Sprintf("no command or flag matches %+v", r))
	}
}

// acceptStandardNames adds the standard names to a new parser.
func acceptStandardNames(parser *kong.Kong) error {
	for _, r := range renames {
		_, aliases := r.fields(parser.Model.Node)
		*aliases = []string{r.standard}
	}
	return nil
}

// showStandardNames swaps the original and standard names for display. The model must not be used
// to run a command afterwards.
func showStandardNames(root *kong.Node) {
	for _, r := range renames {
		name, aliases := r.fields(root)
		*aliases = []string{*name}
		*name = r.standard
	}
}

// withStandardNames replaces the original names in an error of the parser. command is the last
// command that the parser recognized.
func withStandardNames(err error, command *kong.Node) error {
	path := cli.CommandPath(command)
	text := err.Error()

	for _, r := range renames {
		child, isChild := strings.CutPrefix(r.command, path+" ")
		switch {
		case r.flag == "" && isChild: // in a suggestion
			text = strings.ReplaceAll(text, strconv.Quote(child), strconv.Quote(r.standard))
		case r.flag == "" && r.command == path:
			text = strings.Replace(text, command.Name+" ("+r.standard+")", r.standard, 1)
		case r.command == path:
			text = strings.Replace(text, fmt.Sprintf(`"--%s", "--%s"`, r.flag, r.standard), `"--`+r.flag+`"`, 1)
			text = regexp.MustCompile(`--`+r.flag+`([^\w-]|$)`).ReplaceAllString(text, "--"+r.standard+"$1")
		}
	}
	return errors.New(text)
}

// invocation returns a command's words, starting with "keyward".
func invocation(command *kong.Node) string {
	return strings.TrimSpace("keyward " + cli.CommandPath(command))
}
