package runas

import (
	"os"
	"os/user"
	"strconv"
)

// LoginName returns the user who logged in, even after sudo or su.
func LoginName() string {
	const unset = "4294967295"

	// The kernel's audit ID is more reliable than the environment, but containers lack it.
	if id, err := os.ReadFile("/proc/self/loginuid"); err == nil && string(id) != unset && string(id) != "0" {
		return nameOf(string(id))
	}
	if name := os.Getenv("SUDO_USER"); name != "" {
		return name
	}
	return nameOf(strconv.Itoa(os.Getuid()))
}

func nameOf(uid string) string {
	if found, err := user.LookupId(uid); err == nil {
		return found.Username
	}
	// Without cgo, users from a directory service such as LDAP cannot be looked up.
	if os.Getenv("SUDO_UID") == uid {
		return os.Getenv("SUDO_USER")
	}
	return "#" + uid
}
