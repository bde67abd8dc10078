package setup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"keyward/internal/backup"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
)

// backupOptions returns the planned flags of the nightly backup.
func (h *host) backupOptions() []string {
	flags := options(h.service.Backup)
	if h.passphrase.file == "" {
		flags = withoutFlag(flags, "passphrase-file")
	}
	return flags
}

func (h *host) listBackups(ctx context.Context, dir string) (paths []string, err error) {
	err = h.service.Account.Run(func() (err error) {
		paths, err = h.storage().List(ctx, dir)
		return err
	})
	return slices.DeleteFunc(paths, func(path string) bool { return !backup.IsFileName(path) }), err
}

func (h *host) lastBackup(ctx context.Context) (last *diagnosis.LastFile, err error) {
	err = h.service.Run(func() error {
		last, err = installation.ReadLastFile(ctx, h.service.Installation())
		return err
	})
	return last, err
}

// backUp runs the nightly job itself, which proves that its sandbox and its flags work.
func (h *host) backUp(ctx context.Context) (string, error) {
	h.Progress("backing up", 0)
	if h.service.Backup.Running { // wait for a job that began before this run's changes
		_ = control(ctx, h.service.Backup, "start") // the next job reports a lasting failure
	}

	before, err := h.listBackups(ctx, h.backupDirectory())
	if err != nil {
		return "", err
	}

	if len(before) > 0 && !h.requiresNewBackup() {
		if current, err := h.hasCurrentBackup(ctx, before); current || err != nil {
			return "", err
		}
	}

	failed := control(ctx, h.service.Backup, "start")
	after, err := h.listBackups(ctx, h.backupDirectory())
	if err != nil {
		return "", err
	}
	written := slices.DeleteFunc(after, func(path string) bool { return slices.Contains(before, path) })
	if len(written) == 0 {
		return "", cmp.Or(failed, fmt.Errorf("%s wrote no file to %s", h.service.Backup.Name, h.backupDirectory()))
	}

	from, opener := h.withRecoverySecret(written[0])
	report, err := h.verifyBackup(ctx, from)
	if err != nil {
		return "", err
	}
	for _, note := range report.Inherited.Notes() {
		h.printf("%s\n", note)
	}
	return h.judgeBackup(from.File, opener, report.Findings(), failed)
}

// requiresNewBackup reports whether even a current backup is insufficient. A seal is only removed
// on the strength of a backup that this very run has verified.
func (h *host) requiresNewBackup() bool {
	return h.seal.exposed != "" || !h.repeated || h.service.Backup.Running
}

// judgeBackup returns the result of the backup step for an intact file. found lists the problems
// of the installation, and failed is the error of the job that wrote the file.
func (h *host) judgeBackup(file, opener string, found []string, failed error) (string, error) {
	// A restored installation has its original's problems, and needs nightly backups all the more.
	// Such problems do not concern a passphrase change either.
	switch {
	case len(found) == 0:
		return fmt.Sprintf("wrote %s, and verified it with %s", file, opener), failed
	case h.Restore != "" && h.seal.exposed == "", h.ChangePassphrase:
		return fmt.Sprintf("wrote %s, which opens with %s but has problems:%s", file, opener, list(found)), nil
	default:
		return "", fmt.Errorf("the backup %s found problems in the installation:%s", file, list(found))
	}
}

// hasCurrentBackup reports whether a recent backup has the current settings, credentials and seals.
func (h *host) hasCurrentBackup(ctx context.Context, files []string) (bool, error) {
	last, err := h.lastBackup(ctx)
	if err != nil || last == nil {
		return false, err
	}

	changed := lastModified(slices.Concat(h.service.Files, h.service.Backup.Files,
		[]string{h.passphrase.file, h.credentialsFile(), h.data.Path(installation.EnvFile)})...)
	unchecked := !last.Checked && h.service.Backup.Flag("check") != "false"
	if unchecked || last.Time.Before(changed) || time.Since(last.Time) > diagnosis.MaxBackupAge {
		return false, nil
	}

	seals, err := h.readSeals(ctx, h.seal.target)
	if err != nil {
		return false, err
	}
	for _, seal := range seals.List() {
		if !slices.Contains(last.Seals, seals.Fingerprint(seal.ID)) {
			return false, nil
		}
	}

	// The recorded backup may have been deleted or corrupted since, or written elsewhere.
	from, _ := h.withRecoverySecret(backup.Latest(files))
	report, invalid := h.verifyBackup(ctx, from)
	if invalid != nil {
		return false, nil
	}
	recent := time.Since(report.Made) <= diagnosis.MaxBackupAge
	return recent && !report.Made.Before(changed.Truncate(time.Second)), nil
}

// withRecoverySecret opens a backup with the recovery passphrase if setup knows it.
func (h *host) withRecoverySecret(path string) (from backup.Restoration, opener string) {
	from = h.restoration(path)
	if !from.Passphrase.Empty() {
		return from, "the recovery passphrase"
	}

	from.SealConfig = h.seal.target
	return from, "the seal"
}

// restoration opens a backup with the recovery passphrase alone.
func (h *host) restoration(path string) backup.Restoration {
	return backup.Restoration{
		File:       path,
		Storage:    h.storage(),
		Data:       string(h.data),
		Passphrase: h.passphrase.text,
		Progress:   h.Progress,
	}
}

// verifyBackup restores a backup to a temporary directory and opens every key. It fails only for
// a bad file. Problems of the installation are findings.
func (h *host) verifyBackup(ctx context.Context, from backup.Restoration) (report *backup.Report, err error) {
	err = h.service.Run(func() error {
		report, err = backup.Check(ctx, from)
		return err
	})

	if err == nil {
		err = report.Damaged
	}
	if err != nil {
		return nil, fmt.Errorf("verifying the backup %s: %w", from.File, err)
	}
	return report, nil
}
