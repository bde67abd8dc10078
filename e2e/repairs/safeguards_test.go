//go:build long

package repairs

import (
	"errors"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"keyward/internal/keywardtest/wait"
)

const (
	groupRule  = " --group-id $GROUP --protocol tcp --port 2223-2225 --source-group $GROUP"
	cutNetwork = "aws ec2 revoke-security-group-ingress" + groupRule
	fixNetwork = "aws ec2 authorize-security-group-ingress" + groupRule

	wrongLogin = "CLOUDHSM_ROLE=crypto-user CLOUDHSM_PIN=kmsuser:notThePassword hsm key list"
)

func listKeys() *invocation { return keyStore("exec", "--", "key", "list") }

func (s *site) awaitRecovery() {
	wait.For(s.t, "the key store to work on up to three nodes", func() bool {
		ctx := s.t.Context()
		return errors.Join(s.decrypt(ctx), s.decrypt(ctx), s.decrypt(ctx)) == nil
	})
}

// doctor applies a jq filter to the doctor's report on the key store.
func (s *site) doctor(filter string) string {
	return s.sh(`{ keyward doctor --json --key-store $STORE || true; } | jq -r '.keyStores[0] | ` + filter + `'`)
}

// TestWorkingStoreStaysConnected checks each reason not to begin an outage.
func TestWorkingStoreStaysConnected(t *testing.T) {
	t.Parallel()
	s := newSite(t)

	s.subtest("nothing is wrong", func() { s.changeNothing(keyStore("reset-password")) })

	s.subtest("no confirmation", func() {
		s.refuse(&invocation{args: []string{"key-store", "reset-password", storeName, "--force"}})
	})

	s.subtest("wrong password", func() {
		v := listKeys()
		v.password = "mistypedPassword"
		s.refuse(v)
	})

	s.subtest("unsuitable command", func() {
		s.refuse(keyStore("exec", "--", "key", "lsit"))
		s.refuse(keyStore("exec", "--", "key", "list", "--filter", "lable=x"))
		s.refuse(keyStore("exec", "--", "key", "list", "--cluster-id", "cluster-aaaaaaaaaaa"))
		s.refuse(keyStore("exec", "--", "user", "change-password", "--username", "kmsuser", "--role", "crypto-user"))
	})

	s.subtest("the network is cut during the prompt", func() {
		v := listKeys()
		v.onPrompt = func(*os.Process) { s.sh(cutNetwork) }
		s.refuse(v)
		s.refuse(keyStore("reset-password"))
		s.sh(fixNetwork)
		s.awaitRecovery()
	})

	s.subtest("an administrator disconnects during the prompt", func() {
		v := listKeys()
		v.onPrompt = func(*os.Process) { s.disconnect() }
		s.refuse(v)
		s.connect(connected)
	})

	s.subtest("an administrator disconnects after the last check", func() {
		v := listKeys()
		descriptions := 0
		v.onDescribed = func(string) {
			if descriptions++; descriptions == 3 { // the plan, the recheck, and the disconnection
				s.disconnect()
			}
		}
		if s.try(v) {
			s.t.Error("exec succeeded")
		}
		s.expect(disconnected)
		s.connect(connected)
	})

	s.subtest("another client retries its login", func() {
		s.sh("for n in {1..8}; do " + wrongLogin + " || true; done")
		s.refuse(listKeys())

		if got := s.doctor(".findings[].id, (.repair[].command // empty)"); got != "near-lock-out" {
			s.t.Errorf("want a finding without a command, got:\n%s", got)
		}
	})
	s.expect(connected)
}

func TestApprovalsComeFirst(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.secure()

	s.underTraffic(func() {
		for _, approvers := range [][]string{{}, {"bob"}, {"bob", "bob"}} {
			v := listKeys()
			v.approvers = approvers
			s.refuse(v)
		}

		revoked := listKeys()
		revoked.onPrompt = func(*os.Process) { s.sh("CLOUDHSM_PIN=bob:bobsPassword hsm quorum token-sign delete --scope all") }
		s.refuse(revoked)

		// The prompts ask for the password, the MFA signature and the approvals.
		for prompt, signal := range []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP} {
			v := listKeys()
			v.onPrompt = func(process *os.Process) {
				if prompt--; prompt < 0 {
					_ = process.Signal(signal) // refuse notices if it had no effect
				}
			}
			s.refuse(v)
		}
	})

	s.sh("cp bob.key bbo.key")
	mistyped := listKeys()
	mistyped.approvers = []string{"bbo", "bob", "admin"}
	s.succeed(mistyped)

	if users := s.sh("hsm user list | jq '.data.users | length'"); users != "4" {
		t.Errorf("got %s users, want admin, app_user, kmsuser and bob", users)
	}
}

func TestRecoveryFromMishaps(t *testing.T) {
	t.Parallel()
	s := newSite(t)

	s.subtest("the command fails", func() {
		if s.try(keyStore("exec", "--", "key", "delete", "--filter", "attr.label=missing")) {
			s.t.Error("exec succeeded")
		}
		s.expect(connected)
	})

	s.subtest("repeated attempts to connect do not lock kmsuser", func() {
		s.failWithWrongPassword()
		s.refuse(keyStore("connect"))
		s.disconnect()
		s.refuse(keyStore("connect"))
		s.succeed(keyStore("reset-password"))
	})

	s.subtest("a colleague repairs it during the prompt", func() {
		s.failWithWrongPassword()
		v := keyStore("reset-password")
		v.onPrompt = func(*os.Process) { s.succeed(keyStore("reset-password")) }
		s.refuse(v)
		s.expect(connected)
	})

	s.subtest("two colleagues at once", func() {
		for range 3 {
			var colleagues sync.WaitGroup
			colleagues.Go(func() { s.try(listKeys()) })
			colleagues.Go(func() { s.try(keyStore("reset-password", "--force")) })
			colleagues.Wait()
			s.expect(connected)
		}
	})
}

