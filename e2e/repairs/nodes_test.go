//go:build long

package repairs

import (
	"slices"
	"strings"
	"syscall"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// newNodes sends each request to a different one of three nodes.
func newNodes(t *testing.T, flags ...string) *site {
	keywardtest.NeedTools(t)

	options := keywardtest.Options{Machines: t.TempDir(), Args: append(flags, "--dev")}
	all := keywardtest.Balance(t, keywardtest.Nodes(t, postgrestest.Database(t, ""), 3, options))
	dir := t.TempDir()
	all.Await("three hosts", func() bool { return strings.Count(all.Shell(dir, "keyward admin hsm-hosts", ""), " ready ") == 3 })
	all.Shell(dir, "HOME=$PWD keyward admin create-key-store "+storeName+" --hsms 3 --to "+storeName, "")
	return openSite(t, all, dir, dir)
}

func TestNodes(t *testing.T) {
	t.Parallel()
	s := newNodes(t)

	s.subtest("reset-password", func() {
		s.failWithWrongPassword()
		s.succeed(keyStore("reset-password"))
		s.expect(connected)
	})

	s.subtest("exec is killed", func() {
		v := listKeys()
		v.interruption = interruption{step: 2, before: true, signal: syscall.SIGKILL}
		s.try(v)
		s.expect(disconnected)

		s.succeed(listKeys())
		s.expect(connected)
	})

	s.subtest("delete-orphans", func() {
		orphans := s.createOrphans(2)
		s.underTraffic(func() { s.succeed(keyStore("delete-orphans", "--key", orphans[0])) })

		s.disconnect()
		s.succeed(keyStore("delete-orphans"))
		s.succeed(keyStore("connect"))

		if s.hasMaterial(orphans[0]) || s.hasMaterial(orphans[1]) {
			s.t.Error("an orphan still exists")
		}
	})

	s.subtest("lockout", func() {
		s.lockOnOneHSM()
		s.underTraffic(func() { s.succeed(keyStore("reset-password")) })

		if locked := s.lockState(); locked != "false" {
			s.t.Errorf("got locked %q", locked)
		}
	})

	s.subtest("exec deletes a new key", func() {
		v := s.succeed(keyStore("exec", deleteKey(job{}, s.newKey(false).arn)...))
		s.expectNoLoss(v, true)
	})

	original := *s.cluster().ClusterId
	s.subtest("move to a backup is killed at each step", func() {
		if changes := s.killRepeatedly("move", "--backup", s.backUp()); !slices.Equal(changes, stepsOfMove) {
			s.t.Errorf("got the calls %v, want %v", changes, stepsOfMove)
		}
		s.expect(connected)
	})

	r := &trial{site: s, procedure: procedure{command: "move"}, next: movesBack(s, original)}
	steps := 0
	s.subtest("move", func() { steps = r.run(connected, interruption{}) })
	r.interruptEachStep(connected, steps)

	s.subtest("move without a hidden key", func() {
		s.newKey(true)
		v := keyStore("move", r.next().args...)
		v.env = s.newOperator()
		s.refuse(v)
	})
}
