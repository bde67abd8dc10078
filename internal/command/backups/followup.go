package backups

import (
	"fmt"
	"slices"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
)

// followUp builds the commands that an error or a report suggests, for the same installation. It
// repeats only the flags that the operator has typed, because keyward finds the others again.
type followUp struct {
	installation []string // the flags that select the installation, its seal and its bucket
	reading      []string // those with which restore-keys opens backups
	file         string   // the value of --file
}

func newFollowUp(parsed *kong.Context) followUp {
	// The command's own fields may name temporary copies of root's files.
	typed := func(names ...string) (words []string) {
		for _, name := range names {
			switch flag := cli.FlagNamed(parsed.Flags(), name); {
			case flag == nil || !cli.IsTyped(parsed, flag):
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

	f := followUp{
		installation: typed("data", "database", "database-from-env", "seal-key", "seal-passphrase-file", "seal", "s3-config"),
		reading:      typed("passphrase-file"),
	}
	if file := typed("file"); file != nil {
		f.file = file[1]
	}
	return f
}

// locateKey returns the command that searches every place for a key.
func (f followUp) locateKey(key string) string {
	return terminal.Command(slices.Concat([]string{"keyward", "admin", "locate-key", key}, f.installation)...)
}

// returnKeys returns a command that returns only these keys. Without a file, it searches the
// current destination.
func (c *RestoreKeys) returnKeys(file string, keys []string, flags ...string) string {
	words := []string{"keyward", "admin", "restore-keys", "--missing"}
	if file != "" {
		words = append(words, "--file", file)
	}
	for _, key := range keys {
		words = append(words, "--key", key)
	}

	asOf := backup.AsOfArgs(c.AsOfTime())
	return terminal.Command(slices.Concat(words, flags, asOf, c.next.reading, c.next.installation)...)
}
