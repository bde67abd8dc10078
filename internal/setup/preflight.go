package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"keyward/internal/base/filelock"
	"keyward/internal/base/runas"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
	"keyward/internal/systemd"
)

const manualHint = "follow the manual steps in docs/operations/production.md instead"

// lockHost excludes other runs of setup until the file is closed.
func lockHost() (*os.File, error) {
	if !systemd.Installed() {
		return nil, &Error{errors.New("setup requires systemd and keyward's Debian package"), manualHint}
	}
	if os.Geteuid() != 0 {
		return nil, &Error{errors.New("setup requires root"), "repeat the command with sudo"}
	}

	lock, err := os.OpenFile("/run/keyward-setup.lock", os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := filelock.TryLock(lock); err != nil {
		return nil, errors.Join(fmt.Errorf("another keyward setup is running: %w", err), lock.Close())
	}
	return lock, nil
}

func (h *host) checkHost(ctx context.Context) error {
	if h.Terminal == nil && !h.Yes {
		return &Error{errors.New("setup has no terminal for its questions"), "add --yes --passphrase-file FILE"}
	}

	node, err := systemd.LoadUnit(ctx, h.Schema, systemd.Node)
	if err != nil {
		return err
	}
	if node.Enabled || node.Active {
		return &Error{
			errors.New("this host runs " + systemd.Node + ", so it is not a single host"),
			"keyward setup --node; to go back to a single host, see " + nodeGuide,
		}
	}

	err = h.reload(ctx)
	if err == nil {
		err = h.service.Backup.Err
	}
	if err != nil {
		return &Error{err, "correct the service's configuration, or " + manualHint}
	}

	data := filepath.Clean(h.service.Data())
	if other := h.service.Backup.Flag("data"); filepath.Clean(other) != data {
		return &Error{
			fmt.Errorf("the service uses %s, but its backups use %s", data, other),
			"mount the data at " + other + ", and remove --data from " + optionsFile,
		}
	}
	h.data = installation.Dir(data)
	h.existing = hasInstallation(data)
	h.repeated = isMarked(data)
	h.brief = h.repeated && h.Restore == "" && reachedLastStep(h.service)

	if err := RequireData(data); err != nil && h.Restore == "" {
		return &Error{err, DataLostHint}
	}
	return nil
}

func (h *host) checkBackupDirectory(ctx context.Context) error {
	dir := h.backupDirectory()
	check := h.checkMount
	if bucket.IsURL(dir) {
		check = h.checkBucket
	}
	if err := check(ctx); err != nil {
		return err
	}

	files, err := h.listBackups(ctx, dir)
	if len(files) > 0 && !h.existing && h.Restore == "" && !h.Node {
		h.warn("%s contains backups, but this creates a NEW installation. To recover their keys, use --restore.", dir)
	}
	return err
}

func (h *host) checkMount(context.Context) error {
	dir := h.backupDirectory()
	if info, err := os.Stat(dir); errors.Is(err, os.ErrNotExist) || err == nil && !info.IsDir() {
		return &Error{
			fmt.Errorf("the backup directory %q does not exist", dir),
			"create and mount it, or choose another destination with --backup-to",
		}
	}

	// Only a real write reveals read-only mounts and a file server's mapping of users.
	var backups os.FileInfo
	err := h.service.Account.Run(func() error {
		probe, err := os.CreateTemp(dir, ".keyward-setup-")
		if err != nil {
			return err
		}
		backups, err = os.Stat(dir)
		return errors.Join(err, probe.Close(), os.Remove(probe.Name()))
	})
	if err != nil {
		return h.explainAccess(dir, fmt.Errorf("writing to the backup directory: %w", err))
	}

	if !h.LocalBackups && h.onDataFileSystem(backups) {
		return &Error{
			fmt.Errorf("%s is on the same file system as the data, so one disk failure would destroy both", dir),
			terminal.Command("mount", dir) + ", or use --backup-to s3://BUCKET/PREFIX; " +
				"if you copy backups to another host yourself, add --local-backups",
		}
	}
	return nil
}

func (h *host) onDataFileSystem(file os.FileInfo) bool {
	data, err := os.Stat(string(h.data))
	if err != nil {
		data, err = os.Stat(filepath.Dir(string(h.data)))
	}
	return err == nil && data.Sys().(*syscall.Stat_t).Dev == file.Sys().(*syscall.Stat_t).Dev
}

// explainAccess names both UIDs, which often differ on a replacement host. Setup changes no owner
// itself: NFS does not let root do so, and the original host may still need the files.
func (h *host) explainAccess(path string, cause error) error {
	account := h.service.Account
	info, err := os.Stat(path)
	if err != nil {
		err = account.Run(func() (err error) {
			info, err = os.Stat(path)
			return err
		})
	}
	if err != nil || !errors.Is(cause, os.ErrPermission) {
		return cause
	}

	return &Error{
		fmt.Errorf("%w: %s belongs to UID %d, and user %s has UID %d on this host",
			cause, path, runas.Owner(info).UID, account.Name, account.UID),
		fmt.Sprintf("run chown -R %d on the backup directory, on its file server if it has one; "+
			"its parent directories must be accessible too", account.UID),
	}
}

func (h *host) checkPort(ctx context.Context) error { return h.checkPortOf(ctx, h.service) }

// checkPortOf accepts a port that is free, or that the service will release.
func (h *host) checkPortOf(ctx context.Context, service *systemd.Service) error {
	address := cmp.Or(h.setting("listen"), installation.DefaultListen)
	_, port, _ := net.SplitHostPort(address)
	_, current, _ := net.SplitHostPort(cmp.Or(service.Flag("listen"), installation.DefaultListen))
	if service.Running && port == current {
		return nil
	}

	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		// systemd may have restarted a failing service in the meantime.
		if unit, err := service.Reload(ctx); err == nil && unit.Running && port == current {
			return nil
		}
		return &Error{settingsError{err}, "stop the program that uses the port, or set listen in a file for --config"}
	}
	return listener.Close()
}
