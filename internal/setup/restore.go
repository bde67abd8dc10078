package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"keyward/internal/backup"
	"keyward/internal/base/durable"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
	"keyward/internal/storage/postgres"
)

type restorePlan struct {
	place    string          // Options.Restore as an absolute path
	file     string          // the backup that is or was restored; at first, it may be a directory
	verified string          // the file of the report
	storage  *backup.Storage // for reading the backup
	report   *backup.Report
	settings *backup.Settings
	done     bool // an earlier run has restored this file
	replaces bool // the data directory has another installation

	leftBehind backup.LeftBehind
	undone     backup.Undone
	notes      []backup.Note // of the restore, if this run has made it

	shared       string // a temporary copy of a file that only root can read, or ""
	removeShared func() error
}

// source returns the backup to restore, as the service's user reads it.
func (h *host) source() backup.Restoration {
	from := h.restoration(cmp.Or(h.restore.shared, h.restore.file))
	from.Storage = h.restore.storage
	from.Place = h.restore.file
	return from
}

func (p *restorePlan) close() error {
	if p.removeShared == nil {
		return nil
	}
	return p.removeShared()
}

func (p *restorePlan) hadExternalSeal() bool {
	return p.report != nil && p.report.Settings != nil && len(p.report.Settings.Flags["seal"]) > 0
}

// planRestore chooses and verifies the backup while the service is still running.
func (h *host) planRestore(ctx context.Context) (err error) {
	if h.Restore == "" {
		return nil
	}
	if h.restore.place, err = backup.Abs(h.Restore); err != nil {
		return err
	}

	// Only this process reads the backup, so the shell's proxy applies.
	storage := &backup.Storage{S3Config: cmp.Or(h.destination.sharedConfig, h.service.Backup.Flag("s3-config"))}
	h.restore.storage = storage.AsOf(h.AsOf)

	origin := h.restoredFrom(ctx, h.restore.place)
	h.restore.file = cmp.Or(origin, h.restore.place)
	h.restore.done = origin != ""
	h.restore.replaces = h.existing && !h.restore.done && !exists(h.data.Path(installation.RestoringFile))
	h.existing = h.restore.done
	if h.restore.replaces {
		h.announceReplacement()
	}

	if err := h.requireReadable(ctx); err != nil {
		return err
	}
	report, err := h.openBackup(ctx)
	if err != nil {
		return h.withGivenConfig(err)
	}
	h.restore.report = report
	h.restore.settings = report.Settings.Portable(h.Schema)

	h.warnOfBackup(report)
	return nil
}

// requireReadable accepts a directory in which the backup of an earlier restore has expired.
func (h *host) requireReadable(ctx context.Context) error {
	err := h.makeReadable(ctx)
	if !h.restore.done || !errors.Is(err, os.ErrNotExist) {
		return err
	}
	if backup.IsDirectory(h.restore.place) {
		return nil
	}

	return &Error{
		fmt.Errorf("this installation was already restored from %s, which no longer exists", h.restore.file),
		"to replace the installation with another backup, specify that file; otherwise omit --restore",
	}
}

// openBackup verifies the backup with the recovery passphrase, and asks again for a mistyped one.
func (h *host) openBackup(ctx context.Context) (*backup.Report, error) {
	verify := h.verifyChoice
	if h.restore.done {
		verify = h.verifyRepetition
	}

	for attempt := 1; ; attempt++ {
		if err := h.askRecoveryPassphrase(ctx); err != nil {
			return nil, err
		}

		report, err := verify(ctx)
		if h.PassphraseFile != "" || attempt == maxAttempts || !backup.IsMistyped(h.passphrase.text, err) {
			return report, err
		}

		h.passphrase.text.Wipe()
		h.printf("That passphrase does not decrypt the backup. " +
			"Check your paper, including hyphens and spaces.\n")
	}
}

