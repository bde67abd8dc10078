package backupchoice

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/command/cli"
	"keyward/internal/command/prompt"
	"keyward/internal/storage/bucket"
)

// Choose replaces a directory in from.File with the backup to restore. If choose finds none,
// it asks on a terminal and fails otherwise.
func Choose(
	ctx context.Context, env cli.Env, from *backup.Restoration, choose func(*backup.Listing) (backup.File, bool),
) error {
	if !backup.IsDirectory(from.File) {
		return nil // the restore reports a missing file
	}

	if err := readPassphrase(from); err != nil {
		return err
	}

	listing, err := backup.ListDirectory(ctx, *from)
	if err != nil {
		return explainListing(ctx, env, *from, err)
	}
	env.Record(cli.Object{"candidates": listing.Candidates})
	reportSkipped(env, listing.Skipped)

	chosen, ok := choose(listing)
	if !ok {
		reportHidden(env, from.Storage.FindHidden(ctx, from.File))
		if chosen, err = askForBackup(ctx, env, listing); err != nil {
			return err
		}
	}

	from.File = chosen.Path
	_, _ = fmt.Fprintf(env.Stderr, "Using %s (%s).\n", terminal.Visible(chosen.Path), chosen.Summary())
	return nil
}

// Search runs a search of the whole directory in from.File, and explains its errors as Choose does.
func Search(
	ctx context.Context, env cli.Env, from backup.Restoration, search func(context.Context, backup.Restoration) error,
) error {
	if err := readPassphrase(&from); err != nil {
		return err
	}

	if err := search(ctx, from); err != nil {
		return explainListing(ctx, env, from, err)
	}
	return nil
}

// readPassphrase reads the file once for all backups, because it may be a pipe.
func readPassphrase(from *backup.Restoration) (err error) {
	if from.Passphrase.Empty() && from.PassphraseFile != "" {
		from.Passphrase, err = backup.ReadPassphrase(from.PassphraseFile)
	}
	return err
}

// explainListing takes the error for a directory without any readable backup.
func explainListing(ctx context.Context, env cli.Env, from backup.Restoration, err error) error {
	if !bucket.IsURL(from.File) {
		if errors.Is(err, backup.ErrNoBackups) {
			return cli.Hinted(err, "check that the backup file system is mounted, or specify another directory")
		}
		return err
	}
	if errors.Is(err, backup.ErrNotListed) {
		return err
	}

	hidden := from.Storage.FindHidden(ctx, from.File)
	reportHidden(env, hidden)

	switch {
	case !errors.Is(err, backup.ErrNoBackups):
		return err
	case hidden.Later > 0 && len(hidden.Lost) == 0:
		return cli.Hinted(err, "the bucket has no backup from that time; choose a time after "+
			backup.Instant(hidden.FirstLater))
	default:
		return cli.Hinted(err, backup.EarlierVersionHint)
	}
}

// reportHidden is for a command that may end before it has a backup to report on.
func reportHidden(env cli.Env, hidden backup.Hidden) {
	left := backup.LeftBehind{Hidden: hidden}
	env.Record(cli.Object{"leftBehind": left})
	ReportLeftBehind(env, left, "")
}

// reportSkipped only counts archived files, because a bucket may have those of years.
func reportSkipped(env cli.Env, files []backup.File) {
	archived := 0
	for _, file := range files {
		if file.Archived {
			archived++
			continue
		}
		_, _ = fmt.Fprintf(env.Stderr, "Skipping %s (%s).\n", terminal.Visible(file.Path), file.Summary())
	}

	if archived > 0 {
		_, _ = fmt.Fprintf(env.Stderr, "Skipping older backups in an archive storage class: %s.\n", terminal.Thousands(archived))
	}
}

// askForBackup has no default answer: after a data loss, the latest file may be the backup of an
// empty installation.
func askForBackup(ctx context.Context, env cli.Env, listing *backup.Listing) (backup.File, error) {
	files := listing.Candidates
	_, _ = fmt.Fprintln(env.Stderr, "Backups that may contain the newest keys (each installation or restore has its own series):")
	for i, file := range files {
		_, _ = fmt.Fprintf(env.Stderr, "%3d  %s\n     %s\n", i+1, terminal.Visible(file.Path), file.Summary())
	}

	hint := "repeat the command with one of these files instead of the directory"
	if newest, ok := listing.Newest(); ok {
		_, _ = fmt.Fprintf(env.Stderr, "The newest is %s. Any other lacks the keys that were created in between.\n",
			terminal.Visible(newest.Path))
		hint = "repeat the command with " + terminal.Command(newest.Path) + " instead of the directory"
	}

	operator := prompt.New(env.Stdin, env.Stderr)
	if operator == nil {
		return backup.File{}, cli.Hinted(errors.New("cannot choose a backup automatically; nothing was changed"), hint)
	}

	for {
		answer, err := operator.Line(ctx, fmt.Sprintf("Backup to use (1-%d, or Ctrl-C): ", len(files)))
		if err != nil {
			return backup.File{}, err
		}
		if n, err := strconv.Atoi(answer); err == nil && n >= 1 && n <= len(files) {
			return files[n-1], nil
		}
	}
}

// ReportLeftBehind prints a warning for each backup that may have what the chosen one lacks, and
// the advice if one of them can be read.
func ReportLeftBehind(env cli.Env, left backup.LeftBehind, advice string) {
	for _, warning := range left.Warnings() {
		_, _ = fmt.Fprintln(env.Stderr, "warning:", warning)
	}
	if len(left.Readable()) > 0 {
		_, _ = fmt.Fprintln(env.Stderr, advice)
	}
}
