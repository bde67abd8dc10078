//go:build long

package repairs

import (
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"keyward/internal/command/cli"
	"keyward/internal/command/hsmadmin"
	"keyward/internal/command/prompt"
	"keyward/internal/diagnosis/repair"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/exampletest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// TestRedirectedInputCannotLockAdmin gives each command that asks for the admin's password enough
// wrong lines to lock the admin, and then the right one.
func TestRedirectedInputCannotLockAdmin(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})

	// In each command, $line is the answer to the password prompt.
	test := func(name, command string) {
		s.subtest(name, func() {
			s.sh(fmt.Sprintf(`password=${CLOUDHSM_PIN#*:}
				answer() { line=$1; (unset CLOUDHSM_ROLE CLOUDHSM_PIN; %s); }
				for n in {1..%d}; do fails 1 answer signing-key-$n; done
				hsm key list # fails if the admin is locked, and resets the count
				answer $password`, command, hsmproto.MaxWrongPasswords))
		})
	}

	test("cloudhsm-cli", `echo $line | hsm login --username admin --role admin`)
	test("key-store", `echo $line | keyward key-store reset-password $STORE --force --yes`)
	test("restore-keys", `echo $line | keyward admin restore-keys --cluster $CLUSTER --dry-run`)

	key := s.newKey(false)
	s.sh(`(umask 077; echo the passphrase of this backup >passphrase)
		keyward admin backup --to backup.kwb --passphrase-file passphrase`)
	loseMaterial := func() {
		terminal := exampletest.NewTerminal(t, s.Installation, s.dir)
		terminal.DeleteMaterial(terminal.Describe(&key.arn))
	}

	loseMaterial()
	test("restore-keys --missing",
		`echo $line | keyward admin restore-keys --missing --file backup.kwb --key `+key.arn)
	wait.For(t, "the restored key", func() bool { return s.works(key) })

	loseMaterial()
	// The doctor's status 3 means that the installation is at risk, which a test installation is.
	test("doctor", `printf 'y\n%s\n' $line | keyward doctor --fix --key `+key.arn+` || test $? = 3`)
}

// TestTryLoginKeepsLastAttempt covers the login that precedes the doctor's CloudHSM CLI commands.
func TestTryLoginKeepsLastAttempt(t *testing.T) {
	s := newSmallSite(t, keywardtest.Options{})
	for _, variable := range append(s.Env(), "HOME="+s.dir) {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}

	lines := strings.Repeat("signing-key\n", hsmproto.MaxWrongPasswords)
	access := hsmadmin.Access{
		CLI:     hsmadmin.NewCLI(cli.Env{Getenv: os.Getenv}, ""),
		Dialog:  prompt.Dialog{In: strings.NewReader(lines), Out: io.Discard},
		Default: hsmadmin.StoredAdminIn(""),
	}

	var err error
	for range hsmproto.MaxWrongPasswords {
		login := must.Value(access.AskLogin(t.Context(), "admin", ""))(t)
		err = access.TryLogin(t.Context(), *s.cluster().ClusterId, login)
	}

	if _, hasHint := errors.AsType[*repair.Error](err); !hasHint {
		t.Errorf("the last login returned %v, want an error with a hint", err)
	}
	s.sh("hsm key list")
}