// verifyChoice chooses the backup of a new restore, and verifies it.
func (h *host) verifyChoice(ctx context.Context) (*backup.Report, error) {
	p := &h.restore

	from := h.source()
	if err := h.service.Run(func() error { return h.ChooseBackup(&from) }); err != nil {
		return nil, explainPassphrase(err)
	}
	if p.shared == "" {
		from.Place = from.File
	}

	from.WithoutEvents = h.WithoutEvents
	if err := h.service.Run(func() error { return h.OfferWithoutEvents(&from) }); err != nil {
		return nil, err
	}
	h.WithoutEvents = from.WithoutEvents

	report, err := h.examineBackup(ctx, from)
	if err != nil {
		return nil, err
	}

	p.file = from.Place
	p.verified = from.Place
	p.leftBehind = report.LeftBehind
	p.undone = report.Undone
	return report, nil
}

// warnOfBackup adds what the installation is going to lack to the plan.
func (h *host) warnOfBackup(report *backup.Report) {
	if h.restore.done {
		h.warn("This installation was already restored from %s, and is NOT restored again. "+
			"To roll it back, %s", h.restore.file, h.forgetOriginHint())
		h.warnings = append(h.warnings, h.describeLeftBehind()...)
		return
	}

	if report.Settings == nil {
		h.warn("The backup contains no settings. Supply the original's with --name and --config.")
	}
	if found := report.Findings(); len(found) > 0 {
		h.warn("The file is intact, but the installation had problems when it was backed up:%s\n"+
			"Restore it anyway to get the newest keys. Keep the older backups and disks for the repair.", list(found))
	}

	for _, note := range h.withoutCopies(report.Notes(), report.History) {
		h.warn("%s", note.Text)
	}
	h.warnings = append(h.warnings, h.describeLeftBehind()...)
	for _, warning := range report.Undone.Warnings {
		h.warn("%s", terminal.Visible(warning.Error()))
	}
	if warning := report.Undone.DescribeUncompared(); warning != "" {
		h.warn("%s", warning)
	}
	if h.restore.replaces {
		h.warnOfLostKeys(report.Undone)
	}
	if !h.AsOf.IsZero() && h.destination.unusable == nil && h.backupDirectory() == backup.DestinationOf(h.restore.file) {
		h.warn("New backups go beside the later files, which may be forged. " +
			"After an attack, choose another prefix with --backup-to.")
	}
	if h.restore.replaces && !h.AsOf.IsZero() {
		h.warn("This host keeps its seal and settings. If it was attacked, or restored from a backup " +
			"that may be forged, use a new host instead.")
	}
}

// examineBackup verifies the backup, and compares it with the installation that it replaces.
func (h *host) examineBackup(ctx context.Context, from backup.Restoration) (*backup.Report, error) {
	from.WithoutEvents = h.WithoutEvents
	if h.restore.replaces && exists(string(h.data)) {
		from.Original = string(h.data)
	}

	report, err := h.verifyBackup(ctx, from)
	if hint := backup.RestoreHint(from.File, err); hint != "" {
		return nil, &Error{err, hint}
	}
	return report, explainPassphrase(err)
}

func explainPassphrase(err error) error {
	if !errors.Is(err, rootkey.ErrWrongSeal) {
		return err
	}
	return &Error{
		fmt.Errorf("wrong recovery passphrase: %w", err),
		"type it exactly as it was shown, including hyphens and spaces; " +
			"if it was changed, use the one from the time of this backup",
	}
}

// makeReadable copies a backup file that the service's user cannot read, such as one in /root.
func (h *host) makeReadable(ctx context.Context) error {
	p := &h.restore
	account := h.service.Account

	if bucket.IsURL(p.file) {
		return nil
	}

	denied := h.checkReadable(ctx, p.file)
	if !errors.Is(denied, os.ErrPermission) || p.file == filepath.Clean(h.backupDirectory()) {
		return denied
	}
	info, err := os.Stat(p.file)
	if errors.Is(err, os.ErrNotExist) { // the service's user could not tell
		return fmt.Errorf("reading the backup: %w", err)
	}
	if err != nil || account.Controls(p.file) { // root must not follow the service's links
		return denied
	}
	if info.IsDir() {
		return &Error{denied, h.readableHint() + ", or specify one of its files; to find the newest: " +
			terminal.Command("keyward", "admin", "restore", "--check", p.file)}
	}

	p.shared, p.removeShared, err = account.Share(p.file)
	if errors.Is(err, os.ErrPermission) { // NFS squashes root
		return denied
	}
	return err
}

