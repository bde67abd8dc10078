//go:build !linux

package newseal

// isRAMDisk cannot tell: on macOS, a RAM disk has an ordinary file system.
func isRAMDisk(string) (bool, error) { return false, nil }
