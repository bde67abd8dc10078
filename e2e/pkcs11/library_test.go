//go:build long

package pkcs11

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/installation"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/p11test"
)

// TestPKCS11Library runs the scenarios of testdata/library.c with sanitizers, and checks where the library finds keyward and clusters.
func TestPKCS11Library(t *testing.T) {
	t.Parallel()
	p11test.NeedPrograms(t)
	binary := keywardtest.BinaryWithLibrary(t)
	archive := filepath.Dir(binary)
	i := keywardtest.Start(t, keywardtest.Options{Binary: binary, Data: filepath.Join(archive, installation.DefaultData)})
	const admin = `export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat "$KEYWARD_DATA/ExampleKeyStore/admin-password")` + "\n"
	i.Shell(archive, admin+`keyward cloudhsm-cli user create --role crypto-user --username app --password app-password
keyward cloudhsm-cli user create --role crypto-user --username moved --password old-password
CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=app:app-password keyward cloudhsm-cli key generate-asymmetric-pair ec --curve prime256v1 \
	--public-label signer --private-label signer --public-attributes verify=true --private-attributes sign=true`, "")
	source, err := filepath.Abs("testdata/library.c")
	if err != nil {
		t.Fatal(err)
	}

	for sanitizer, scenarios := range map[string]string{
		// The allocator of GCC 12's address sanitizer can hang in the child of a program with several threads.
		"address": "unnoticed arguments gcm pointers password broken garbage killed finalized adopted",
		"thread":  "killed finalized forks",
	} {
		t.Run(sanitizer, func(t *testing.T) {
			dir, flags := t.TempDir(), []string{"-g", "-fsanitize=undefined," + sanitizer, "-fno-sanitize-recover=all"}
			library := keywardtest.BuildLibrary(t, dir, flags...)
			script := fmt.Sprintf("#!/bin/sh\necho $$ >>started\n[ -e fake ] && exec ./program $(cat fake)\nexec %s \"$@\"\n", binary)
			if err := os.WriteFile(filepath.Join(dir, "keyward"), []byte(script), 0o700); err != nil {
				t.Fatal(err)
			}
			// The sanitizers of GCC 12 fail with the random addresses of newer kernels, which containers may not turn off.
			printed := i.Shell(dir, admin+fmt.Sprintf(`gcc -D_GNU_SOURCE -Wall -Wextra -Werror -pthread %s -o program %s %s -Wl,-rpath,"$PWD"
fixed=$(setarch -R echo setarch -R || true)
timeout 150 $fixed ./program %s >log 2>&1 || echo "status $?"
cat log`, strings.Join(flags, " "), source, library, scenarios), "")
			if strings.HasPrefix(printed, "status") || strings.Contains(printed, "Sanitizer") || strings.Contains(printed, "-password") {
				t.Error(printed)
			}
		})
	}

	t.Run("symbols", func(t *testing.T) {
		const want = "68 C_\nlibc.so.6\n"
		printed := i.Shell(archive, `nm -Dj --defined-only libkeyward-pkcs11.so | cut -c1-2 | uniq -c | xargs
objdump -p libkeyward-pkcs11.so | awk '$1 == "NEEDED" && $2 !~ /^ld-linux/ {print $2}'`, "")
		if printed != want {
			t.Errorf("the library exports and needs\n%s, not\n%s", printed, want)
		}
	})
	t.Run("layouts", func(t *testing.T) {
		const list = ` $(command -v pkcs11-tool) --list-slots --module `
		for name, c := range map[string]struct{ script, want string }{
			"an archive without environment": {"env -i" + list + archive + "/*.so", "(0x0): cluster-"},
			"a link":                         {"ln -s " + archive + "/*.so other.so; env -i" + list + "./other.so", "(0x0): cluster-"},
			"a package":                      {"ln " + binary + " usr/bin; env -i KEYWARD_DATA=$KEYWARD_DATA" + list + "usr/lib/keyward/*.so", "(0x0): cluster-"},
			"the check of a package":         {"ln " + binary + " usr/bin; env -u KEYWARD_PKCS11_MODULE usr/bin/keyward pkcs11 check", "/usr/lib/keyward/libkeyward-pkcs11.so, which starts "},
			"a program that cannot run":      {"touch usr/bin/keyward; fails" + list + "usr/lib/keyward/*.so 2>&1", "/usr/bin/keyward: Permission denied"},
			"the check of half a library":    {"truncate -s 9000 usr/lib/*/*.so; KEYWARD_PKCS11_MODULE=$(echo usr/lib/*/*.so) fails keyward pkcs11 check", "is corrupted"},
			"the check of another program":   {"cp /bin/true usr/bin/keyward; KEYWARD_PKCS11_MODULE=$(echo usr/lib/*/*.so) fails keyward pkcs11 check", "is not keyward"},
			"the check of such a program":    {"touch usr/bin/keyward; KEYWARD_PKCS11_MODULE=$(echo usr/lib/*/*.so) fails keyward pkcs11 check", "cannot start keyward"},
		} {
			if printed := i.Shell(t.TempDir(), "mkdir -p usr/{bin,lib/keyward}; cp "+archive+"/*.so usr/lib/keyward\n"+c.script, ""); !strings.Contains(printed, c.want) {
				t.Errorf("%s: %q is missing in\n%s", name, c.want, printed)
			}
		}
	})
	t.Run("privileged program", func(t *testing.T) {
		if os.Geteuid() != 0 {
			t.Skip("only root can run a program with another real group")
		}
		// The kernel treats a program whose real and effective groups differ like one with setuid or file capabilities.
		const list = ` pkcs11-tool --list-slots --module ./libkeyward-pkcs11.so 2>&1`
		printed := i.Shell(archive, "export KEYWARD_DATA=$PWD/elsewhere\n"+list+"; echo privileged; setpriv --rgid 65534 --clear-groups"+list, "")
		ordinary, privileged, _ := strings.Cut(printed, "privileged\n")
		if !strings.Contains(ordinary, "elsewhere") || strings.Contains(privileged, "elsewhere") || !strings.Contains(privileged, "token label") {
			t.Error(printed)
		}

		// Others can put a program beside a library in /tmp.
		printed = i.Shell(t.TempDir(), `mkdir -p bin lib; cp `+archive+`/*.so lib; ln `+binary+` bin
ln -s /bin/false lib/keyward; chown -h 65534 lib/keyward; cd lib
KEYWARD_PKCS11_MODULE=$PWD/libkeyward-pkcs11.so keyward pkcs11 check;`+list, "")
		if !strings.Contains(printed, "/bin/keyward\n") || !strings.Contains(printed, "token label") {
			t.Error(printed)
		}
	})
}
