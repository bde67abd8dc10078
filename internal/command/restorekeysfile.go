package command

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
)

// Validate is called by the parser.
func (c *restoreKeys) Validate() error {
	forCluster := len(c.Label) > 0 || c.Backup != "" || c.PasswordFile != "" || c.AllowDuplicateLabels || c.DryRun
	namesDatabase := c.Database != "" || c.DatabaseFromEnv
	switch {
	case (c.Cluster == "") == (c.File == ""):
		return errors.New("name either a cluster that lacks keys with --cluster CLUSTER-ID, or a backup for damaged keys with --file FILE")
	case c.File == "" && namesDatabase:
		return errors.New("--cluster calls the running installation, and needs no database")
	case c.File == "" && c.Force:
		return errors.New("--force needs --file")
	case c.File != "" && forCluster:
		return errors.New("--label, --backup, --password-file, --dry-run and --allow-duplicate-labels need --cluster")
	case c.File != "" && len(c.Key) == 0:
		return errors.New("--file needs the ID or ARN of a damaged key: --key KEY-ID")
	}
	return c.rootKeyFlags.Validate()
}

// fromFile is `keyward admin restore-keys --file`.
func (c *restoreKeys) fromFile(ctx context.Context, env Env) error {
	selected, err := c.selected(env)
	if err != nil {
		return err
	}
	var hint string // for the last key that remains damaged
	err = backup.RestoreKeys(ctx, backup.KeyRestoration{
		Config: selected, File: c.File, Keys: c.Key, Force: c.Force,
		Report: func(key string, results []installation.RepairedKey) {
			if len(results) == 0 {
				_, _ = fmt.Fprintln(env.Stdout, terminal.Visible(key)+": there is no such key")
				hint = "name the key by its ID or ARN; for a deleted key, restore the file beside the installation, and decrypt your data there"
			}
			for _, r := range results {
				hint = cmp.Or(reportRepair(env, r), hint)
			}
		},
	})
	if err != nil {
		return c.explain(env, "restoring keys", err)
	}
	if hint != "" {
		return hinted{errors.New("not all keys are repaired"), hint}
	}
	return nil
}

// reportRepair prints the result for a key. It returns a hint if the key is still damaged.
func reportRepair(env Env, r installation.RepairedKey) (hint string) {
	say := func(text string) { _, _ = fmt.Fprintln(env.Stdout, terminal.Visible(r.Scope.Key(r.ID)+": "+text)) }
	if len(r.Damaged) > 0 {
		say("the file cannot replace its " + strings.Join(r.Damaged, ", "))
		hint = `try another file; if none helps, replace the key as "Repair a corrupted key" in docs/troubleshooting/disaster-recovery.md says`
	}
	switch {
	case r.Stored:
		say("restored its " + strings.Join(r.Parts, ", "))
	case len(r.Parts) > 0:
		say("nothing was changed; --force would restore its " + strings.Join(r.Parts, ", "))
		hint = cmp.Or(hint, "try another file; or check that the printed policy allows no more than it should, and add --force")
	case len(r.Damaged) == 0 && !r.Unproved:
		say("it is not damaged")
	}
	if r.Unproved {
		say("its record has no valid proof")
		hint = cmp.Or(hint, "read the record, and accept it if it is right: keyward admin records check")
	}
	if r.Policy != "" {
		say("that policy is " + strings.NewReplacer("\n", " ", "\r", "", "\t", " ").Replace(r.Policy))
	}
	return hint
}
