package installation

import (
	"os"
	"path/filepath"
	"strings"

	"keyward/internal/hsm/clusterconfig"
)

// Programs use keys in HSMs through PKCS #11 with p11-kit's client library. ServerVariable names the program that it starts. ModuleVariable is
// for people: it holds the path of the library, which differs between systems.
const (
	ServerVariable = "P11_KIT_SERVER_ADDRESS"
	ModuleVariable = "KEYWARD_PKCS11_MODULE"
)

// pkcs11Word begins "pkcs11=DIR", which is short for the arguments "pkcs11 --config DIR". Scripts that run `env $(… DIR/env | xargs) COMMAND`
// split ServerVariable at its space, and env would take a word without "=" for the command.
const pkcs11Word = "pkcs11="

// ExpandPKCS11 returns the program's arguments with "pkcs11=DIR" in its long form.
func ExpandPKCS11(args []string) []string {
	if len(args) > 0 {
		if dir, short := strings.CutPrefix(args[0], pkcs11Word); short {
			return append([]string{"pkcs11", "--config", dir}, args[1:]...)
		}
	}
	return args
}

// pkcs11Variables returns the environment variables for programs that use the keys of an installation.
func pkcs11Variables(data string) []string {
	self, err := os.Executable()
	if err != nil { // without /proc, keyward up does not start
		return nil
	}
	return []string{
		ServerVariable + "=|" + p11Word(self) + " " + pkcs11Word + p11Word(clusterconfig.DirIn(data)),
		ModuleVariable + "=" + PKCS11Module(),
	}
}

// p11Word quotes a path for p11-kit, which splits the command at spaces and has no escapes within quotation marks (p11-kit, argv.c).
func p11Word(path string) string {
	switch {
	case !strings.ContainsAny(path, " \t'\""):
		return path
	case strings.Contains(path, "'"):
		return `"` + path + `"`
	default:
		return "'" + path + "'"
	}
}

// p11Dirs are the directories of PKCS #11 modules on Debian and Ubuntu, on Fedora, openSUSE and Arch, on Alpine, and with Homebrew.
var p11Dirs = []string{
	"/usr/lib/x86_64-linux-gnu/pkcs11", "/usr/lib/aarch64-linux-gnu/pkcs11", "/usr/lib64/pkcs11", "/usr/lib/pkcs11",
	"/opt/homebrew/lib/pkcs11", "/usr/local/lib/pkcs11",
}

// PKCS11Module returns the path of p11-kit's client library. If the library is not installed, it is the path that it will probably have.
func PKCS11Module() string {
	const name = "p11-kit-client.so"
	for _, dir := range p11Dirs {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	for _, dir := range p11Dirs {
		if _, err := os.Stat(filepath.Dir(dir)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	return filepath.Join(p11Dirs[0], name)
}
