package command

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/storage/sqlstore"
)

// recordsCommand is `keyward admin records …`.
type recordsCommand struct {
	Check  recordsCheck  `cmd:"" help:"List the records that keyward refuses, with their hashes. Exit with status 1 if there are any."`
	Accept recordsAccept `cmd:"" help:"Prove refused records as they are, so that keyward obeys them."`
	Remove recordsRemove `cmd:"" help:"Delete refused records on which no key depends."`
}

// recordsFlags select an installation, which need not run, and one of its seals.
type recordsFlags struct{ rootKeyFlags }

type recordsCheck struct {
	jsonFlag
	recordsFlags
}

type recordsAccept struct {
	Hashes []string `arg:"" optional:"" name:"hash" help:"The hashes that \"admin records check\" has printed."`
	Older  bool     `help:"Accept all records that keyward wrote before the last rotation of the root key, except orders to erase keys in HSMs."`
	All    bool     `help:"Accept all records, including forged ones, except orders to erase keys in HSMs."`
	recordsFlags
}

type recordsRemove struct {
	Hashes []string `arg:"" name:"hash" help:"The hashes that \"admin records check\" has printed."`
	recordsFlags
}

// shownRecords limits the records whose columns are printed.
const shownRecords = 20

// find returns the bad records. Only the first ones have their columns.
func (f *recordsFlags) find(ctx context.Context, env Env) (c installation.Config, all []sqlstore.BadRow, demanded bool, err error) {
	if c, err = f.selected(env); err != nil {
		return c, nil, false, err
	}
	demanded, err = installation.CheckRecords(ctx, c, func(bad sqlstore.BadRow) {
		if len(all) >= shownRecords {
			bad.Columns = nil
		}
		all = append(all, bad)
	})
	return c, all, demanded, f.explain(env, "checking the records", err)
}

// Run prints each bad record, and the commands that repair them.
func (c *recordsCheck) Run(ctx context.Context, env Env) error {
	_, all, demanded, err := c.find(ctx, env)
	if err != nil {
		return err
	}
	env.record(object{"records": all, "hasProofs": demanded})
	var text strings.Builder
	for _, bad := range all {
		cause := "damaged, or not written by keyward"
		if bad.Older || !demanded {
			cause = "from before the last rotation of the root key"
		}
		fmt.Fprintf(&text, "%s  %s: %s\n", bad.Hash, terminal.Visible(bad.String()), cause)
		for _, column := range slices.Sorted(maps.Keys(bad.Columns)) {
			fmt.Fprintf(&text, "    %s: %s\n", column, terminal.Visible(strings.Join(strings.Fields(bad.Columns[column]), " ")))
		}
	}
	if len(all) > shownRecords {
		fmt.Fprintf(&text, "Only the first %d records show their columns. Decide about those, and check again.\n", shownRecords)
	}
	if !demanded {
		text.WriteString("Edited records cannot be found, because the installation has no proofs yet: keyward admin rotate-root-key --adopt\n")
	} else if len(all) == 0 {
		text.WriteString("All records have valid proofs.\n")
	}
	if _, err := fmt.Fprint(env.Stdout, text.String()); err != nil || len(all) == 0 {
		return err
	}
	return hinted{fmt.Errorf("keyward refuses %d record(s)", len(all)), "correct each one with SQL if it is wrong, check again, and then, with the same flags: " +
		"keyward admin records accept HASH, or remove HASH; accept --older after you have put back an older database; accept --all if you trust them all"}
}

// Run accepts the records.
func (c *recordsAccept) Run(ctx context.Context, env Env) error {
	if (len(c.Hashes) > 0) == (c.Older || c.All) {
		return hinted{errors.New("name the records either by their hashes, or with --older or --all"), "keyward admin records check"}
	}
	return c.change(ctx, env, c.Hashes, false, func(bad sqlstore.BadRow) bool {
		asOlder := c.Older && bad.Older
		named := c.All || asOlder
		return named && !bad.Erases()
	})
}

// Run removes the records.
func (c *recordsRemove) Run(ctx context.Context, env Env) error {
	return c.change(ctx, env, c.Hashes, true, func(sqlstore.BadRow) bool { return false })
}

// change accepts or removes the refused records that have one of the hashes, or for which the function also returns true.
func (f *recordsFlags) change(ctx context.Context, env Env, hashes []string, remove bool, also func(sqlstore.BadRow) bool) error {
	selected, all, _, err := f.find(ctx, env)
	if err != nil {
		return err
	}
	var chosen []sqlstore.BadRow
	for _, bad := range all {
		bad.Columns = nil
		if also(bad) || slices.Contains(hashes, bad.Hash) {
			chosen = append(chosen, bad)
		}
	}
	for _, hash := range hashes {
		if !slices.ContainsFunc(chosen, func(bad sqlstore.BadRow) bool { return bad.Hash == hash }) {
			return hinted{fmt.Errorf("no refused record has the hash %q: it may have changed since", hash), "keyward admin records check"}
		}
	}
	done := "accepted"
	if remove {
		done = "removed"
	}
	err = installation.ChangeRecords(ctx, selected, chosen, remove, func(bad sqlstore.BadRow) {
		_, _ = fmt.Fprintln(env.Stdout, done, terminal.Visible(bad.String())) // the last line reports a failure
	})
	if err != nil {
		return f.explain(env, "changing the records", err)
	}
	_, err = fmt.Fprintf(env.Stdout, "%d record(s) %s, %d still refused\n", len(chosen), done, len(all)-len(chosen))
	return err
}
