package backups

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/alecthomas/kong"

	"keyward/internal/api/operation"
	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/operator"
)

// LocateKey is `keyward admin locate-key`.
type LocateKey struct {
	Key   string   `arg:"" optional:"" help:"The ID, ARN or alias of a KMS key. For a deleted key, use the ID or ARN."`
	Label string   `help:"Search all clusters for HSM keys with this label, instead of searching for a KMS key." placeholder:"LABEL"`
	Files []string `help:"Also search this backup file, or the backup files in this directory. Can be repeated." absent:"the locations that \"admin backup\" has written to" sep:"none" placeholder:"PATH" s3:""`
	Purge bool     `help:"Before searching, purge deleted keys from the database files and running HSMs. Otherwise, keyward purges them automatically in about 20 minutes."`
	JSON  bool     `name:"json" help:"Print all locations as JSON, including those that do not contain the key."`

	ForgetMissingFiles bool `help:"Stop tracking all backup files that are not found on this host, including files on other hosts and unmounted disks. Use this flag only if you have deleted all of those files."`
	cli.S3Flag
	target.RootKeyFlags

	next followUp
}

// Needs implements target.Command.
func (c *LocateKey) Needs() target.Needs {
	return target.Needs{OpensData: true, Destructive: c.ForgetMissingFiles}
}

// Help implements kong.HelpProvider.
func (*LocateKey) Help() string {
	return "Does not delete keys or backups. Reading backup files requires the root key, so specify the installation " +
		"and seal with the same flags as for \"admin backup\". " +
		"The exit status is 75 if a location could not be searched."
}

// Validate is called by the parser.
func (c *LocateKey) Validate() error {
	if (c.Key == "") == (c.Label == "") {
		return errors.New("specify either a KMS key, or an HSM key with --label LABEL")
	}
	return c.RootKeyFlags.Validate()
}

// whereabouts is the answer, as --json prints it.
type whereabouts struct {
	Notes  []string
	Places []operator.KeyPlace
	Error  string `json:"error,omitempty"` // spelled as for all other commands
}

// Run prints the places.
func (c *LocateKey) Run(ctx context.Context, parsed *kong.Context, env target.Env) error {
	c.next = newFollowUp(parsed)
	w, err := c.search(ctx, env)
	if err != nil {
		return cli.ExitStatus(env.ReportEarly(c, err))
	}
	text := w.text()
	if c.JSON {
		encoded, err := json.MarshalIndent(w, "", "  ")
		if err != nil {
			return err
		}
		text = terminal.JSON(string(encoded)) + "\n"
	}
	if _, err := fmt.Fprint(env.Stdout, text); err != nil || len(w.with(operator.NotSearched)) == 0 {
		return err
	}
	return cli.ExitStatus(cli.StatusIncomplete)
}

func (c *LocateKey) search(ctx context.Context, env target.Env) (whereabouts, error) {
	i, err := c.Open(ctx, env)
	if err != nil {
		return whereabouts{}, err
	}
	if c.Purge {
		if err := purgeDeletedKeys(ctx, env, i); err != nil {
			return whereabouts{}, err
		}
	}
	var out operator.LocateKeyOutput
	in := operator.LocateKeyInput{KeyId: operation.Optional(c.Key), Label: operation.Optional(c.Label)}
	if err := i.Perform(ctx, "searching for the key", "LocateKey", &in, &out); err != nil {
		return whereabouts{}, err
	}
	files, err := c.searchFiles(ctx, env, i, out)
	if err != nil {
		return whereabouts{}, err
	}
	return whereabouts{
		Notes:  append([]string{}, out.Notes...),
		Places: append([]operator.KeyPlace{}, slices.Concat(out.Places, files)...),
	}, nil
}

func (c *LocateKey) searchFiles(ctx context.Context, env target.Env, i *target.Connection, located operator.LocateKeyOutput) ([]operator.KeyPlace, error) {
	selected, err := c.Selected(env)
	if err != nil {
		return nil, err
	}
	search := backup.Search{Config: selected, Key: located.Query, Known: located.Files, More: c.Files, Storage: c.Storage()}
	isRecord := func(p operator.KeyPlace) bool {
		return p.Kind == operator.PlaceDatabase && (p.ID == c.Key || strings.HasSuffix(p.ID, "/"+c.Key))
	}
	search.ReturnFlags = c.next.installation
	if len(located.DeletedMaterial) > 0 {
		search.Deleted = located.Query.KmsKeyID
		search.DeletedMaterial = located.DeletedMaterial
	} else if !slices.ContainsFunc(located.Places, isRecord) {
		search.Deleted = c.Key
	}
	if c.ForgetMissingFiles {
		search.Forget = func(ids []string, described []operator.KeyPlace) error {
			for some := range slices.Chunk(ids, operator.MaxRemovedFiles) {
				in := operator.ForgetBackupFilesInput{FileIds: new(strings.Join(some, " "))}
				if err := i.Perform(ctx, "forgetting backup files", "ForgetBackupFiles", &in, nil); err != nil {
					return err
				}
			}
			for _, p := range described {
				if _, err := fmt.Fprintln(env.Stderr, "forgot", terminal.Visible(p.Name)); err != nil {
					return err
				}
			}
			return nil
		}
	}
	return backup.SearchFiles(ctx, search)
}

