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

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/operator"
	"keyward/internal/storage/postgrestest"
)

// TestLoss loses the last machine's network, then the machine, and then all machines.
func TestLoss(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	last := s.nodes[2]
	end := s.keepUsing(s.others(last)...)
	s.cutOff(last)
	s.replace(last)
	end()
	s.loseAll()
}

// cutOff cuts a machine off from the database, but not from the other nodes. Its HSM could answer them.
func (s *site) cutOff(n *node) {
	s.awaitSessions(3, s.nodes...)
	n.network.Cut()
	s.awaitActive(2)
	excluded := time.Now()
	s.awaitSessions(2, s.others(n)...)
	if took := time.Since(excluded); took > 3*1500*time.Millisecond {
		s.Errorf("nodes used an excluded HSM for %v", took)
	}
	if err := s.use(n.KMS(), s.key); err == nil {
		s.Error("the node that is cut off answers")
	}
	key := s.mustCreate(s.nodes[0])
	n.network.Mend()
	s.awaitActive(3)
	s.await("the node to use a key that was made without it", func() bool { return s.use(n.KMS(), key) == nil })
}

// replace takes the power from a machine, and starts another one in its zone. The old one returns later.
func (s *site) replace(old *node) {
	s.awaitSessions(3, s.nodes...)
	thaw := old.Freeze()
	s.mustCreate(s.nodes[0])
	if active := s.active(); active != 2 {
		s.Errorf("a key was created without one of %d active HSMs", active)
	}
	if report := s.shell("keyward doctor || true"); !strings.Contains(report, "The machine ") || strings.Contains(report, "delete-hsm") {
		s.Errorf("the doctor does not name the machine:\n%s", report)
	}
	s.join(s.TempDir(), "--hsm-zone", "c")
	began := time.Now()
	s.awaitActive(3)
	if took := time.Since(began); took > 3*15*time.Second {
		s.Errorf("the new machine had the HSM after %v", took)
	}
	s.shell(`keyward admin forget-machine "$(hostname)"`)
	thaw()
	s.await("the old machine to delete its HSM", func() bool {
		left, err := os.ReadDir(filepath.Join(old.folder, "hsms"))
		return err == nil && len(left) == 0 && len(old.HSMs()) == 0
	})
	s.awaitMachines(4)
	old.Stop()
	s.awaitMachines(3)
	s.shell(`keyward admin forget-machine "$(hostname)"`)
	s.nodes = s.others(old)
}

// loseAll replaces all machines by new ones of the same names. The HSMs are made from their backup.
func (s *site) loseAll() {
	box, err := s.nodes[0].KMS().Encrypt(s.Context(), &kms.EncryptInput{KeyId: &s.key, Plaintext: []byte("old")})
	s.must(err)
	s.must(operatorclient.New(s.nodes[0].Config()).Call(s.Context(), "BackUpClusters", &operator.BackUpClustersInput{}, nil))
	for _, n := range s.nodes {
		n.Kill()
	}
	for _, zone := range []string{"a", "b", "c"} {
		s.join(s.TempDir(), "--hsm-zone", zone)
	}
	s.nodes = s.nodes[3:]
	s.awaitMachines(3)
	s.await("the doctor to name the machines", func() bool { return strings.Count(s.shell("keyward doctor || true"), "forget-machine") == 3 })
	s.shell(`
keyward admin forget-machine "$(hostname)"
keyward admin forget-machine "$(hostname)"
! keyward admin forget-machine "$(hostname)" 2> refused
grep -q 'What is not in their newest backups would be lost: cluster-.* has backup-' refused
grep -q '^hint: .*--accept-loss' refused
keyward admin forget-machine "$(hostname)" --accept-loss`)
	s.awaitUse("after the loss of all machines")
	if plain, err := s.nodes[0].KMS().Decrypt(s.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob}); err != nil || string(plain.Plaintext) != "old" {
		s.Errorf("an old ciphertext: %v", err)
	}
	s.awaitActive(3)
}

// TestCopies starts a node on a copy of the database, and one on a copy of a machine's folder.
func TestCopies(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	s.copyDatabase()
	s.copyFolder(s.nodes[2])
}

// copyDatabase runs a node on a copy of the database. It must not connect to the HSMs of the original.
func (s *site) copyDatabase() {
	s.awaitSessions(3, s.nodes...)
	before, _ := s.logins()
	database := postgrestest.Database(s, "")
	s.shell(fmt.Sprintf("PATH=/usr/lib/postgresql/15/bin:$PATH; pg_dump '%s' | psql --quiet --set ON_ERROR_STOP=1 '%s'", s.database, database))
	stray := s.nodes[0].Join(database, keywardtest.Options{})
	s.await("the copy to give up its HSMs", func() bool { return strings.Count(stray.Log(), "is not well") >= 3 })
	s.await("the copy's attempt to connect", func() bool { return strings.Contains(stray.Log(), "cannot reach its cluster") })
	if after, _ := s.logins(); after != before {
		s.Errorf("%d logins at the original's HSMs:\n%s", after-before, stray.Log())
	}
	stray.Stop()
	s.mustCreate(s.nodes[0])
}

// copyFolder starts a second machine with the identity of one that runs, as a cloned virtual machine does. The first must give way.
func (s *site) copyFolder(original *node) {
	folder := s.TempDir()
	thaw := original.Freeze()
	s.shell(fmt.Sprintf("cp -a '%s'/. '%s'", original.folder, folder))
	thaw()
	clone := s.join(folder)
	s.await("the original to stop its HSM", func() bool { return len(original.HSMs()) == 0 && len(clone.HSMs()) == 1 })
	s.awaitActive(3)
	s.awaitUse("beside a clone")
	if !strings.Contains(original.Log(), "has a copy of this machine's folder") {
		s.Error("no log names the cause")
	}
}
