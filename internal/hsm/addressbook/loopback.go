package addressbook

import (
	"crypto/sha256"
	"encoding/hex"
	"os"
	"runtime"
)

// LoopbackID returns a value that is equal in all processes that share a loopback interface, or ""
// if it is unknown. It tells a client whether it could reach HSMs that do not exist yet.
func LoopbackID() string {
	if runtime.GOOS != "linux" {
		return runtime.GOOS // tells it apart only from hosts with other systems
	}

	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	namespace, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return ""
	}

	sum := sha256.Sum256(append(boot, namespace...))
	return hex.EncodeToString(sum[:16])
}