// purgeDeletedKeys only warns of places that could not be purged, because the search then lists them.
func purgeDeletedKeys(ctx context.Context, env target.Env, i *target.Connection) error {
	var out operator.PurgeDeletedKeysOutput
	err := i.Perform(ctx, "purging deleted keys", "PurgeDeletedKeys", &operator.PurgeDeletedKeysInput{}, &out)
	for _, problem := range out.Problems {
		env.ReportWarnings([]error{errors.New(problem)})
	}
	return err
}

func (w whereabouts) with(f operator.Finding) []operator.KeyPlace {
	return slices.DeleteFunc(slices.Clone(w.Places), func(p operator.KeyPlace) bool { return p.Finding != f })
}

func (w whereabouts) canReturn() bool {
	return slices.ContainsFunc(w.Places, func(p operator.KeyPlace) bool { return p.ReturnCommand != "" })
}

// text returns the answer for people. Commands have lines of their own.
func (w whereabouts) text() string {
	var parts []string
	if len(w.Notes) > 0 {
		parts = append(parts, terminal.VisibleLines(strings.Join(w.Notes, "\n")))
	}
	for _, p := range w.Places { // before the commands that remove copies
		if p.ReturnCommand != "" {
			parts = append(parts, "To bring the key back, disabled:\n  "+terminal.VisibleLines(p.ReturnCommand))
		}
	}
	for _, section := range []struct {
		finding operator.Finding
		heading string
	}{{operator.Has, "The key is in:"}, {operator.MayHave, "It may still be in:"}, {operator.NotSearched, "Not searched:"}} {
		lines := []string{section.heading}
		for _, p := range w.with(section.finding) {
			lines = append(lines, "  "+terminal.Visible(p.Name+": "+p.Detail))
			if p.Until != "" {
				lines = append(lines, "    until "+terminal.Visible(p.Until))
			}
			if p.Command != "" && p.Finding == operator.Has && w.canReturn() {
				lines = append(lines, "    do not run this if you need the key, because it destroys this copy:")
			}
			if p.Command != "" {
				lines = append(lines, "      "+terminal.VisibleLines(p.Command))
			}
		}
		if len(lines) > 1 {
			parts = append(parts, strings.Join(lines, "\n"))
		}
	}
	return strings.Join(append(parts, w.conclusion()), "\n\n") + "\n"
}

// conclusion counts the places that lack the key, and names the copies that no search can find.
func (w whereabouts) conclusion() string {
	var kinds []operator.PlaceKind
	lacking, counts := w.with(operator.Lacks), make(map[operator.PlaceKind]int)
	for _, p := range lacking {
		if counts[p.Kind]++; counts[p.Kind] == 1 {
			kinds = append(kinds, p.Kind)
		}
	}
	var counted []string
	for _, kind := range kinds {
		counted = append(counted, fmt.Sprintf("%s (%d)", kind, counts[kind]))
	}
	text := ""
	if len(counted) > 0 {
		text = "Not found in: " + strings.Join(counted, ", ") + ".\n"
	}
	end := ".\n"
	for _, p := range lacking {
		if p.Kind == operator.PlaceDatabaseFiles && p.Detail != "" {
			text += terminal.Visible(p.Detail) + "\n"
			end = ", except possibly these fragments.\n"
		}
	}
	if len(lacking) == len(w.Places) {
		text += "No known location contains the key" + end
	}
	return text + "keyward cannot search PostgreSQL's write-ahead log, dumps, disk snapshots, free disk blocks, " +
		"disks of removed hosts,\n" +
		"copies of directories and backup files, restored installations, external key managers, " +
		"or the originals of imported keys."
}

// FailureDocument lists an unsearched place, because an empty list would suggest that no copy exists.
func (c *LocateKey) FailureDocument(err error) any {
	if !c.JSON {
		return nil
	}

	place := operator.KeyPlace{
		Kind:    operator.PlaceDatabase,
		Name:    "the installation",
		Finding: operator.NotSearched,
		Detail:  err.Error(),
	}
	return whereabouts{Notes: []string{}, Places: []operator.KeyPlace{place}, Error: err.Error()}
}
