package setup

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/servicedir"
	"keyward/internal/installation"
	"keyward/internal/systemd"
)

// setDataAside stops the service and leaves its data directory ready for a restore. It deletes
// nothing, because the old data may contain keys that are newer than the backup.
func (h *host) setDataAside(ctx context.Context) (string, error) {
	if h.restore.done {
		return "", nil
	}

	if err := h.secureBackups(ctx); err != nil {
		return "", err
	}

	// From here on, a reboot must not create an empty installation.
	if err := h.mark(); err != nil {
		return "", err
	}
	s := h.service
	if s.Continuous.Enabled { // it must not start with the service, before the passphrase is in place
		if _, err := systemd.Systemctl(ctx, "disable", s.Continuous.Name); err != nil {
			return "", err
		}
	}
	if _, err := systemd.Systemctl(ctx, "stop", s.Timer.Name, s.Backup.Name, s.Events.Name, s.Name); err != nil {
		return "", err
	}
	if err := h.makeDataDirectory(string(h.data)); err != nil {
		return "", err
	}

	names, err := h.oldEntries()
	if err != nil {
		return "", err
	}
	if len(names) == 0 || slices.Contains(names, installation.RestoringFile) { // a restore cleans up after itself
		return "", nil
	}

	kept, err := h.moveData(names)
	return "stopped keyward, and moved its data to " + kept, err
}

// secureBackups saves the existing installation, while no retention can remove the file to restore.
func (h *host) secureBackups(ctx context.Context) error {
	job := h.service.Continuous
	if _, err := systemd.Systemctl(ctx, "stop", job.Name); err != nil {
		return err
	}

	err := h.backUpReplaced(ctx)
	if err == nil {
		err = h.requireSource(ctx)
	}
	if err != nil && job.Running { // the installation stays
		err = errors.Join(err, control(context.WithoutCancel(ctx), job, "start"))
	}
	return err
}

// makeDataDirectory also takes over the root of a newly formatted disk, as systemd would.
func (h *host) makeDataDirectory(path string) error {
	if err := durable.Mkdir(path); err != nil {
		return err
	}
	return errors.Join(os.Chown(path, h.service.Account.UID, h.service.Account.GID), os.Chmod(path, 0o700))
}

func (h *host) oldEntries() (names []string, err error) {
	entries, err := os.ReadDir(string(h.data))
	for _, entry := range entries {
		name := entry.Name()
		stays := slices.Contains([]string{"lost+found", installation.LockFile, gitignore.Name}, name)
		if !stays && !strings.HasPrefix(name, replacedPrefix) {
			names = append(names, name)
		}
	}
	return names, err
}

func (h *host) moveData(names []string) (string, error) {
	// A server that somebody started by hand has survived the service's stop.
	err := h.service.Account.Run(func() error {
		lock, err := h.data.Lock()
		if err != nil {
			return err
		}
		return lock.Close()
	})
	if errors.Is(err, installation.ErrInUse) {
		return "", err
	}

	dir, err := filepath.EvalSymlinks(string(h.data))
	if err != nil {
		return "", err
	}
	kept := dir + "." + replacedName()

	err = os.Rename(dir, kept)
	if errors.Is(err, syscall.EBUSY) || errors.Is(err, syscall.EXDEV) {
		return moveInside(dir, names)
	}
	if err != nil {
		return "", err
	}
	return kept, h.makeDataDirectory(dir)
}

const partialDir = replacedPrefix + "partial"

// moveInside moves the content of a mount point to a subdirectory. That gets its dated name last, so
// an interrupted move continues in the same place.
func moveInside(dir string, names []string) (_ string, err error) {
	root, err := os.OpenRoot(dir) // the service's symbolic links must not lead root elsewhere
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, root.Close()) }()

	err = servicedir.Change(filepath.Join(dir, partialDir), func() error { return root.MkdirAll(partialDir, 0o700) })
	if err != nil {
		return "", err
	}
	for _, name := range names {
		target := filepath.Join(partialDir, name)
		if _, err := root.Lstat(target); err == nil {
			target += "." + replacedName()
		}
		if err := root.Rename(name, target); err != nil {
			return "", err
		}
	}

	kept := filepath.Join(dir, replacedName())
	if err := root.Rename(partialDir, filepath.Base(kept)); err != nil {
		return "", err
	}
	return kept, errors.Join(durable.SyncDir(kept), durable.SyncDir(dir))
}
