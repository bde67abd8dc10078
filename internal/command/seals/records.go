package seals

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// RecordsCommand is `keyward admin records …`.
type RecordsCommand struct {
	Check   recordsCheck   `cmd:"" help:"List the records that fail the integrity check, with their hashes. Exit with status 1 if there are any."`
	Accept  recordsAccept  `cmd:"" help:"Mark records that failed the integrity check as trusted."`
	Remove  recordsRemove  `cmd:"" help:"Delete records that failed the integrity check, unless a key depends on them."`
	Restore recordsRestore `cmd:"" help:"Restore corrupted settings from a backup file."`
}

// recordsFlags select an installation, which need not run, and one of its seals.
type recordsFlags struct{ target.RootKeyFlags }

type recordsCheck struct {
	cli.JSONFlag
	recordsFlags
}

type recordsAccept struct {
	Hashes []string `arg:"" optional:"" name:"hash" help:"The record hashes printed by \"admin records check\"." list:""`
	Older  bool     `help:"Accept all records written before the last root key rotation. Records that schedule the deletion of an HSM key are skipped."`
	All    bool     `help:"Accept all records, even though some may be forged. Records that schedule the deletion of an HSM key are skipped."`
	recordsFlags
}

type recordsRemove struct {
	Hashes     []string `arg:"" name:"hash" help:"The record hashes printed by \"admin records check\"." list:""`
	AcceptLoss bool     `help:"Remove records that cannot be decoded, even if keys may be lost with them."`
	recordsFlags
}

type recordsRestore struct {
	Hashes     []string `arg:"" name:"hash" help:"The record hashes printed by \"admin records check\"." list:""`
	File       string   `required:"" help:"The newest complete backup of this installation." placeholder:"FILE" s3:""`
	AcceptLoss bool     `help:"Restore a setting even if a root key rotation after the backup may have changed it."`
	cli.S3Flag
	recordsFlags
}

// shownRecords limits the records whose columns are printed.
const shownRecords = 20

// find returns the bad records. Only the first ones have their columns.
func (f *recordsFlags) find(ctx context.Context, env target.Env) (c installation.Config, all []sqlstore.BadRow, demanded bool, err error) {
	if c, err = f.Selected(env); err != nil {
		return c, nil, false, err
	}
	demanded, err = installation.CheckRecords(ctx, c, func(bad sqlstore.BadRow) {
		if len(all) >= shownRecords {
			bad.Columns = nil
		}
		all = append(all, bad)
	})
	return c, all, demanded, f.Explain(env, "checking the records", err)
}

// Needs implements target.Command.
func (*recordsCheck) Needs() target.Needs { return target.Needs{OpensData: true} }

// Run prints each bad record, and the commands that repair them.
func (c *recordsCheck) Run(ctx context.Context, env target.Env) error {
	_, all, demanded, err := c.find(ctx, env)
	if err != nil {
		return err
	}
	env.Record(cli.Object{"records": all, "hasProofs": demanded})
	var text strings.Builder
	for _, bad := range all {
		fmt.Fprintf(&text, "%s  %s: %s\n", bad.Hash, terminal.Visible(bad.String()), describeCause(bad, demanded))
		for _, column := range slices.Sorted(maps.Keys(bad.Columns)) {
			fmt.Fprintf(&text, "    %s: %s\n", column, terminal.Visible(strings.Join(strings.Fields(bad.Columns[column]), " ")))
		}
	}
	if len(all) > shownRecords {
		fmt.Fprintf(&text, "Columns are shown only for the first %d records. Resolve those records, "+
			"and then run the check again.\n", shownRecords)
	}
	if !demanded {
		text.WriteString("Tampering cannot be detected, because integrity protection is not enabled. To enable it: " +
			"keyward admin rotate-root-key --enable-integrity\n")
	} else if len(all) == 0 {
		text.WriteString("All records passed the integrity check.\n")
	}
	if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil || len(all) == 0 {
		return err
	}
	return cli.Hinted(fmt.Errorf("%d record(s) failed the integrity check", len(all)), repairHint(all))
}