// TestRepairsWithoutDowntime fails no request while it deletes an orphan and repairs partial lockouts.
func TestRepairsWithoutDowntime(t *testing.T) {
	t.Parallel()
	s := newSite(t)

	s.subtest("orphan", func() {
		orphan := s.createOrphans(1)[0]
		for _, mistake := range []string{"", "nope", *s.createKey()} {
			s.refuse(keyStore("delete-orphans", "--key", mistake))
		}

		s.underTraffic(func() { s.sh(s.doctor(".repair[].command")) })

		if s.hasMaterial(orphan) {
			s.t.Error("the orphan still exists")
		}
	})

	for name, repair := range map[string]func(){
		"doctor --fix": func() { s.sh("echo y | keyward doctor --fix --key-store $STORE") },
		"killed at each step": func() {
			if changes := s.killRepeatedly("reset-password"); !slices.Equal(changes, []string{"CreateHsm", "DeleteHsm"}) {
				s.t.Errorf("got the calls %v", changes)
			}
		},
	} {
		s.subtest("lockout, "+name, func() {
			s.lockOnOneHSM()
			s.underTraffic(func() {
				s.refuse(listKeys())
				repair()
				s.sh("keyward wait hsms")
			})

			if locked, hsms := s.lockState(), len(s.cluster().Hsms); locked != "false" || hsms != 2 {
				s.t.Errorf("got locked %q and %d HSMs", locked, hsms)
			}
		})
	}
}

func (s *site) lockState() string {
	return s.sh(`hsm user list | jq -r '.data.users[] | select(.username == "kmsuser").locked'`)
}

// lockOnOneHSM needs a network outage, because failed logins count only while KMS is logged out.
func (s *site) lockOnOneHSM() {
	s.sh(cutNetwork)
	wait.For(s.t, "the lockout", func() bool {
		s.sh(wrongLogin + " || true")
		return s.lockState() == "inconsistent"
	})
	s.sh(fixNetwork)
	s.awaitRecovery()
}

// killRepeatedly kills each run of a command after its first change, until one run has nothing left to
// do. It returns all changes.
func (s *site) killRepeatedly(command string, args ...string) (changes []string) {
	for range 10 {
		v := keyStore(command, args...)
		v.interruption = interruption{step: 1, signal: syscall.SIGKILL}
		if s.try(v) {
			return changes
		}
		if !v.interrupted() {
			break
		}
		changes = append(changes, v.changes...)
	}

	s.t.Fatalf("the command did not finish after %v", changes)
	return nil
}

var stepsOfMove = []string{
	"CreateCluster", "CreateHsm", "CreateHsm",
	"DisconnectCustomKeyStore", "UpdateCustomKeyStore", "ConnectCustomKeyStore",
}

func TestMoveToBackup(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	original := *s.cluster().ClusterId

	s.subtest("the backup lacks a key", func() {
		backup := s.backUp()
		s.createKey()
		s.refuse(keyStore("move", "--backup", backup))
	})

	s.subtest("unrelated cluster", func() {
		for _, cluster := range s.clusters() {
			if *cluster.ClusterId != original {
				s.refuse(keyStore("move", "--cluster", *cluster.ClusterId, "--allow-missing-keys"))
			}
		}
	})

	s.subtest("killed at each step", func() {
		if changes := s.killRepeatedly("move", "--backup", s.backUp()); !slices.Equal(changes, stepsOfMove) {
			s.t.Errorf("got the calls %v, want %v", changes, stepsOfMove)
		}
		s.expect(connected)
	})

	s.subtest("a key is created during the prompt", func() {
		v := keyStore("move", "--cluster", original)
		v.onPrompt = func(*os.Process) { s.createKey() }
		s.refuse(v)

		s.refuse(keyStore("move", "--cluster", original, "--allow-missing-keys", "--keep-password"))
	})

	s.subtest("a killed move cannot be finished", func() {
		v := keyStore("move", "--cluster", original, "--allow-missing-keys")
		v.interruption = interruption{step: 1, signal: syscall.SIGKILL}
		if s.try(v) || s.try(keyStore("move", "--cluster", original)) {
			s.t.Fatal("the move succeeded")
		}
		s.expect(connected)

		s.succeed(keyStore("move", "--cluster", original, "--allow-missing-keys"))
		s.expect(connected)
	})
}

// TestMoveFromDeletedCluster accepts only the backup that has every key.
func TestMoveFromDeletedCluster(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	cluster := *s.cluster().ClusterId

	outdated := s.backUp()
	s.createKey()
	s.sh("keyward drill start cluster-deleted")
	last := strings.TrimSpace(s.Shell(s.dir, "keyward wait backup "+cluster, ""))

	s.refuse(keyStore("move", "--backup", outdated))
	s.refuse(keyStore("move", "--backup", last, "--subnet", "subnet-12345678,subnet-12345679"))
	s.succeed(keyStore("move", "--backup", last, "--keep-password"))
	s.expect(connected)
}
