package systemd

import (
	"bytes"
	"errors"
	"os"
)

// upgradeMarker names the unit's current process, so any restart makes the file obsolete.
func (u *Unit) upgradeMarker() string {
	return "/run/keyward-unfinished-upgrade-" + u.properties["InvocationID"]
}

// SetUpgradePending records whether the package has had to leave the unit's process running.
func (u *Unit) SetUpgradePending(pending bool) error {
	if pending {
		return os.WriteFile(u.upgradeMarker(), nil, 0o600)
	}
	if err := os.Remove(u.upgradeMarker()); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// StartedWith reports whether a text is on the command line of the unit's current process.
func (u *Unit) StartedWith(text string) bool {
	line, _ := os.ReadFile("/proc/" + u.properties["MainPID"] + "/cmdline") // it may have ended
	return bytes.Contains(line, []byte(text))
}

// UpgradePending reports whether the unit still runs the version from before an upgrade.
func (u *Unit) UpgradePending() bool {
	_, err := os.Stat(u.upgradeMarker())
	return err == nil && u.Running
}
