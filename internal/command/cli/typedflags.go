package cli

import (
	"fmt"

	"github.com/alecthomas/kong"
)

// TypedFlags returns the words that repeat some flags in another command, as far as the operator has
// typed them. The command's own fields may name temporary copies of root's files instead.
func TypedFlags(parsed *kong.Context, names ...string) (words []string) {
	for _, name := range names {
		switch flag := FlagNamed(parsed.Flags(), name); {
		case flag == nil || !IsTyped(parsed, flag):
		case flag.IsBool():
			words = append(words, "--"+name)
		case name == "database": // the URL may contain a password
			words = append(words, "--database", "URL")
		default:
			words = append(words, "--"+name, fmt.Sprint(parsed.FlagValue(flag)))
		}
	}
	return words
}
