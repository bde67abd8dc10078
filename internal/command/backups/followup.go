package backups

import (
	"slices"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
)

// followUp builds the commands that an error or a report suggests, for the same installation. It
// repeats only the flags that the operator has typed, because keyward finds the others again.
type followUp struct {
	installation []string // the flags that select the installation, its seal and its bucket
	rootKey      []string // the same, without the bucket
	data         []string // only --data
	reading      []string // those with which restore-keys opens backups
	file         string   // the value of --file
}

func newFollowUp(parsed *kong.Context) followUp {
	f := followUp{
		rootKey: target.TypedRootKeyFlags(parsed),
		data:    cli.TypedFlags(parsed, "data"),
		reading: cli.TypedFlags(parsed, "passphrase-file"),
	}
	f.installation = slices.Concat(f.rootKey, cli.TypedFlags(parsed, "s3-config"))
	if file := cli.TypedFlags(parsed, "file"); file != nil {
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
