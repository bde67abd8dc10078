//go:build long

// Package hostile attacks a running installation over the network, without credentials or without permissions, while legitimate
// clients use it. The clients must get correct responses in time.
package hostile

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// attackTime is the duration of each attack, from its first connection on.
const attackTime = 1500 * time.Millisecond

// maxConnections is less than what attackers open. They must only replace each other.
const maxConnections = 500

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == beAttacker {
		if err := attackerMain(os.Args[2:]); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		return
	}
	postgrestest.Main(m, keywardtest.Cleanup)
}

// TestAttacks runs all attacks on one installation, one after the other.
func TestAttacks(t *testing.T) {
	v := newVictim(t, keywardtest.Start(t, keywardtest.Options{
		Binary: keywardtest.ReleasedBinary(t), Args: []string{"--max-connections", fmt.Sprint(maxConnections)},
	}))
	users := newUsers(t)
	users.useKeyStore(t, v)
	users.administer(v)
	undisturbed(t, users)
	for _, attack := range attacks {
		t.Run(attack.name, func(t *testing.T) { withstand(t, v, users, attack) })
	}
	t.Run(browserAttack.name, func(t *testing.T) { floodSignIn(t, v, users) })
	t.Run("forged attestation documents", func(t *testing.T) { forgeDocuments(t, v, users) })
	users.stop()
	t.Run("an HSM restarts under attack", func(t *testing.T) { restartUnderAttack(t, v) })
	t.Run("guessing with repeated requests", func(t *testing.T) { guessWithRequests(t, v) })
	users = newUsers(t) // everything still works
	users.useKeyStore(t, v)
	users.administer(v)
	undisturbed(t, users)
}

// undisturbed lets the users work without an attack. This shows how fast the machine is, and lets the processes reach their
// usual size.
func undisturbed(t *testing.T, users *users) {
	t.Helper()
	pause(t, time.Second)
	report := users.report()
	t.Logf("without an attack: %v", report)
	report.check(t)
}

// pause waits for a fixed time, not for an event.
func pause(t *testing.T, d time.Duration) {
	select {
	case <-time.After(d):
	case <-t.Context().Done():
	}
}

// withstand runs one attack and checks the users' calls, and the memory and disk space that the installation used.
func withstand(t *testing.T, v *victim, users *users, attack attack) {
	before, logged := measure(t, v), len(v.Log())
	connections, cpu := begin(t, v, attack.name, attackTime).end()
	report, after := users.report(), measure(t, v)
	t.Logf("%v, %s: %d connections, %v of CPU; %v; %v", attack.ports, attack.exhausts, connections, cpu, report, after.since(before))
	report.check(t)
	after.check(t, before)
	if log := v.Log()[logged:]; len(log) > maxLog || strings.Contains(log, "\n"+forged) || strings.Contains(log, "\x1b") {
		t.Errorf("the log grew by %d bytes, or has a stranger's text unescaped: %.2000q", len(log), log)
	}
	if slices.Contains(attack.ports, clients[0]) {
		v.checkLogin(t)
	}
}

// restartUnderAttack kills an HSM whose ports are under attack. The control plane, the other HSM and the key store must be able
// to connect to the new process.
func restartUnderAttack(t *testing.T, v *victim) {
	users := newUsers(t)
	users.useKeyStore(t, v)
	for _, attack := range []string{"idle connections", "half a handshake"} {
		a := begin(t, v, attack, time.Minute)
		defer a.end()
		defer a.stop()
		<-a.report.connected
	}
	pause(t, attackTime)
	victim := v.HSMs()[0]
	if err := syscall.Kill(victim.PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	v.Await("the killed HSM to be ACTIVE again", func() bool {
		return !slices.Contains(v.HSMs(), victim) && v.wholeCluster(t.Context()) == nil
	})
	v.Await("a key to be created", func() bool { _, err := v.createKey(t.Context()); return err == nil })
	report := users.report()
	t.Logf("after %v everything was back; %v", time.Since(began), report)
	for _, err := range report.failed {
		t.Error(err)
	}
}
