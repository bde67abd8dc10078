package hsmnode

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// TestSnapshotsFollowTheLogsSize checks that a few large entries lead to a snapshot, from which the HSM can restart.
func TestSnapshotsFollowTheLogsSize(t *testing.T) {
	t.Setenv(smallLogs, "yes")
	p := newCluster(t, 1, "cu").hsms[0]
	c := p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	label := strings.Repeat("\U0001F511", hsmstate.MaxLabel)
	id := func(i int) []byte { return fmt.Appendf(nil, "%0*d", hsmstate.MaxID, i) }
	const keys = 60 // with 800 bytes each
	for i := range keys {
		c.generate(label, id(i), 1)
	}
	wait.Within(t, maxWait, "a snapshot", func() bool {
		snapshots, err := filepath.Glob(filepath.Join(p.config.Dir, "raft-0", "snapshots", "*", "state.bin"))
		must.Do(t, err)
		return len(snapshots) > 0
	})
	p.kill()
	p.start()
	p.serves()
	c = p.client().login("cu", hsmproto.RoleCryptoUser, userPassword)
	for _, i := range []int{0, keys - 1} {
		if _, err := c.encrypt(id(i), "text"); err != nil {
			t.Errorf("key %d after the snapshot: %v", i, err)
		}
	}
}

// TestSnapshotsHideNoLoss checks that a snapshot does not create a lost directory again.
func TestSnapshotsHideNoLoss(t *testing.T) {
	t.Parallel()
	p := newCluster(t, 1).hsms[0]
	p.end()
	g := p.open().replicate(t)
	defer g.close()
	if err := os.Rename(p.config.Dir, filepath.Join(t.TempDir(), "lost")); err != nil {
		t.Fatal(err)
	}
	_, err := g.storage.snapshots.Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, addresses{})
	if _, found := os.Stat(p.config.Dir); err == nil || !errors.Is(found, os.ErrNotExist) {
		t.Errorf("making a snapshot: %v; looking for the directory: %v", err, found)
	}
}
