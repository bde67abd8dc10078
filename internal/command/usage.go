package command

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/alecthomas/kong"

	"keyward/internal/backup"
	"keyward/internal/base/terminal"
	"keyward/internal/base/usertext"
	"keyward/internal/command/completion"
	"keyward/internal/installation"
	"keyward/internal/installation/kmsseal"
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

// addHint adds a hint to an error, unless the hint is empty.
func addHint(err error, hint string) error {
	if hint == "" {
		return err
	}
	return hinted{err, hint}
}

// misused adds the next command to an error of the parser: the command that the operator meant, or the help of the command that
// was recognised.
func misused(app *kong.Application, args []string, err error) error {
	err = withoutValues(withoutSecrets(err), args)
	showStandardNames(app.Node)
	command, rest := completion.Descend(app.Node, args)
	if len(rest) > 0 {
		for _, meant := range command.Children {
			if slices.Contains(strings.Split(meant.Tag.Get("meant"), ","), rest[0]) {
				return hinted{err, invocation(meant)}
			}
		}
	}
	if meant, _ := completion.Descend(app.Node, append([]string{"admin"}, args...)); command == app.Node && meant.Name != "admin" {
		return hinted{err, invocation(meant)}
	}
	return hinted{err, invocation(command) + " --help"}
}

// withoutValues removes flag values from an error of the parser. A value may be a secret, such as the text of a key instead of the
// path of its file.
func withoutValues(err error, args []string) error {
	if slices.ContainsFunc(args, func(arg string) bool { return strings.Contains(arg, "-----BEGIN ") }) {
		return errors.New("expected a file path, not the contents of a certificate or key: save the contents to a file")
	}
	text, _, quoted := strings.Cut(err.Error(), " but got ")
	if flag, kind, _ := strings.Cut(text, ": expected "); quoted && strings.HasSuffix(kind, " value") {
		return fmt.Errorf("%s needs a value; if the value begins with -, use %s=VALUE", flag, flag)
	}
	if quoted {
		return errors.New(text)
	}
	flag := ""
	for _, arg := range args {
		option := usertext.Option(arg)
		unexpected := strings.HasPrefix(text, "unexpected argument "+arg)
		switch {
		case strings.HasPrefix(option, "-"):
			if flag, _, _ = strings.Cut(option, "="); unexpected {
				return fmt.Errorf("a flag contains a typographic dash instead of hyphens: use %s", flag)
			}
		case unexpected && flag != "":
			return fmt.Errorf("unexpected argument after %s; quote values that contain spaces", flag)
		}
	}
	return err
}

// mayBeSecret matches what follows the scheme of a URL, the password in the settings of a database, and the PIN in a device's URI.
var mayBeSecret = regexp.MustCompile(`(?s)(://|password=|pin-value=).*`)

// withoutSecrets removes passwords from an error of the parser, which quotes the arguments.
func withoutSecrets(err error) error {
	if text := err.Error(); mayBeSecret.MatchString(text) {
		return errors.New(mayBeSecret.ReplaceAllString(text, "$1…"))
	}
	return err
}

// hintFor returns the hint for an error, or "". Errors without a hint of their own have one if any command can run into their
// cause.
func hintFor(err error, args []string) string {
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
	if errors.Is(err, sqlstore.ErrNewSchema) {
		return "reinstall the newer version, or restore the data directory and database from before the upgrade"
	}
	if denied, ok := errors.AsType[*os.PathError](err); ok && errors.Is(err, os.ErrPermission) {
		if owner := otherOwner(denied.Path); owner != "" {
			return terminal.Command(redactArguments(append([]string{"sudo", "-u", owner, "keyward"}, args...))...)
		}
	}
	return ""
}

// redactArguments removes passwords and PINs from a command line, in place.
func redactArguments(command []string) []string {
	for i, arg := range command {
		if strings.Contains(arg, "@") || strings.Contains(arg, "password=") || strings.Contains(arg, "pin-value=") {
			command[i] = mayBeSecret.ReplaceAllString(arg, "$1…")
		}
	}
	return command
}

// otherOwner returns the name of the user who owns a file, or the folder that makes it inaccessible. It returns "" if this process
// runs as that user.
func otherOwner(path string) string {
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

// missingFlag reports a flag that only some installations require, as the parser would.
func (e Env) missingFlag(command, flag string) error {
	_ = e.report(hinted{errors.New("missing flags: " + flag), "keyward " + command + " --help"})
	return exitStatus(2)
}
