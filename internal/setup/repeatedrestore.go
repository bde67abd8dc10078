package setup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"keyward/internal/backup"
	"keyward/internal/base/durable"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
)

// These files in the data directory let setup recognize a repeated restore.
const (
	originFile = "restored-from"    // the path of the backup
	choiceFile = "restored-without" // a restoreChoice in JSON
)

// restoreChoice records the backups that the operator knowingly did not restore. They do not make a
// repetition of the same command fail.
type restoreChoice struct {
	Source   string    `json:"source"` // the value of --restore
	AsOf     time.Time `json:"asOf,omitzero"`
	Declined []string  `json:"declined"` // see backup.File.Identity
}

// recordOrigin runs as the service's user before the restore, so that no interruption separates
// the installation from these files.
func (h *host) recordOrigin() error {
	p := &h.restore

	choice := restoreChoice{Source: p.place, AsOf: h.AsOf}
	for _, file := range slices.Concat(p.leftBehind.Readable(), p.leftBehind.Unexamined) {
		choice.Declined = append(choice.Declined, file.Identity())
	}
	text, err := json.Marshal(choice)
	if err != nil {
		return err
	}

	if err := durable.WriteFile(h.data.Path(choiceFile), text); err != nil {
		return err
	}
	return durable.WriteFile(h.data.Path(originFile), []byte(p.file))
}

func (h *host) readChoice() (choice restoreChoice, err error) {
	err = h.service.Account.Run(func() error {
		text, err := os.ReadFile(h.data.Path(choiceFile))
		if err != nil {
			return err
		}
		return json.Unmarshal(text, &choice)
	})
	return choice, err
}

// isAccepted returns a test for the backups that the same command has already left behind.
func (h *host) isAccepted() func(backup.File) bool {
	choice, err := h.readChoice()
	sameCommand := err != nil || choice.Source == h.restore.place // 0.8.0 did not write the file

	return func(file backup.File) bool {
		// The last backup of the replaced installation is written after the plan.
		return sameCommand && (file.IsReplaced() || slices.Contains(choice.Declined, file.Identity()))
	}
}

// restoredFrom returns the backup of an earlier restore from the same place, if its result is
// serving or has not reached its first backup yet. Repeating the command must not roll that
// installation back.
func (h *host) restoredFrom(ctx context.Context, place string) string {
	text, err := h.readSecret(h.data.Path(originFile))
	if err != nil || !h.existing || exists(h.data.Path(installation.RestoringFile)) {
		return ""
	}

	// Another time is a new restore. The earlier one may have used a forged backup.
	if choice, _ := h.readChoice(); !h.AsOf.IsZero() && !h.AsOf.Equal(choice.AsOf) {
		return ""
	}

	origin := string(text.Expose())
	if !isAt(origin, place) || !h.service.Active && !h.awaitsFirstBackup(ctx) {
		return ""
	}
	return origin
}

// isAt reports whether a value of --restore can select a file.
func isAt(file, place string) bool {
	return file == place || backup.DestinationOf(file) == place ||
		backup.Join(place, filepath.Base(file)) == file
}

// awaitsFirstBackup reports whether the backup history has nothing but the restored file.
func (h *host) awaitsFirstBackup(ctx context.Context) bool {
	var history []string
	err := h.service.Run(func() error {
		i, err := installation.Open(ctx, h.service.Installation(), installation.Options{Mode: installation.Read})
		if err != nil {
			return err
		}
		history, err = i.BackupFiles(ctx)
		return errors.Join(err, i.Close())
	})
	return err == nil && len(history) <= 1
}

// verifyRepetition fails unless the installation still has everything that a restore would bring.
func (h *host) verifyRepetition(ctx context.Context) (*backup.Report, error) {
	p := &h.restore
	from := h.source()
	from.Place = p.place

	err := h.service.Run(func() (err error) {
		p.leftBehind, err = backup.FindLacking(ctx, from, h.service.Installation())
		return err
	})
	if err != nil {
		return nil, &Error{
			fmt.Errorf("comparing this installation with the backups in %s: %w", p.place, err),
			"to replace the installation, " + h.forgetOriginHint(),
		}
	}

	for _, files := range [][]backup.File{p.leftBehind.Newer, p.leftBehind.Diverged} {
		if n := slices.IndexFunc(files, func(f backup.File) bool { return f.Path == p.shared }); n >= 0 {
			files[n].Path = p.file
		}
	}

	lacking := p.leftBehind.Without(h.isAccepted())
	if len(lacking.Readable()) > 0 {
		return nil, h.rejectRepetition(lacking, "lacks the contents of other backups there")
	}

	// A mistyped passphrase leaves all files unexamined, so it has to be ruled out first.
	report, err := h.verifyOrigin(ctx)
	if err != nil {
		return nil, err
	}
	if backup.IsDirectory(p.place) && len(lacking.Unexamined)+len(lacking.Unlisted) > 0 {
		return nil, h.rejectRepetition(lacking, "may lack the contents of other backups there")
	}
	return report, nil
}

// verifyOrigin verifies the restored backup. If that has expired, the newest one takes its place.
func (h *host) verifyOrigin(ctx context.Context) (*backup.Report, error) {
	from := h.source()
	from.Place = ""
	h.restore.verified = h.restore.file

	if backup.IsDirectory(h.restore.place) {
		err := h.service.Run(func() error {
			if found, err := from.Storage.Exists(ctx, from.File); found || err != nil {
				return err
			}
			from.File = h.restore.place
			return h.ChooseBackup(&from)
		})
		if err != nil {
			return nil, explainPassphrase(err)
		}
		h.restore.verified = from.File
	}

	return h.examineBackup(ctx, from)
}

// rejectRepetition explains how to replace the installation, which setup does not do by itself: the
// installation may have been in use since its restore.
func (h *host) rejectRepetition(lacking backup.LeftBehind, problem string) error {
	p := &h.restore

	err := fmt.Errorf("this host's installation was restored from %s, and %s:%s",
		p.file, problem, list(lacking.Warnings()))
	hint := "to keep the installation, omit --restore; to replace it, "

	// Another file is a new restore, which is safe to repeat too.
	if files := lacking.Readable(); len(files) == 1 && files[0].Path != p.file {
		hint += "run:\n  " + h.restoreCommand(files[0].Path)
	} else {
		hint += h.forgetOriginHint()
	}

	if h.destination.unusable == nil && h.BackupTo == "" {
		hint += "\nThis host backs up to " + h.backupDirectory() + ". To change that, add --backup-to."
	}
	return &Error{err, terminal.VisibleLines(hint)}
}

func (h *host) forgetOriginHint() string {
	forget := terminal.Command("rm", h.data.Path(originFile))
	return "run:\n  " + forget + " && " + h.restoreCommand(h.restore.place)
}

// restoreCommand has the flags of this run that concern the backups. The host has the settings.
func (h *host) restoreCommand(source string) string {
	words := append([]string{"keyward", "setup", "--restore", source}, backup.AsOfArgs(h.AsOf)...)
	for _, flag := range [][]string{
		{"--s3-config", h.S3Config}, {"--backup-to", h.BackupTo}, {"--passphrase-file", h.PassphraseFile},
	} {
		if flag[1] != "" && !strings.HasPrefix(flag[1], "/dev/") { // a pipe cannot be read again
			words = append(words, flag...)
		}
	}

	if h.LocalBackups {
		words = append(words, "--local-backups")
	}
	if h.WithoutEvents {
		words = append(words, "--without-events")
	}
	return terminal.Command(words...)
}
