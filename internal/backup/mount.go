package backup

import (
	"fmt"
	"path/filepath"

	"keyward/internal/installation"
)

// mountWatch notices that a destination was unmounted while a job runs. Otherwise the backups would
// go to the directory under the mount point, and their keys would count as saved.
type mountWatch struct {
	point string // the innermost mount point so far, or ""
}

func (m *mountWatch) check(dir string) error {
	if m.point != "" && !isMountPoint(m.point) {
		return fmt.Errorf("%s is no longer mounted", m.point)
	}

	// Errors are left to the backup, and a URL is no existing path.
	dir, _ = filepath.Abs(dir)
	dir, _ = filepath.EvalSymlinks(dir)

	for ; dir != "" && dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if isMountPoint(dir) {
			m.point = dir
			break
		}
	}
	return nil
}

func isMountPoint(dir string) bool {
	same, err := installation.Dir(dir).SharesFileSystem(filepath.Dir(dir))
	return err == nil && !same
}
