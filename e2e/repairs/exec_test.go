//go:build long

package repairs

import (
	"context"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// newSmallSite has only the example key store.
func newSmallSite(t *testing.T, options keywardtest.Options) *site {
	keywardtest.NeedTools(t)

	options.Args = append(options.Args, "--dev")
	i := keywardtest.Start(t, options)
	return openSite(t, i, t.TempDir(), i.Data)
}

func asKmsuser(command string) *invocation {
	return keyStore("exec", strings.Fields("-- "+command)...)
}

// referenceFilter returns a filter that does not contain a key's ARN.
func (s *site) referenceFilter(key testKey) string {
	list := "hsm key list --filter attr.label=" + key.arn
	return "key-reference=" + s.sh(list+` | jq -r '.data.matched_keys[0]."key-reference"'`)
}

func TestExecCanBeUndone(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})

	for _, command := range []string{
		"key delete",
		"key set-attribute --name id --value 0x01",
		"key set-attribute --name encrypt --value false",
		"key set-attribute --name decrypt --value false",
	} {
		s.subtest(command, func() {
			key := s.newKey(false)
			command += " --filter " + s.referenceFilter(key)

			plan := keyStore("exec", strings.Fields("--dry-run -- "+command)...)
			if s.changeNothing(plan); !plan.names(key) || !strings.Contains(plan.stdout.String(), command) {
				s.t.Error("the plan does not show the command and the key")
			}

			v := s.succeed(asKmsuser(command))
			if s.works(key) {
				s.t.Error("the command had no effect")
			}
			s.expectNoLoss(v, true)
		})
	}
}

func TestExecSafeguards(t *testing.T) {
	t.Parallel()
	s := newSmallSite(t, keywardtest.Options{})

	s.subtest("the undo keeps the login flags", func() {
		key := s.newKey(false)
		s.sh(`hsm user create --username second --role admin --password password2
			echo password2 >second
			unset CLOUDHSM_PIN CLOUDHSM_ROLE
			keyward key-store exec $STORE --yes --admin second --password-file second -- \
				key delete --filter attr.label=` + key.arn + ` 2>said
			$(grep -o 'keyward admin restore-keys .*' said) </dev/null`)
		wait.For(s.t, "the restored key", func() bool { return s.works(key) })
	})

	s.subtest("the label was changed", func() {
		key := s.newKey(false)
		v := s.succeed(asKmsuser("key set-attribute --name label --value junk --filter attr.label=" + key.arn))
		if undoCommand.MatchString(v.stderr) {
			s.t.Error("a working key was reported")
		}
		s.expectNoLoss(s.succeed(asKmsuser("key delete --filter attr.label=junk")), true)
	})

	s.subtest("the backup fails", func() {
		v := asKmsuser("key delete --filter attr.label=" + s.newKey(false).arn)
		v.onCall = failAlways("BackUpKeyMaterial", "ConflictException")
		s.refuse(v)
	})

	s.subtest("the backup fails after the disconnection", func() {
		key := s.newKey(false)
		v := asKmsuser("key delete --filter attr.label=" + key.arn)
		v.onChange = func(int) { v.onCall = failAlways("BackUpKeyMaterial", "ConflictException") }

		if s.try(v) || !s.works(key) {
			s.t.Fatal("the command ran without a backup of its key")
		}
	})

	s.subtest("the backups are deleted during the prompt", func() {
		v := asKmsuser("key delete --filter attr.label=" + s.newKey(false).arn)
		const ready = `aws cloudhsmv2 describe-backups --filters states=READY --query 'Backups[].BackupId' --output text`
		v.onPrompt = func(*os.Process) {
			s.sh("for id in $(" + ready + "); do aws cloudhsmv2 delete-backup --backup-id $id; done")
		}

		if s.succeed(v); s.sh(ready) == "" {
			s.t.Error("no backup is READY")
		}
		s.expectNoLoss(v, true)
	})

	s.subtest("KMS cannot log in", func() {
		filter := s.referenceFilter(s.newKey(false))
		s.failWithWrongPassword()
		s.expectNoLoss(s.succeed(asKmsuser("key delete --filter "+filter)), true)
	})

	s.subtest("killed after the command", func() {
		key := s.newKey(false)
		v := asKmsuser("key delete --filter attr.label=" + key.arn)
		v.interruption = interruption{step: 3, before: true, signal: syscall.SIGKILL}
		s.try(v)

		if !s.succeed(keyStore("connect")).names(key) {
			s.t.Error("connect did not report the key")
		}
		s.sh("keyward admin restore-keys --cluster $CLUSTER")
		s.expectNoLoss(v, false)
	})

	s.subtest("terminal", func() {
		key := s.newKey(false)
		deletion := "-- key delete --filter " + s.referenceFilter(key)

		if s.execInTerminal(deletion, "y\nn\n") || !s.works(key) {
			s.t.Fatal("one confirmation was enough")
		}

		s.failWithWrongPassword() // so that the key is known only after the login
		if s.execInTerminal(deletion, "n\n") || !s.works(key) {
			s.t.Fatal("the failed key store needed no confirmation")
		}

		if !s.execInTerminal("-- key list", "y\n") || !s.execInTerminal("--yes "+deletion, "") {
			s.t.Fatal("the command asked too many questions")
		}
	})
}

// execInTerminal types the answers ahead, and reports whether the command succeeded.
func (s *site) execInTerminal(args, answers string) bool {
	ctx, cancel := context.WithTimeout(s.t.Context(), time.Minute)
	defer cancel()

	command := exec.CommandContext(ctx, s.Binary, strings.Fields("key-store exec "+storeName+" "+args)...)
	command.Env = append(s.Env(), "HOME="+s.dir, "CLOUDHSM_PIN=admin:"+s.password)
	terminal := must.Value(pty.Start(command))(s.t)
	defer func() { must.Do(s.t, terminal.Close()) }()

	must.Value(terminal.WriteString(answers))(s.t)
	screen, _ := io.ReadAll(terminal) // ends with EIO
	s.t.Logf("%s", screen)

	must.Do(s.t, ctx.Err())
	return command.Wait() == nil
}
