package cli

import (
	"errors"
	"fmt"

	"keyward/internal/base/terminal"
	"keyward/internal/pkcs11/device"
)

// ExitStatus is an error that sets the exit status and prints nothing.
type ExitStatus int

func (e ExitStatus) Error() string { return fmt.Sprintf("exit status %d", int(e)) }

// Exit statuses of the doctor. 1 is also that of other failures, but those print an error and no report.
const (
	StatusBroken     = 1
	StatusAtRisk     = 3
	StatusUnexamined = 4
)

// StatusIncomplete is the exit status if keys may be missing in the backup. Service managers report it as a failure, and systemd by its name in
// sysexits.h: TEMPFAIL.
const StatusIncomplete = 75

// StatusLoginRefused is the exit status if a device refused the PIN (EX_NOPERM of sysexits.h). The systemd units do not restart keyward
// after it, because a few more tries would lock the device.
const StatusLoginRefused = 77

// ErrPasswordRefused ends a command with StatusLoginRefused, because a few more tries would lock the crypto user.
var ErrPasswordRefused = errors.New("the cluster rejected the login")

// Report prints err, with its hint if it has one, and returns the exit status.
func (e Env) Report(err error) int {
	var status ExitStatus
	switch {
	case err == nil:
		return 0
	case errors.As(err, &status):
		return int(status)
	}
	_, _ = fmt.Fprintf(e.Stderr, "keyward: %s\n", terminal.VisibleLines(err.Error()))
	if hint := HintFor(err, e.Args); hint != "" {
		_, _ = fmt.Fprintf(e.Stderr, "hint: %s\n", hint)
	}
	if device.CauseOf(err) == device.LoginRefused || errors.Is(err, ErrPasswordRefused) {
		return StatusLoginRefused
	}
	return 1
}

// MissingFlag reports a flag that only some installations require, as the parser would.
func (e Env) MissingFlag(command, flag string) error {
	_ = e.Report(Hinted(errors.New("missing flags: "+flag), "keyward "+command+" --help"))
	return ExitStatus(2)
}
