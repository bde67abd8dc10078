package cli

import (
	"errors"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"

	"keyward/internal/backup"
	"keyward/internal/base/rootkey"
	"keyward/internal/base/terminal"
	"keyward/internal/installation"
	"keyward/internal/installation/kmsseal"
	"keyward/internal/installation/newseal"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/pkcs11/device"
	"keyward/internal/storage/sqlstore"
)

// hinted is an error with a hint for the operator: the next command to type, or what to do.
type hinted struct {
	error
	hint string
}

func (h hinted) Unwrap() error { return h.error }

// Hinted returns an error that is printed with a hint.
func Hinted(err error, hint string) error { return hinted{err, hint} }

// AddHint adds a hint to an error, unless the hint is empty.
func AddHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return Hinted(err, hint)
}

// HintFor returns the hint for an error, or "". Errors without a hint of their own have one if any command can run into their
// cause.
func HintFor(err error, args []string) string {
	if mistake, ok := errors.AsType[*newseal.Mistake](err); ok {
		return mistake.Hint
	}
	switch {
	case errors.Is(err, backup.ErrOwnSeal):
		return "rerun the command with --passphrase-file FILE, " +
			"or specify a seal outside the installation with --seal-key FILE or --seal URI"
	case errors.Is(err, installation.ErrOwnHSMs):
		return "use a key in another device or KMS, or a key file or passphrase, for example with --seal-key FILE"
	case errors.Is(err, kmsseal.ErrItself):
		return "add the other KMS's endpoint and credentials to a profile in ~/.aws/config, " +
			"then select the profile: export " + kmsseal.ProfileVariable + "=NAME"
	case errors.Is(err, kmsseal.ErrOutage):
		return "retry when the other KMS is available, " +
			"or use another seal with --seal-key FILE or --seal-passphrase-file FILE"
	case errors.Is(err, kmsseal.ErrKMS), errors.Is(err, tpmseal.ErrTPM):
		return "fix the error above, or use another seal with --seal-key FILE or --seal-passphrase-file FILE"
	}
	if hint := deviceHints[device.CauseOf(err)]; hint != "" {
		return hint
	}
	if h, ok := errors.AsType[hinted](err); ok {
		return h.hint
	}
	if errors.Is(err, rootkey.ErrPlaceholder) {
		return "check the template or script that supplies the secret; to generate one: openssl rand -hex 32"
	}
	if sqlstore.LacksColumn(err) {
		return "the database is still that of an earlier version: start a server of this version first, " +
			"or use the earlier version's command"
	}
	if errors.Is(err, sqlstore.ErrNewSchema) {
		return "install the newer version, or restore the backup from before the upgrade: " +
			"docs/operations/upgrading.md#go-back"
	}
	if denied, ok := errors.AsType[*os.PathError](err); ok && errors.Is(err, os.ErrPermission) {
		if owner := OtherOwner(denied.Path); owner != "" {
			return terminal.Command(redactArguments(append([]string{"sudo", "-u", owner, "keyward"}, args...))...)
		}
	}
	return ""
}

// deviceHints has the next step for each cause of a device's errors.
var deviceHints = map[device.Cause]string{
	device.BadURI: "use this format, including the quotes: '" + device.ExampleURI + "'",
	device.NoProgram: "install " + device.ProgramName + " from the release archive next to the keyward binary, or build both with make; " +
		"for containers, see docs/operations/hardware-seals.md",
	device.NoLibrary: "install and configure the vendor's PKCS #11 library, and set module-path in the URI to its path",
	device.NoToken: "connect the device, give this user access to it, and specify the token's current label in the URI; " +
		"relabeling a token does not invalidate its seals",
	device.LoginRefused: "correct the PIN in the URI's pin-source file, then test it once: keyward device check URI",
	device.NoKey: "correct the key label (object=) in the URI, " +
		"or create a key for a new seal: keyward device check URI --create-key",
	device.BadKey: "specify another key label (object=) in the URI; " +
		"docs/operations/hardware-seals.md shows how to create a key",
	device.Failed: "check the device and its connection, or use another seal with --seal-key FILE or --seal-passphrase-file FILE",
}

// MayBeSecret matches what follows the scheme of a URL, the password in the settings of a database, and the PIN in a device's URI.
var MayBeSecret = regexp.MustCompile(`(?s)(://|password=|pin-value=).*`)

// redactArguments removes passwords and PINs from a command line, in place.
func redactArguments(command []string) []string {
	for i, arg := range command {
		if strings.Contains(arg, "@") || strings.Contains(arg, "password=") || strings.Contains(arg, "pin-value=") {
			command[i] = MayBeSecret.ReplaceAllString(arg, "$1…")
		}
	}
	return command
}

// OtherOwner returns the name of the user who owns a file, or the folder that makes it inaccessible. It returns "" if this process
// runs as that user.
func OtherOwner(path string) string {
	info, err := os.Stat(path)
	for errors.Is(err, os.ErrPermission) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
		info, err = os.Stat(path)
	}
	if err != nil {
		return ""
	}
	id := info.Sys().(*syscall.Stat_t).Uid
	if int(id) == os.Geteuid() {
		return ""
	}
	owner, err := user.LookupId(strconv.Itoa(int(id)))
	if err != nil {
		return "#" + strconv.Itoa(int(id)) // as sudo writes user IDs
	}
	return owner.Username
}