func describeCause(bad sqlstore.BadRow, demanded bool) string {
	switch {
	case bad.Undecryptable:
		return "its secret value is corrupted"
	case bad.Undecodable:
		return "it cannot be decoded"
	case bad.Older || !demanded:
		return "written before the last root key rotation"
	case bad.Untagged:
		return "no integrity tag: written before integrity protection was enabled, or not by keyward"
	default:
		return "corrupted, or not written by keyward"
	}
}

const restoreSettingHint = "to recover a setting's value without losing any key, run with the same flags: keyward " +
	"admin records restore HASH --file BACKUP"

// repairHint returns the commands that can repair the records.
func repairHint(all []sqlstore.BadRow) string {
	if !slices.ContainsFunc(all, sqlstore.BadRow.Acceptable) {
		return unacceptableHint(all[0])
	}

	hint := "fix any incorrect records with SQL, check again, and then run with the same flags: keyward admin " +
		"records accept HASH, or remove HASH"
	if slices.ContainsFunc(all, func(bad sqlstore.BadRow) bool { return bad.Older }) {
		hint += "; use accept --older if you restored an older database"
	}
	hint += "; use accept --all if you trust all of the records"
	if slices.ContainsFunc(all, func(bad sqlstore.BadRow) bool { return bad.Setting() != "" }) {
		hint += "; " + restoreSettingHint
	}
	return hint
}

// unacceptableHint returns the repair for a record that cannot be accepted.
func unacceptableHint(bad sqlstore.BadRow) string {
	const remove = "correct the record with SQL, or run with the same flags: " +
		"keyward admin records remove HASH"

	switch {
	case bad.Undecryptable:
		return restoreSettingHint
	case bad.Setting() != "":
		return restoreSettingHint + "; without a backup, " + remove
	case bad.KeyARN() != "":
		return "keyward admin restore-keys --file BACKUP --key KEY-ID; without a backup, " + remove
	default:
		return remove
	}
}

// Needs implements target.Command.
func (*recordsAccept) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true}
}

// Run accepts the records.
func (c *recordsAccept) Run(ctx context.Context, env target.Env) error {
	if (len(c.Hashes) > 0) == (c.Older || c.All) {
		return cli.Hinted(errors.New("specify either record hashes, or --older or --all"), "keyward admin records check")
	}
	s, err := c.choose(ctx, env, c.Hashes, func(bad sqlstore.BadRow) bool {
		asOlder := c.Older && bad.Older
		named := c.All || asOlder
		return named && !bad.Erases() && bad.Acceptable()
	})
	if err != nil {
		return err
	}
	if err := requireAcceptable(s.chosen); err != nil {
		return err
	}

	if err := c.change(ctx, env, s, false); err != nil {
		return err
	}

	// Do not report success for a whole database if keyward still cannot start with it.
	untaggedSetting := func(bad sqlstore.BadRow) bool { return bad.Untagged && bad.Setting() != "" }
	switch {
	case c.All:
		return requireAcceptable(s.others)
	case c.Older && slices.ContainsFunc(s.others, untaggedSetting):
		return cli.Hinted(
			errors.New("records from before integrity protection was enabled have no tags, "+
				"so --older cannot distinguish them from forged records"),
			"if you restored this database yourself and trust it, run with the same flags: "+
				"keyward admin records accept --all",
		)
	default:
		return nil
	}
}

func requireAcceptable(rows []sqlstore.BadRow) error {
	for _, bad := range rows {
		if !bad.Acceptable() {
			return cli.Hinted(
				fmt.Errorf("cannot accept %q: %s", bad.RowName, describeCause(bad, true)),
				strings.ReplaceAll(unacceptableHint(bad), "HASH", bad.Hash),
			)
		}
	}
	return nil
}

