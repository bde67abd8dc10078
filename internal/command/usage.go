package command

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/base/usertext"
	"keyward/internal/command/cli"
	"keyward/internal/command/completion"
)

// misused adds the next command to an error of the parser: the command that the operator meant, or the help of the command that
// was recognised.
func misused(app *kong.Application, args []string, err error) error {
	command, rest := completion.Descend(app.Node, args)
	err = withoutValues(withoutSecrets(err), command, args)
	if len(rest) > 0 {
		for _, meant := range command.Children {
			if slices.Contains(strings.Split(meant.Tag.Get("meant"), ","), rest[0]) {
				return cli.Hinted(err, invocation(meant))
			}
		}
	}
	if meant, _ := completion.Descend(app.Node, append([]string{"admin"}, args...)); command == app.Node && meant.Name != "admin" {
		return cli.Hinted(err, invocation(meant))
	}
	return cli.Hinted(err, invocation(command)+" --help")
}

// withoutValues removes flag values from an error of the parser. A value may be a secret, such as the text of a key instead of the
// path of its file.
func withoutValues(err error, command *kong.Node, args []string) error {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "-----BEGIN ") }) {
		return errors.New("expected a file path, not the contents of a certificate or key: save the contents to a file")
	}
	text, _, quoted := strings.Cut(err.Error(), " but got ")
	if flag, kind, _ := strings.Cut(text, ": expected "); quoted && strings.HasSuffix(kind, " value") {
		return fmt.Errorf("%s needs a value; if the value begins with -, use %s=VALUE", flag, flag)
	}
	if quoted {
		return errors.New(text)
	}
	flag := ""
	for _, arg := range args {
		option := usertext.Option(arg)
		unexpected := strings.HasPrefix(text, "unexpected argument "+arg)
		switch {
		case strings.HasPrefix(option, "-"):
			if flag, _, _ = strings.Cut(option, "="); unexpected {
				return fmt.Errorf("a flag contains a typographic dash instead of hyphens: use %s", flag)
			}
		case unexpected && flag != "":
			return fmt.Errorf("unexpected argument after %s; %s", flag, adviceForValues(command, flag))
		}
	}
	return err
}

// adviceForValues explains how to pass several words to a flag.
func adviceForValues(command *kong.Node, typed string) string {
	const quote = "quote values that contain spaces"

	flag := cli.FlagNamed(slices.Concat(command.AllFlags(false)...), strings.TrimLeft(typed, "-"))
	switch {
	case flag != nil && cli.IsList(flag.Value):
		return fmt.Sprintf("separate its values with commas, as in %s A,B", typed)
	case flag != nil && flag.IsCumulative():
		return "repeat the flag for each value, and " + quote
	default:
		return quote
	}
}

// withoutSecrets removes passwords from an error of the parser, which quotes the arguments.
func withoutSecrets(err error) error {
	if text := err.Error(); cli.MayBeSecret.MatchString(text) {
		return errors.New(cli.MayBeSecret.ReplaceAllString(text, "$1…"))
	}
	return err
}
