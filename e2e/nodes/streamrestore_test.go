//go:build long

package nodes

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

const (
	readOnce   = `keyward admin trail follow --once --start oldest --position `
	passphrase = `(umask 077; echo 'the passphrase of this test' >passphrase)`
)

// grow makes calls, and lets the reader with this position file read each, so that each event gets a segment of its own.
func grow(i *keywardtest.Installation, dir, position string, calls int) {
	for range calls {
		if _, err := i.KMS().ListKeys(i.T.Context(), nil); err != nil {
			i.T.Fatal(err)
		}
		i.Shell(dir, fmt.Sprint(readOnce, position, " >>", position, ".events"), "")
	}
}

// readAhead lets the reader in dir pass the state to which the database will go back.
func readAhead(i *keywardtest.Installation, dir string) {
	grow(i, dir, "position", 2)
	i.Shell(dir, `for copy in later alone; do cp position $copy; cp position.events $copy.events; done; cp position.earlier later.earlier`, "")
}

// expectRewind starts copies of a reader on a database that went back: one at once, one after the trail has passed its position, and one
// with only the position file, as release 0.4.0 leaves it. Only the last may repeat the oldest event.
func expectRewind(t *testing.T, i *keywardtest.Installation, dir string) {
	t.Helper()
	for _, reader := range []struct {
		name, goes string
		calls      int
	}{{"position", "an earlier position", 0}, {"later", "an earlier position", 15}, {"alone", "the oldest event", 0}} {
		grow(i, dir, "other", reader.calls)
		all := i.Shell(dir, readOnce+reader.name+".new", "")
		said := i.Shell(dir, readOnce+reader.name+" 2>&1 >>"+reader.name+".events", "")
		if !strings.Contains(said, "warning: The audit log no longer contains") || !strings.Contains(said, "resuming from "+reader.goes) {
			t.Errorf("%s said:\n%s", reader.name, said)
		}
		printed := i.Shell(dir, "cat "+reader.name+".events", "")
		for event := range strings.Lines(all) {
			if !strings.Contains(printed, event) {
				t.Errorf("%s has missed %s", reader.name, event)
			}
		}
		if oldest, _, _ := strings.Cut(all, "\n"); strings.Count(printed, oldest) > 1 && reader.name != "alone" {
			t.Errorf("%s has repeated the oldest event", reader.name)
		}
		if said := i.Shell(dir, readOnce+reader.name+" 2>&1 >/dev/null", ""); said != "" {
			t.Errorf("at its next start, %s said:\n%s", reader.name, said)
		}
	}
}

func TestStreamSurvivesARestore(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	up := keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}})
	grow(up, dir, "position", 8)
	up.Shell(dir, passphrase+`; keyward admin backup --to night.kwb --passphrase-file passphrase --data `+up.Data, "")
	readAhead(up, dir)
	up.Shell(dir, `keyward admin restore night.kwb --data restored --passphrase-file passphrase`, "")
	up.Stop()
	expectRewind(t, keywardtest.Start(t, keywardtest.Options{Args: []string{"--empty"}, Data: filepath.Join(dir, "restored")}), dir)
}

func TestStreamSurvivesAFailoverThatLosesEvents(t *testing.T) {
	t.Parallel()
	dir, primary := t.TempDir(), postgrestest.Start(t)
	database := primary.Database(t, "")
	standby := primary.Standby(t)
	node := keywardtest.Nodes(t, database, 1, keywardtest.Options{})[0]
	grow(node, dir, "position", 8)
	primary.Abandon(t, standby)
	readAhead(node, dir)
	node.Kill()
	primary.Kill(t)
	standby.Restart(t)
	standby.Promote(t)
	expectRewind(t, node.Join(standby.Same(t, database), keywardtest.Options{}), dir)
}
