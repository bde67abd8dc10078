package backups

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/backupfile"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
)

// Validate is called by the parser.
func (c *RestoreKeys) Validate() error {
	forCluster := len(c.Label) > 0 || c.Backup != "" || c.AllowDuplicateLabels
	forMissing := c.DefaultPolicy || c.PassphraseFile != "" || !c.AsOfTime().IsZero()
	isRepair := c.File != "" && !c.Missing
	namesDatabase := c.Database != "" || c.DatabaseFromEnv
	usesFiles := c.File != "" || c.Missing
	switch {
	case (c.Cluster != "") == usesFiles:
		return errors.New("specify either --cluster CLUSTER-ID to restore keys from cluster backups, " +
			"or --missing or --file FILE to use backup files")
	case !c.Missing && forMissing:
		return errors.New("--default-policy, --passphrase-file and --as-of require --missing")
	case c.Missing && c.Force:
		return errors.New("--missing never overwrites anything, and cannot be combined with --force")
	case !usesFiles && namesDatabase:
		return errors.New("--cluster connects to the running installation and cannot be combined with a database flag")
	case c.File == "" && c.Force:
		return errors.New("--force requires --file")
	case usesFiles && forCluster:
		return errors.New("--label, --backup and --allow-duplicate-labels require --cluster")
	case isRepair && (c.PasswordFile != "" || c.DryRun):
		return errors.New("--password-file and --dry-run require --cluster or --missing")
	case isRepair && len(c.Key) == 0:
		return errors.New("--file requires --key KEY-ID to repair a corrupted key, or --missing to add missing keys")
	case c.Missing && slices.ContainsFunc(c.Key, func(name string) bool { return strings.Contains(name, "alias/") }):
		return errors.New("--key requires a key ID or ARN, not an alias; the alias's CreateAlias event has the ID")
	}
	if c.File == "" { // choosePlace checks the destination
		return c.RootKeyFlags.Validate()
	}
	return cmp.Or(c.RequireBucket(c.File), c.RootKeyFlags.Validate())
}

// fromFile is `keyward admin restore-keys --file`.
func (c *RestoreKeys) fromFile(ctx context.Context, env target.Env) error {
	selected, err := c.Selected(env)
	if err != nil {
		return err
	}
	var hint string // for the last key that remains damaged
	err = backup.RestoreKeys(ctx, backup.KeyRestoration{
		Config: selected, File: c.File, Storage: c.Storage(), Keys: c.Key, Force: c.Force,
		Report: func(key string, results []installation.RepairedKey) {
			if len(results) == 0 {
				_, _ = fmt.Fprintln(env.Stdout, terminal.Visible(key)+": there is no such key")
				hint = "specify the key ID or ARN; to bring back a deleted key: " + c.returnKeys(c.next.file, []string{key})
			}
			for _, r := range results {
				hint = cmp.Or(c.reportRepair(env, r), hint)
			}
		},
	})
	if errors.Is(err, backupfile.ErrDamaged) {
		return cli.Hinted(fmt.Errorf("restoring keys: %w", err), "try another file; "+
			"to add keys from a backup that has a later root key, use --missing")
	}
	if err != nil {
		return c.Explain(env, "restoring keys", err)
	}
	if hint != "" {
		return cli.Hinted(errors.New("some keys were not repaired"), hint)
	}
	return nil
}

// reportRepair prints the result for a key. It returns a hint if the key is still damaged.
func (c *RestoreKeys) reportRepair(env target.Env, r installation.RepairedKey) (hint string) {
	say := func(text string) { _, _ = fmt.Fprintln(env.Stdout, terminal.Visible(r.Scope.Key(r.ID)+": "+text)) }
	if len(r.Damaged) > 0 {
		say("the backup file cannot restore its " + strings.Join(r.Damaged, ", "))
		hint = `try another backup file; if none helps, replace the key as described under "Repair a corrupted key" in docs/troubleshooting/corruption.md`
	}
	switch {
	case r.Stored:
		say("restored its " + strings.Join(r.Parts, ", "))
	case len(r.Parts) > 0:
		say("nothing was changed; --force would restore its " + strings.Join(r.Parts, ", "))
		hint = cmp.Or(hint, "try another backup file, "+
			"or check that the printed policy is not too permissive and add --force")
	case len(r.Damaged)+len(r.Unknown) == 0 && !r.Unproved:
		say("the key is not corrupted")
	}
	if len(r.Unknown) > 0 {
		say("only the backup has its key material " + shortIDs(r.Unknown) + ", which --missing would add")
		if !r.Stored {
			hint = cmp.Or(hint, "to add the key material: "+c.returnKeys(c.next.file, []string{r.Scope.Key(r.ID)}))
		}
	}
	if r.Unproved {
		say("its record failed the integrity check")
		hint = cmp.Or(hint, "review the record, and accept it if it is correct: keyward admin records check")
	}
	if r.Policy != "" {
		say("the replacement policy is " + strings.NewReplacer("\n", " ", "\r", "", "\t", " ").Replace(r.Policy))
	}
	return hint
}
