package setup

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"keyward/internal/base/durable"
	"keyward/internal/base/gitignore"
	"keyward/internal/base/runas"
	"keyward/internal/systemd"
)

// The package's units read the three options files.
const (
	optionsFile       = "/etc/default/keyward"
	backupOptionsFile = "/etc/default/keyward-backup"
	sealOptionsFile   = "/etc/keyward/seal-options"

	configDir   = "/etc/keyward"
	configFile  = "/etc/keyward/keyward.yaml"
	sealKeyFile = "/etc/keyward/seal.key"

	optionsVariable     = "KEYWARD_OPTIONS"
	sealOptionsVariable = "KEYWARD_SEAL_OPTIONS"
)

// makeConfigDir creates a directory that the service can enter, whatever the umask. etckeeper, which
// commits /etc to Git, skips its secrets.
func makeConfigDir() error {
	if entries, err := os.ReadDir(configDir); err != nil || len(entries) == 0 {
		if err := errors.Join(durable.Mkdir(configDir), os.Chmod(configDir, 0o755)); err != nil {
			return err
		}
	}

	_ = gitignore.Names(configDir, configSecrets...) // configuration management may have made it read-only
	return nil
}

var configSecrets = []string{"*.key", "*.key.*", "backup-passphrase*", "backup-s3*", "node", "seal-options"}

// writeConfig atomically writes a configuration file. An existing file keeps its owner and mode. A
// new one belongs to root and to the service's group.
func (h *host) writeConfig(path string, mode fs.FileMode, content []byte) error {
	if err := makeConfigDir(); err != nil {
		return err
	}

	owner := runas.Account{GID: h.service.Account.GID}
	if info, err := os.Stat(path); err == nil {
		owner.UID, owner.GID = runas.IDs(info)
		mode = info.Mode().Perm()
		if path, err = filepath.EvalSymlinks(path); err != nil {
			return err
		}
	}
	return owner.ReplaceFile(path, mode, bytes.NewReader(content))
}

// hideFromOthers restricts a world-readable file to its owner and the service's group.
func (h *host) hideFromOthers(path string) error {
	info, err := os.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil || info.Mode().Perm()&0o004 == 0 {
		return err
	}

	if err := os.Chown(path, -1, h.service.Account.GID); err != nil {
		return err
	}
	return os.Chmod(path, 0o640)
}

// setOptions sets the flags in one variable of an environment file.
func (h *host) setOptions(path, variable string, flags []string) error {
	text, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return h.writeConfig(path, 0o640, []byte(systemd.SetVariable(string(text), variable, systemd.JoinWords(flags))))
}

// optionsFileOf returns the environment file with the server's KEYWARD_OPTIONS.
func optionsFileOf(service *systemd.Service) string {
	if service.IsNode() {
		return nodeOptionsFile
	}
	return optionsFile
}

func options(unit *systemd.Unit) []string {
	return systemd.SplitWords(unit.Environment[optionsVariable])
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// lastModified returns the newest modification time of the files that exist.
func lastModified(paths ...string) (newest time.Time) {
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.ModTime().After(newest) {
			newest = info.ModTime()
		}
	}
	return newest
}

const replacedPrefix = "replaced-"

// replacedName returns the name, or the suffix, for something that is set aside now.
func replacedName() string { return replacedPrefix + time.Now().UTC().Format("20060102T150405.000Z") }
