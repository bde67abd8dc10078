package command

import (
	"errors"
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/pkcs11/device"
)

// exitStatus is an error that sets the exit status and prints nothing.
type exitStatus int

func (e exitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Exit statuses of the doctor. 1 is also that of other failures, but those print an error and no report.
const (
	statusBroken     = 1
	statusAtRisk     = 3
	statusUnexamined = 4
)

// statusIncomplete is the exit status if keys may be missing in the backup. Service managers report it as a failure, and systemd by its name in
// sysexits.h: TEMPFAIL.
const statusIncomplete = 75

// statusLoginRefused is the exit status if a device refused the PIN (EX_NOPERM of sysexits.h). The systemd units do not restart keyward
// after it, because a few more tries would lock the device.
const statusLoginRefused = 77

// errPasswordRefused ends a command with statusLoginRefused, because a few more tries would lock the crypto user.
var errPasswordRefused = errors.New("the cluster rejected the login")

// report prints err, with its hint if it has one, and returns the exit status.
func (e Env) report(err error) int {
	var status exitStatus
	switch {
	case err == nil:
		return 0
	case errors.As(err, &status):
		return int(status)
	}
	_, _ = fmt.Fprintf(e.Stderr, "keyward: %s\n", terminal.VisibleLines(err.Error()))
	if hint := hintFor(err, e.Args); hint != "" {
		_, _ = fmt.Fprintf(e.Stderr, "hint: %s\n", hint)
	}
	if device.CauseOf(err) == device.LoginRefused || errors.Is(err, errPasswordRefused) {
		return statusLoginRefused
	}
	return 1
}

// missingFlag reports a flag that only some installations require, as the parser would.
func (e Env) missingFlag(command, flag string) error {
	_ = e.report(hinted{errors.New("missing flags: " + flag), "keyward " + command + " --help"})
	return exitStatus(2)
}
