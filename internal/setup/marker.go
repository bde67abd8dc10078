package setup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/installation"
)

// markerFile contains the path of the data directory that setup has put into production. It is
// outside that directory, so it survives the loss of the data disk.
const markerFile = "/etc/keyward/initialized"

// ErrDataLost is returned instead of creating an empty installation in place of a lost one.
var ErrDataLost = errors.New("it contains no installation, although keyward setup created one there")

// DataLostHint is what to do about ErrDataLost.
const DataLostHint = "mount the data disk, or restore a backup: keyward setup --restore /var/backups/keyward; " +
	"to give up all keys and start over instead: rm " + markerFile

// RequireData returns ErrDataLost if setup has marked the data directory and it is now empty.
func RequireData(data string) error {
	if isMarked(data) && !hasInstallation(data) {
		return fmt.Errorf("opening the data directory %s: %w", data, ErrDataLost)
	}
	return nil
}

// HasMoved reports whether a node has taken over the data directory.
func HasMoved(data string) bool {
	return !hasInstallation(data) && exists(installation.Dir(data).Path(installation.NodeEnvFile))
}

// MarkerOf returns the file that marks a directory as in production, or "".
func MarkerOf(data string) string {
	if data == "" || !isMarked(data) {
		return ""
	}
	return markerFile
}

func isMarked(data string) bool {
	marked, err := os.ReadFile(markerFile)
	return err == nil && filepath.Clean(strings.TrimSpace(string(marked))) == filepath.Clean(data)
}

// hasInstallation also counts a database that cannot be examined. A root key alone does not count:
// startup would create an empty database beside it.
func hasInstallation(data string) bool {
	dir := installation.Dir(data)
	if exists(dir.Path(installation.RootKeyFile)) && exists(dir.Path(installation.EnvFile)) {
		return true // startup explains a lost database, and accepts a lost URL again
	}

	info, err := os.Stat(dir.DatabasePath())
	if err != nil {
		return !errors.Is(err, os.ErrNotExist)
	}
	return info.Size() > 0
}

// mark makes the service reject an empty data directory from now on.
func (h *host) mark() error {
	if isMarked(string(h.data)) {
		return nil
	}
	return h.writeConfig(markerFile, 0o644, []byte(h.data+"\n"))
}
