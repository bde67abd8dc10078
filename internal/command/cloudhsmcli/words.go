package cloudhsmcli

import (
	"errors"
	"regexp"
	"strings"
	"unicode"

	"keyward/internal/base/usertext"
)

const (
	passwordOption       = "--password"
	changePasswordOption = "--change-password"
	quorumOption         = "-quorum-value" // the end of several options
)

var (
	errOpenQuote = errors.New("a quotation mark is not closed")
	errOpenSlash = errors.New("nothing follows the backslash")
)

// pastedPrompt matches the prompts before a command that was copied from a page or a terminal.
var pastedPrompt = regexp.MustCompile(`^\s*((aws-cloudhsm|\S+@cluster-\S+)[\s\x{a0}]*>[\s\x{a0}]*)+`)

// split splits a line into words like a shell. Words are separated by blanks, which include a byte order mark. Single quotes protect everything. In
// double quotes, a backslash escapes only a backslash or a double quote; elsewhere it escapes any character.
func split(line string) ([]string, error) {
	var (
		words  []string
		word   strings.Builder
		begun  bool // inside a word, which may be empty in quotes
		quote  rune // the open quotation mark, or 0
		escape bool
	)
	line = pastedPrompt.ReplaceAllLiteralString(strings.TrimPrefix(line, "\ufeff"), "")
	for _, r := range line {
		switch {
		case escape:
			if quote == '"' && r != '"' && r != '\\' {
				word.WriteByte('\\')
			}
			word.WriteRune(r)
			escape = false
		case r == '\\' && quote != '\'':
			escape, begun = true, true
		case r == quote && quote != 0:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '\'' || r == '"':
			quote, begun = r, true
		case unicode.IsSpace(r): // also no-break spaces
			if begun {
				words, begun = append(words, word.String()), false
				word.Reset()
			}
		default:
			word.WriteRune(r)
			begun = true
		}
	}
	switch {
	case quote != 0:
		return nil, errOpenQuote
	case escape:
		return nil, errOpenSlash
	case begun:
		words = append(words, word.String())
	}
	return words, nil
}

// listOptions are options that accept several words, up to the next option.
var listOptions = map[string]bool{
	"--filter": true, "--key-filter": true, "--payload-filter": true, "--wrapping-filter": true, "--attributes": true,
	"--public-attributes": true, "--private-attributes": true, "--share-crypto-users": true, "--value": true,
}

// normalise converts arguments for the option parser. Each word of a list gets its own option. A password is joined to
// its option, because it may start with a hyphen. Other arguments lose what Windows and web pages add.
func normalise(args []string) []string {
	var out []string
	list := ""
	for i := 0; i < len(args); i++ {
		arg := usertext.Option(strings.TrimSuffix(args[i], "\r"))
		name, _, tied := strings.Cut(arg, "=")
		switch {
		case arg == "" && args[i] != "":
		case strings.HasSuffix(name, quorumOption) && (arg == name+"=0" || arg == name && i+1 < len(args) && args[i+1] == "0"):
			if !tied { // no quorum
				i++
			}
			list = ""
		case isPasswordOption(arg) && i+1 < len(args):
			i++
			out = append(out, arg+"="+args[i])
			list = ""
		case listOptions[arg] && i+1 < len(args) && !isOption(args[i+1]):
			list = arg
		case isOption(arg):
			list = ""
			if tied && listOptions[name] {
				list = name
			}
			out = append(out, arg)
		case list != "":
			out = append(out, list+"="+arg)
		default:
			out = append(out, arg)
		}
	}
	return out
}

// joinAddresses joins the addresses after -a with commas, because AWS's configure-cli separates them by spaces.
func joinAddresses(args []string) []string {
	var out []string
	for _, arg := range args {
		last := len(out) - 1
		if last > 0 && (out[last-1] == "-a" || out[last-1] == "--address") && !isOption(arg) {
			if arg == "" || out[last] == "" { // the parser rejects it as a value of its own
				out = append(out, out[last-1], arg)
			} else {
				out[last] += "," + arg
			}
			continue
		}
		out = append(out, arg)
	}
	return out
}

func isPasswordOption(name string) bool {
	return name == passwordOption || name == changePasswordOption
}

func isOption(word string) bool { return strings.HasPrefix(word, "-") }
