package servers

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"keyward/internal/base/runas"
	"keyward/internal/base/settings"
	"keyward/internal/command/cli"
	"keyward/internal/command/daemon"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/setup"
)

// guardData runs before "keyward up" opens a data directory. It rejects one that has lost its
// installation, and makes root the directory's owner, who could not open root's files.
func (c *UpCommand) guardData(env cli.Env, log *slog.Logger, data string) error {
	if target.IsPackagedData(data) && setup.HasMoved(data) && setup.RequireData(data) != nil {
		return cli.Hinted(
			errors.New("this host's installation has moved to PostgreSQL"),
			"systemctl start keyward-node; to go back, see docs/high-availability/scale-out.md",
		)
	}
	if err := setup.RequireData(data); err != nil {
		return cli.Hinted(err, setup.DataLostHint)
	}

	owner, ok := foreignOwner(installation.Dir(data))
	if !ok {
		return nil
	}

	// If the directory is in use, the command may go on as root with ./keyward-data.
	err := owner.RunIn(data, func() error {
		lock, err := installation.Dir(data).Lock()
		if err != nil {
			return err
		}
		return lock.Close()
	})
	if errors.Is(err, installation.ErrInUse) {
		return err
	}

	log.Warn("dropping root, because the data belongs to another user", "user", owner.Name)
	if target.IsPackagedData(data) {
		log.Warn("this process ignores the service's settings; to start the service: systemctl start keyward")
	}

	needs := c.Settings.Resources(env, data)
	needs.Reads = append(needs.Reads, filepath.Join(data, installation.SealKeyFile))
	return daemon.DropRoot(env, owner, needs)
}

// foreignOwner returns the user who last ran the installation, if this process is root and that user
// is not. The directory's owner proves nothing: containers run as root on their users' directories.
func foreignOwner(dir installation.Dir) (runas.Account, bool) {
	evidence := []string{dir.Path(installation.EnvFile), dir.Path(installation.RootKeyFile)}
	if target.IsPackagedData(string(dir)) {
		evidence = []string{string(dir) + "/"}
	}
	return firstOwner(evidence...)
}

// guardDirectories makes root the user who last ran the node, and who could not open root's files.
func (c *ServeCommand) guardDirectories(env cli.Env, log *slog.Logger) error {
	var evidence []string
	if c.HSMs != "" {
		evidence = append(evidence, filepath.Join(c.HSMs, installation.NodeHostFile))
	}
	var dirs []string
	for _, s := range c.Settings.Effective.With(settings.Writable) {
		dirs = append(dirs, s.Values...)
	}
	for _, dir := range dirs {
		parent := filepath.Dir(filepath.Clean(dir))
		if target.IsPackagedData(dir) || target.IsPackagedData(parent) {
			evidence = append(evidence, dir+"/", parent+"/")
		}
	}

	owner, ok := firstOwner(evidence...)
	if !ok {
		return nil
	}
	log.Warn("dropping root, because the node's data belongs to another user", "user", owner.Name)
	return daemon.DropRoot(env, owner, c.Settings.Resources(env, dirs...))
}

// firstOwner returns the owner of the first file that exists, if this process is root and that user
// is not.
func firstOwner(paths ...string) (runas.Account, bool) {
	for _, path := range paths {
		if info, err := os.Lstat(path); err == nil && os.Geteuid() == 0 {
			owner := runas.Owner(info)
			return owner, owner.UID != 0
		}
	}
	return runas.Account{}, false
}