func (h *host) readableHint() string {
	return "restore from a copy of the whole backup directory that user " + h.service.Account.Name + " can read"
}

// checkReadable covers all files of a directory, because an unreadable one may be the newest.
func (h *host) checkReadable(ctx context.Context, source string) error {
	path := source
	err := h.service.Account.Run(func() error {
		files, _ := h.listBackups(ctx, source) // opening source reports any error
		for _, path = range append([]string{source}, files...) {
			file, err := os.Open(path)
			if err != nil {
				return err
			}
			if err := file.Close(); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return h.explainAccess(path, fmt.Errorf("reading the backup: %w", err))
	}
	return nil
}

// requireSource notices if retention has removed the backup while setup waited for confirmation.
func (h *host) requireSource(ctx context.Context) error {
	return h.service.Account.Run(func() error {
		from := h.source()
		found, err := from.Storage.Exists(ctx, from.File)
		if err == nil && !found {
			err = fmt.Errorf("%s was removed after setup verified it", h.restore.file)
		}
		return err
	})
}

func (h *host) askRecoveryPassphrase(ctx context.Context) (err error) {
	if h.PassphraseFile != "" {
		return h.readPassphraseFile()
	}

	if h.Terminal != nil {
		h.passphrase.text, err = h.Terminal.Passphrase(ctx, "Recovery passphrase: ")
	}
	if err == nil && h.passphrase.text.Empty() {
		return &Error{errors.New("a restore requires the recovery passphrase"), "type it, or add --passphrase-file FILE"}
	}
	return err
}

// checkDatabase keeps a restore away from the original's PostgreSQL database.
func (h *host) checkDatabase(ctx context.Context) error {
	if h.Restore == "" || h.restore.done || h.database() == "" {
		return nil
	}

	err := h.service.Run(func() error {
		mark, _ := os.ReadFile(h.data.Path(installation.RestoringFile)) // only an interrupted restore has one
		return postgres.Target{URL: h.database(), Mark: installation.RestoreSetting}.RequireEmpty(ctx, mark)
	})
	if err != nil {
		return &Error{
			fmt.Errorf("checking the configured database: %w", err),
			"configure a new, empty database in " + optionsFile + " or with --config FILE",
		}
	}
	return nil
}

func (h *host) restoreData(ctx context.Context) (string, error) {
	if h.restore.done {
		return "", nil
	}

	from := h.source()
	from.SealConfig = h.seal.target
	from.Database = h.database()
	from.WithoutEvents = h.WithoutEvents
	from.Verified = true
	// The service has already stopped, so revocations since the plan are only added to the result.
	from.Approve = func(backup.Undone) error { return nil }

	var restored backup.Restored
	err := h.service.Run(func() (err error) {
		// With this file, the restore tolerates those of recordOrigin, and the old data in a mount point.
		if restoring := h.data.Path(installation.RestoringFile); !exists(restoring) {
			if err := durable.WriteFile(restoring, nil); err != nil {
				return err
			}
		}
		if err := h.recordOrigin(); err != nil {
			return err
		}

		restored, err = backup.Restore(ctx, from)
		return err
	})
	if err != nil {
		return "", err
	}

	for _, warning := range restored.Warnings { // also in the notes, which a killed process never prints
		h.printf("warning: %v\n", warning)
	}
	h.restore.leftBehind = restored.LeftBehind // the destination may have changed since the plan
	h.restore.addRevocations(restored.Undone)
	h.restore.notes = h.withoutCopies(restored.Notes(string(h.data)), restored.History)

	for _, seal := range restored.DroppedSeals {
		if !seal.Opener {
			h.printf("note: this host has its own seals, so the original's seal %v is not used\n", seal)
		}
	}
	return "restored " + h.restore.file, nil
}