// Needs implements target.Command.
func (*recordsRemove) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true}
}

// Run removes the records.
func (c *recordsRemove) Run(ctx context.Context, env target.Env) error {
	s, err := c.choose(ctx, env, c.Hashes, nil)
	if err != nil {
		return err
	}

	atRisk, err := installation.KeysAtRisk(ctx, s.config, s.chosen)
	if err != nil {
		return c.Explain(env, "finding the keys that depend on the records", err)
	}
	for _, key := range atRisk {
		if _, err := fmt.Fprintln(env.Stdout, "may be lost:", terminal.Visible(key)); err != nil {
			return err
		}
	}
	if len(atRisk) > 0 && !c.AcceptLoss {
		return cli.Hinted(
			errors.New("nothing was removed, because the keys above may be lost with the records"),
			"save the records with keyward admin backup, and repeat this command; "+
				"add --accept-loss if it still lists keys that you can give up",
		)
	}

	return c.change(ctx, env, s, true)
}

// Needs implements target.Command.
func (*recordsRestore) Needs() target.Needs {
	return target.Needs{OpensData: true, ChangesData: true, Destructive: true}
}

// Run restores the settings.
func (c *recordsRestore) Run(ctx context.Context, env target.Env) error {
	s, err := c.choose(ctx, env, c.Hashes, nil)
	if err != nil {
		return err
	}

	err = c.Storage().RestoreSettings(ctx, s.config, c.File, s.chosen, c.AcceptLoss)
	if errors.Is(err, installation.ErrOutdatedSetting) {
		return cli.Hinted(err, "specify a newer backup with --file; if there is none, add --accept-loss")
	}
	if errors.Is(err, installation.ErrInUse) {
		return cli.Hinted(err, "stop keyward, and repeat this command")
	}
	if err != nil {
		return c.Explain(env, "restoring settings", err)
	}
	return s.report(env, "restored")
}

// recordSelection divides the corrupted records of an installation.
type recordSelection struct {
	config installation.Config
	chosen []sqlstore.BadRow
	others []sqlstore.BadRow
}

func (s recordSelection) report(env target.Env, done string) error {
	_, err := fmt.Fprintf(env.Stdout, "%d record(s) %s, %d still failing the integrity check\n", len(s.chosen), done, len(s.others))
	return err
}

// choose selects the corrupted records that have one of the hashes or match also, which may be nil.
func (f *recordsFlags) choose(
	ctx context.Context, env target.Env, hashes []string, also func(sqlstore.BadRow) bool,
) (recordSelection, error) {
	config, all, _, err := f.find(ctx, env)
	if err != nil {
		return recordSelection{}, err
	}

	s := recordSelection{config: config}
	for _, bad := range all {
		bad.Columns = nil
		if slices.Contains(hashes, bad.Hash) || (also != nil && also(bad)) {
			s.chosen = append(s.chosen, bad)
		} else {
			s.others = append(s.others, bad)
		}
	}

	for _, hash := range hashes {
		if !slices.ContainsFunc(s.chosen, func(bad sqlstore.BadRow) bool { return bad.Hash == hash }) {
			err := fmt.Errorf("no failed record has the hash %q: the record may have changed since the check", hash)
			return s, cli.Hinted(err, "keyward admin records check")
		}
	}
	return s, nil
}

// change accepts or removes the chosen records.
func (f *recordsFlags) change(ctx context.Context, env target.Env, s recordSelection, remove bool) error {
	done := "accepted"
	if remove {
		done = "removed"
	}
	err := installation.ChangeRecords(ctx, s.config, s.chosen, remove, func(bad sqlstore.BadRow) {
		_, _ = fmt.Fprintln(env.Stdout, done, terminal.Visible(bad.String())) // the last line reports a failure
	})
	if err != nil {
		return f.Explain(env, "changing the records", err)
	}
	return s.report(env, done)
}
