//go:build long

package install

import (
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"keyward/internal/keywardtest"
)

// packaged lists the files of the Debian package besides the documentation.
var packaged = strings.Fields(`
	etc/default/keyward
	etc/default/keyward-backup
	etc/logrotate.d/keyward
	etc/needrestart/conf.d/keyward.conf
	usr/bin/keyward
	usr/bin/keyward-device
	usr/lib/keyward/libkeyward-pkcs11.so
	usr/lib/systemd/system/keyward-backup.service
	usr/lib/systemd/system/keyward-backup.timer
	usr/lib/systemd/system/keyward-continuous-backup.service
	usr/lib/systemd/system/keyward-events.service
	usr/lib/systemd/system/keyward-node-backup.service
	usr/lib/systemd/system/keyward-node-backup.timer
	usr/lib/systemd/system/keyward-node-continuous-backup.service
	usr/lib/systemd/system/keyward-node-events.service
	usr/lib/systemd/system/keyward-node.service
	usr/lib/systemd/system/keyward-xks-proxy.service
	usr/lib/systemd/system/keyward.service
	usr/share/bash-completion/completions/keyward
	usr/share/fish/vendor_completions.d/keyward.fish
	usr/share/keyward/alerts.yml
	usr/share/keyward/dashboard.json
	usr/share/keyward/doctor.schema.json
	usr/share/keyward/seed.schema.json
	usr/share/keyward/systemd/device.conf
	usr/share/keyward/systemd/tpm.conf
	usr/share/lintian/overrides/keyward
	usr/share/man/man1/keyward.1.gz
	usr/share/zsh/vendor-completions/_keyward
`)

// TestPackageFiles checks which files the Debian package has, and that the documentation's links and the manual page are complete.
func TestPackageFiles(t *testing.T) {
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("dpkg is not installed: apt-get install dpkg")
	}
	dir := t.TempDir()
	run(t, exec.Command("dpkg-deb", "--extract", artefact(t, "*.deb"), dir))
	var found []string
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && path == "usr/share/doc" {
			return fs.SkipDir
		}
		if err == nil && !entry.IsDir() {
			found = append(found, path)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if difference := cmp.Diff(packaged, found); difference != "" {
		t.Errorf("the package has other files:\n%s", difference)
	}
	for _, name := range []string{"alerts.yml", "dashboard.json", "doctor.schema.json", "seed.schema.json"} {
		if text(t, filepath.Join(dir, "usr/share/doc/keyward/docs", name)) != text(t, filepath.Join("../../docs", name)) {
			t.Errorf("docs/%s differs in the package", name)
		}
	}
	if text(t, filepath.Join(dir, "usr/share/doc/keyward/docs/backup.md")) != text(t, "../../docs/operations/backup.md") {
		t.Error("the page that /etc/default/keyward-backup refers to is not the backup guide")
	}
	for _, name := range []string{"docs/README.md", "examples/node/package.json", "examples/go/go.sum"} {
		if text(t, filepath.Join(dir, "usr/share/doc/keyward", name)) != text(t, "../../"+name) {
			t.Errorf("%s differs in the package", name)
		}
	}

	manual := run(t, exec.Command("gunzip", "--stdout", filepath.Join(dir, "usr/share/man/man1/keyward.1.gz")))
	commands := regexp.MustCompile(`(?m)^  (\w[\w -]*?)  `).FindAllStringSubmatch(run(t, exec.Command(filepath.Join(dir, "usr/bin/keyward"), "help", "--all")), -1)
	if len(commands) == 0 {
		t.Error("keyward help --all lists no commands")
	}
	for _, command := range commands {
		if !strings.Contains(manual, "\n.B "+strings.ReplaceAll(command[1], "-", `\-`)+"\n") {
			t.Errorf("the manual page does not name keyward %s", command[1])
		}
	}
}

// TestArchive checks that the PKCS #11 library of an unpacked archive starts the program beside it.
func TestArchive(t *testing.T) {
	if _, err := exec.LookPath("pkcs11-tool"); err != nil {
		t.Skip("pkcs11-tool is not installed: apt-get install opensc")
	}
	dir := unpackArchive(t)
	i := keywardtest.Start(t, keywardtest.Options{Binary: filepath.Join(dir, "keyward")})
	got := i.Shell(dir, `echo "$KEYWARD_PKCS11_MODULE"; pkcs11-tool --module "$KEYWARD_PKCS11_MODULE" --list-slots
test -x keyward-device`, "")
	if !strings.HasPrefix(got, filepath.Join(dir, "libkeyward-pkcs11.so")) || !strings.Contains(got, ": hsm1\n") {
		t.Error(got)
	}
}
