package sourcetree

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// noUserText has the beginnings of paths in internal/ whose code reads only binary files, or files that keyward or the system wrote.
var noUserText = []string{
	"backup/", "base/durable/", "base/rootkey/file.go", "base/usertext/", "command/cloudhsmcli/files.go", "command/hsms/createkeystore.go",
	"command/drill/", "command/login/cache.go", "command/login/profile.go", "command/hsms/pkcs11check.go", "hsm/addressbook/", "hsm/hsmnode/",
	"installation/knownseals.go", "installation/socket_linux.go", "server/machines.go",
	"services/cloudhsm/", "storage/", "xksproxy/audit.go", "xksproxy/stamp.go", "xksproxy/xkskeys/counts.go",
	"base/runas/", "base/servicedir/", "command/target/servicefiles.go", "setup/", "services/cloudtrail/conflict.go", "services/cloudtrail/limits.go",
	"systemd/check.go", "systemd/upgrade.go",
	"systemd/unit.go", // environment files must be read exactly as systemd reads them
	"base/gitignore/", // must be read exactly as Git reads them
}

// TestReadersUseUsertext finds source files that read a file, a password or PEM without package usertext. Flags need no such test:
// ReadValues in package cli reads all of them.
func TestReadersUseUsertext(t *testing.T) {
	reader := regexp.MustCompile(`\b((os|servicedir)\.(ReadFile|Open)|term\.ReadPassword|pem\.Decode|AppendCertsFromPEM|tls\.(Load)?X509KeyPair)\(`)
	forTests := regexp.MustCompile(`_test\.go$|test/`)
	walk(t, ".go", func(path string) {
		name, internal := strings.CutPrefix(path, "internal/")
		if !internal || forTests.MatchString(name) || slices.ContainsFunc(noUserText, func(p string) bool { return strings.HasPrefix(name, p) }) {
			return
		}
		source := strings.Join(lines(t, path), "\n")
		if call := reader.FindStringSubmatch(source); call != nil && !strings.Contains(source, `"keyward/internal/base/usertext"`) {
			t.Errorf("%s calls %s: read people's text with package usertext, or add the file to noUserText", path, call[1])
		}
	})
}
