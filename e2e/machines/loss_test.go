//go:build long

package machines

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// TestLoss loses the last machine's network, then the machine, and then all machines.
func TestLoss(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	last := s.Nodes[2]
	end := s.keepUsing(s.Others(last)...)
	s.cutOff(last)
	s.replace(last)
	end()
	s.loseAll()
}

// cutOff cuts a machine off from the database, but not from the other nodes. Its HSM could answer them.
func (s *site) cutOff(n *node) {
	s.awaitSessions(3, s.Nodes...)
	n.Network.Cut()
	s.AwaitActive(2)
	for _, other := range s.Others(n) {
		s.checkExclusion(other)
	}
	s.awaitSessions(2, s.Others(n)...)
	if err := s.Use(n.KMS(), s.Key); err == nil {
		s.Error("the node that is cut off answers")
	}
	key := s.MustCreate(s.Nodes[0])
	n.Network.Mend()
	s.AwaitActive(3)
	s.Await("the node to use a key that was made without it", func() bool { return s.Use(n.KMS(), key) == nil })
}

// checkExclusion checks that a node drops an excluded HSM before it serves a call after its next poll.
func (s *site) checkExclusion(n *node) {
	_, err := n.KMS().ListKeys(s.Context(), &kms.ListKeysInput{}) // waits for a poll, like all calls that show records
	s.Must(err)
	s.Must(s.Use(n.KMS(), s.Key))
	if strings.Contains(s.metrics(n), s.sessions(3)) {
		s.Error("a node has polled, and still uses an excluded HSM")
	}
}

// replace takes the power from a machine, and starts another one in its zone. The old one returns later.
func (s *site) replace(old *node) {
	s.awaitSessions(3, s.Nodes...)
	thaw := old.Freeze()
	s.MustCreate(s.Nodes[0])
	if active := s.Active(); active != 2 {
		s.Errorf("a key was created without one of %d active HSMs", active)
	}
	if report := s.Shell("keyward doctor || true"); !strings.Contains(keywardtest.Unwrap(report), "at risk: Host ") || strings.Contains(report, "delete-hsm") {
		s.Errorf("the doctor does not name the machine:\n%s", report)
	}
	s.Join(s.TempDir(), "--hsm-zone", "c")
	began := time.Now()
	s.AwaitActive(3)
	if took := time.Since(began); took > 3*15*time.Second {
		s.Errorf("the new machine had the HSM after %v", took)
	}
	s.Shell(`keyward admin remove-hsm-host "$(hostname)"`)
	thaw()
	s.Await("the old machine to delete its HSM", func() bool {
		left, err := os.ReadDir(filepath.Join(old.Directory, "hsms"))
		return err == nil && len(left) == 0 && len(old.HSMs()) == 0
	})
	s.AwaitMachines(4)
	old.Stop()
	s.AwaitMachines(3)
	s.Shell(`keyward admin remove-hsm-host "$(hostname)"`)
	s.Nodes = s.Others(old)
}

// loseAll replaces all machines by new ones of the same names. The HSMs are made from their checkpoint.
func (s *site) loseAll() {
	box, err := s.Nodes[0].KMS().Encrypt(s.Context(), &kms.EncryptInput{KeyId: &s.Key, Plaintext: []byte("old")})
	s.Must(err)
	s.awaitCopy(`checkpoint .* latest`) // the backups of a new key store lack even kmsuser
	for _, n := range s.Nodes {
		n.Kill()
	}
	for _, zone := range []string{"a", "b", "c"} {
		s.Join(s.TempDir(), "--hsm-zone", zone)
	}
	s.Nodes = s.Nodes[3:]
	s.AwaitMachines(3)
	s.Await("the doctor to name the machines", func() bool { return strings.Count(s.Shell("keyward doctor || true"), "remove-hsm-host") == 3 })
	s.Shell(`
keyward admin remove-hsm-host "$(hostname)"
keyward admin remove-hsm-host "$(hostname)"
fails keyward admin remove-hsm-host "$(hostname)" 2> refused
grep -q 'Changes since their latest backups would be lost: cluster-.* has backup-' refused
grep -q '^hint: .*--accept-loss' refused
keyward admin remove-hsm-host "$(hostname)" --accept-loss`)
	s.AwaitUse("after the loss of all machines")
	if plain, err := s.Nodes[0].KMS().Decrypt(s.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob}); err != nil || string(plain.Plaintext) != "old" {
		s.Errorf("an old ciphertext: %v", err)
	}
	s.AwaitActive(3)
}

// TestCopies starts a node on a copy of the database, and one on a copy of a machine's folder.
func TestCopies(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.copyDatabase()
	s.copyFolder(s.Nodes[2])
}

// copyDatabase runs a node on a copy of the database. It must not connect to the HSMs of the original.
func (s *site) copyDatabase() {
	s.awaitSessions(3, s.Nodes...)
	before, _ := s.logins()
	database := postgrestest.Database(s, "")
	s.Shell(fmt.Sprintf("PATH=/usr/lib/postgresql/15/bin:$PATH; pg_dump '%s' | psql --quiet --set ON_ERROR_STOP=1 '%s'", s.Database, database))
	stray := s.Nodes[0].Join(database, keywardtest.Options{})
	s.Await("the copy to give up its HSMs", func() bool { return strings.Count(stray.Log(), "is not well") >= 3 })
	s.Await("the copy's attempt to connect", func() bool { return strings.Contains(stray.Log(), "cannot reach its cluster") })
	if after, _ := s.logins(); after != before {
		s.Errorf("%d logins at the original's HSMs:\n%s", after-before, stray.Log())
	}
	stray.Stop()
	s.MustCreate(s.Nodes[0])
}

// copyFolder starts a second machine with the identity of one that runs, as a cloned virtual machine does. The first must give way.
func (s *site) copyFolder(original *node) {
	folder := s.TempDir()
	thaw := original.Freeze()
	s.Shell(fmt.Sprintf("cp -a '%s'/. '%s'", original.Directory, folder))
	thaw()
	clone := s.Join(folder)
	s.Await("the original to stop its HSM", func() bool { return len(original.HSMs()) == 0 && len(clone.HSMs()) == 1 })
	s.AwaitActive(3)
	s.AwaitUse("beside a clone")
	if !strings.Contains(original.Log(), "has a copy of this machine's folder") {
		s.Error("no log names the cause")
	}
}
