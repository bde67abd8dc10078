package setup

import (
	"context"
	"errors"
	"slices"
	"time"

	"keyward/internal/api/operatorclient"
	"keyward/internal/backup"
	"keyward/internal/base/arn"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/systemd"
)

const (
	// An installation that hangs may be the very reason for the restore.
	lastBackupTimeout = 15 * time.Minute

	maxListed = 50 // lines of a list in the plan
)

// announceReplacement comes before all questions, in case this is the wrong terminal.
func (h *host) announceReplacement() {
	state := "has a stopped"
	if h.service.Running {
		state = "is RUNNING an"
	}
	h.printf("This host %s installation in %s. The restore REPLACES it.\n\n", state, h.data)
}

// warnOfLostKeys adds the key material that only the replaced installation has to the plan.
func (h *host) warnOfLostKeys(undone backup.Undone) {
	if !undone.Compared {
		h.warn("The existing installation cannot be read, so it may have keys that the backup lacks.")
		return
	}

	var lost []string
	for _, d := range undone.LostKeys() {
		name := arn.KeyWithAlias(d.Original.Name, d.Original.Note)
		if d.Restored != nil {
			name += ": its current key material"
		}
		lost = append(lost, name)
	}

	if len(lost) > 0 {
		h.warn("The backup lacks %d of this host's KMS keys. They stop working:%s", len(lost), list(lost))
	}
	if len(lost) > maxListed {
		check := []string{"keyward", "admin", "restore", "--check", h.restore.file, "--original", string(h.data)}
		h.warn("To list all of them: %s", terminal.Command(append(check, backup.AsOfArgs(h.AsOf)...)...))
	}
	if len(h.restore.report.Clusters) > 0 {
		h.warn("Keys that applications created directly in HSMs were not compared with the backup.")
	}
}

// approveRevocations is a decision of its own, and precedes the confirmation of the whole plan.
func (h *host) approveRevocations() error {
	if h.Restore == "" || h.restore.done || len(h.restore.undone.Revocations) == 0 {
		return nil
	}
	return h.ApproveRevocations(h.restore.undone)
}

// list formats the first items as indented lines.
func list(items []string) (text string) {
	for _, item := range items[:min(len(items), maxListed)] {
		text += "\n  " + terminal.Visible(item)
	}
	if len(items) > maxListed {
		text += "\n  …"
	}
	return text
}

// backUpReplaced saves the running installation, so that the restore can be undone. A failure is
// only a warning, because the data directory is kept too.
func (h *host) backUpReplaced(ctx context.Context) error {
	if !h.restore.replaces || !h.service.Active {
		return nil
	}
	if h.destination.unusable != nil {
		h.printf("warning: the existing installation is not backed up first, so keep its old data\n")
		return nil
	}

	file, err := h.writeLastBackup(ctx)
	h.Progress("", 0)
	if err != nil {
		h.printf("warning: backing up the existing installation: %v\n", err)
	}
	if file != "" {
		h.printf("Saved the existing installation. To undo this restore:\n  %s\n",
			terminal.Command("keyward", "setup", "--restore", file))
		h.printf("To add only its newer keys to the restored installation:\n  %s\n",
			terminal.Command(backup.ReturnKeysCommand(file)...))
	}
	return ctx.Err()
}

// writeLastBackup returns the file if it can be restored, even with an error. It does not run the
// nightly job, whose retention could delete the file that is about to be restored.
func (h *host) writeLastBackup(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, lastBackupTimeout)
	defer cancel()

	if _, err := systemd.Systemctl(ctx, "stop", h.service.Backup.Name); err != nil {
		return "", err
	}
	seals, err := h.readSeals(ctx, h.service.Seal())
	if err != nil {
		return "", err
	}

	// The restored backup's passphrase is the last choice: it may belong to another installation.
	passphrase := h.passphrase.stored
	if passphrase.Empty() && !slices.ContainsFunc(seals.List(), rootkey.Seal.IsPassphrase) {
		passphrase = h.passphrase.text
	}

	written, err := h.backUpService(ctx, h.service, backup.Request{
		To:         backup.Join(h.backupDirectory(), backup.ReplacedName(time.Now())),
		Passphrase: passphrase,
	})
	if failed, ok := errors.AsType[*backup.FailedCheck](err); ok && failed.Cause == nil {
		return failed.Path, err
	}
	if err == nil && !written.Complete() {
		err = errors.New("the backup is incomplete, so keep the old data too")
	}
	return written.Path, err
}

// backUpService backs up a running single host with its configured seal.
func (h *host) backUpService(
	ctx context.Context, service *systemd.Service, request backup.Request,
) (written backup.Written, err error) {
	source := host{service: service, seal: sealPlan{target: service.Seal()}}
	owner, _, err := source.connect(ctx)
	if err != nil {
		return written, err
	}

	request.Config = source.withSeal(source.seal.target)
	request.Storage = h.storage()
	request.Progress = h.Progress
	request.Release = h.Release
	request.Call = operatorclient.New(owner).Call

	err = service.Run(func() (err error) {
		written, err = backup.Write(ctx, request)
		return err
	})
	return written, err
}
