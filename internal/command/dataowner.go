package command

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"

	"keyward/internal/base/durable"
	"keyward/internal/base/runas"
	"keyward/internal/base/servicedir"
	"keyward/internal/base/settings"
	"keyward/internal/command/drill"
	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/installation"
	"keyward/internal/setup"
	"keyward/internal/systemd"
)

// isPackagedData reports whether dir is the data directory of the installed keyward.service.
func isPackagedData(dir string) bool {
	return systemd.Installed() && sameFile(dir, "/var/lib/keyward")
}

// guardData runs before "keyward up" opens a data directory. It rejects one that has lost its
// installation, and makes root the directory's owner, who could not open root's files.
func (c *upCommand) guardData(env Env, log *slog.Logger, data string) error {
	if isPackagedData(data) && setup.HasMoved(data) && setup.RequireData(data) != nil {
		return hinted{
			errors.New("this host's installation has moved to PostgreSQL"),
			"systemctl start keyward-node; to go back, see docs/high-availability/scale-out.md",
		}
	}
	if err := setup.RequireData(data); err != nil {
		return hinted{err, setup.DataLostHint}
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
	if isPackagedData(data) {
		log.Warn("this process ignores the service's settings; to start the service: systemctl start keyward")
	}

	needs := c.settings.resources(env, data)
	needs.reads = append(needs.reads, filepath.Join(data, installation.SealKeyFile))
	return dropRoot(env, owner, needs)
}

// foreignOwner returns the user who last ran the installation, if this process is root and that user
// is not. The directory's owner proves nothing: containers run as root on their users' directories.
func foreignOwner(dir installation.Dir) (runas.Account, bool) {
	evidence := []string{dir.Path(installation.EnvFile), dir.Path(installation.RootKeyFile)}
	if isPackagedData(string(dir)) {
		evidence = []string{string(dir) + "/"}
	}
	return firstOwner(evidence...)
}

// guardDirectories makes root the user who last ran the node, and who could not open root's files.
func (c *serveCommand) guardDirectories(env Env, log *slog.Logger) error {
	var evidence []string
	if c.HSMs != "" {
		evidence = append(evidence, filepath.Join(c.HSMs, "host"))
	}
	var dirs []string
	for _, s := range c.settings.effective.With(settings.Writable) {
		dirs = append(dirs, s.Values...)
	}
	for _, dir := range dirs {
		parent := filepath.Dir(filepath.Clean(dir))
		if isPackagedData(dir) || isPackagedData(parent) {
			evidence = append(evidence, dir+"/", parent+"/")
		}
	}

	owner, ok := firstOwner(evidence...)
	if !ok {
		return nil
	}
	log.Warn("dropping root, because the node's data belongs to another user", "user", owner.Name)
	return dropRoot(env, owner, c.settings.resources(env, dirs...))
}

// guardDirectory makes root the user of the installed proxy, who must be able to append to the audit log.
func (c *xksRun) guardDirectory(env Env) error {
	owner, ok := servicedir.Owner(string(c.Data))
	if !ok {
		return nil
	}

	needs := c.settings.resources(env, string(c.Data))
	needs.device = true // the proxy's settings may name one
	return dropRoot(env, owner, needs)
}

// guardDrill makes root the installation's user, because drills move its files and kill its processes.
func guardDrill(env Env, data, resultFile string) error {
	owner, ok := servicedir.Owner(data)
	if !ok {
		return nil
	}

	// Root may have run earlier drills.
	for _, dir := range []string{drill.Dir(data), clusterconfig.DirIn(data)} {
		if err := servicedir.Change(dir, func() error { return durable.Mkdir(dir) }); err != nil {
			return err
		}
	}

	needs := resources{writes: []string{data, resultFile}}
	if env.Getenv("AWS_PROFILE") != "" { // the SDK fails if it cannot find the profile
		needs.reads = []string{filepath.Join(env.Getenv("HOME"), ".aws"), env.Getenv("AWS_CONFIG_FILE")}
	}
	return dropRoot(env, owner, needs)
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
