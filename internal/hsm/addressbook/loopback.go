package addressbook

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"runtime"
)

// LoopbackIDs identifies this process's loopback interface, or returns nil if it cannot. Processes that
// share the interface have at least one ID in common. That tells a client whether it could reach HSMs
// that do not exist yet.
//
// Neither the host name nor the boot ID is enough. A sandboxed service keeps its host name when the
// host is renamed, and its private /proc lacks the boot ID that a container manager has substituted.
func LoopbackIDs() (ids []string) {
	namespace, err := os.Readlink("/proc/self/ns/net")
	if err != nil && runtime.GOOS == "linux" {
		return nil
	}

	add := func(host string) {
		sum := sha256.Sum256([]byte(namespace + host))
		ids = append(ids, hex.EncodeToString(sum[:16]))
	}
	if name, err := os.Hostname(); err == nil {
		add(name)
	}
	if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil {
		add(string(boot))
	}
	return ids
}
