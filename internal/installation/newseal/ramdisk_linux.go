package newseal

import "golang.org/x/sys/unix"

func isRAMDisk(path string) (bool, error) {
	var s unix.Statfs_t
	if err := unix.Statfs(path, &s); err != nil {
		return false, err
	}

	kind := uint32(s.Type) // its type depends on the architecture
	return kind == unix.TMPFS_MAGIC || kind == unix.RAMFS_MAGIC, nil
}
