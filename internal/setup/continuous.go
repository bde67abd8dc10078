package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"time"

	"keyward/internal/api/operatorclient"
	"keyward/internal/backup"
	"keyward/internal/base/delay"
	"keyward/internal/operator"
	"keyward/internal/systemd"
)

const firstBackupTimeout = 2 * time.Minute

// startContinuous runs the continuous backup job with the current settings, unless it is masked.
func (h *host) startContinuous(ctx context.Context) (string, error) {
	unit := h.service.Continuous
	if unit.Masked {
		return "", skipped(unit.Name + " is masked")
	}

	linked, err := h.shareDropIns(ctx)
	if err != nil {
		return "", err
	}
	if err := h.reload(ctx); err != nil {
		return "", err
	}
	if to := h.service.Continuous.Flag("to"); to != h.service.Backup.Flag("to") && !unit.Enabled {
		h.printf("warning: continuous backups stay off, because they would go to %s, unlike the nightly ones; "+
			"give both units the same --to with systemctl edit %s, and repeat setup\n", to, unit.ShortName())
		return "", skipped("the destinations differ")
	}

	dir := backup.Join(h.backupDirectory(), backup.ContinuousDir)
	files, _ := h.listBackups(ctx, dir) // the job creates the directory
	works := unit.Enabled && unit.Active && len(files) > 0
	if works && !linked && !lastModified(unit.Files...).After(unit.Started) {
		return "", nil
	}

	h.Progress("starting continuous backups", 0)
	if _, err := systemd.Systemctl(ctx, "stop", unit.Name); err != nil {
		return "", err
	}
	unit.Active = false

	before, _ := h.listBackups(ctx, dir)
	change, err := enable(ctx, unit)
	if err != nil {
		return "", err
	}

	// The job retries by itself, so a failure does not stop setup.
	if !h.awaitNewBackup(ctx, dir, before) {
		h.Progress("", 0)
		h.printf("warning: no continuous backup was written yet; check journalctl --unit %s\n", unit.ShortName())
		return change, h.expectContinuous(ctx)
	}
	return change + ", which wrote its first backup", nil
}

// expectContinuous arms the doctor and the alert for a job that may be unable to report to them.
func (h *host) expectContinuous(ctx context.Context) error {
	owner, _, err := h.connect(ctx)
	if err != nil {
		return err
	}

	in := operator.ReportContinuousBackupsInput{Expected: new(true)}
	return operatorclient.New(owner).Call(ctx, "ReportContinuousBackups", &in, nil)
}

func (h *host) awaitNewBackup(ctx context.Context, dir string, before []string) bool {
	ctx, cancel := context.WithTimeout(ctx, firstBackupTimeout)
	defer cancel()

	for delay.Sleep(ctx, time.Second/2) {
		files, _ := h.listBackups(ctx, dir)
		if slices.ContainsFunc(files, func(path string) bool { return !slices.Contains(before, path) }) {
			return true
		}
	}
	return false
}

var runsCommand = regexp.MustCompile(`(?m)^\s*Exec\w+\s*=`)

// shareDropIns gives the continuous job the drop-ins of the nightly job, such as access to a TPM or
// a required mount. Those that run commands expect a job that finishes, and are left out.
func (h *host) shareDropIns(ctx context.Context) (linked bool, err error) {
	unit := h.service.Continuous
	dir := dropInDir(unit)

	for _, path := range h.service.Backup.DropIns {
		link := filepath.Join(dir, filepath.Base(path))
		if hasDropIn(unit, path) || exists(link) {
			continue
		}

		text, err := os.ReadFile(path)
		if err != nil {
			return false, err
		}
		if runsCommand.Match(text) {
			h.printf("note: %s runs commands, and does not apply to continuous backups\n", path)
			continue
		}

		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Symlink(path, link)); err != nil {
			return false, fmt.Errorf("applying %s to %s: %w", path, unit.Name, err)
		}
		linked = true
	}

	if linked {
		_, err = systemd.Systemctl(ctx, "daemon-reload")
	}
	return linked, err
}

// hasDropIn reports whether a unit has a drop-in with the same file name as path.
func hasDropIn(unit *systemd.Unit, path string) bool {
	return slices.ContainsFunc(unit.DropIns, func(own string) bool { return filepath.Base(own) == filepath.Base(path) })
}
