//go:build long

package rotation

import (
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

// The tests of a theft copy an installation, type key-compromise.md, and try everything with the copy. Each try belongs to a row of the page's
// tables. It must work before the steps, which shows that it is a real one. Afterwards it must work only if its row is in "Residual risks".

const theftPage = "../../docs/troubleshooting/key-compromise.md"

// try is something that the holder of a stolen copy attempts. It returns nil if that works.
type try[Scene any] struct {
	row string // the first cell
	do  func(Scene) error
}

// theftRows returns the second cells of a table of the page, by the first ones.
func theftRows(heading string) map[string]string {
	_, section, _ := strings.Cut(string(must.Get(os.ReadFile(theftPage))), "\n### "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n#")
	_, section, _ = strings.Cut(section, "|---|\n")
	rows := map[string]string{}
	for line := range strings.Lines(section) {
		if cells := strings.Split(line, "|"); len(cells) == 4 {
			rows[strings.TrimSpace(cells[1])] = strings.TrimSpace(cells[2])
		}
	}
	return rows
}

func lostRows() map[string]string      { return theftRows("Revoked capabilities") }
func remainingRows() map[string]string { return theftRows("Residual risks") }

// tryAll compares the outcome of each try with the page.
func tryAll[Scene any](t *testing.T, scene Scene, tries []try[Scene], afterSteps bool) {
	t.Helper()
	lost := lostRows()
	for n, one := range tries {
		since, isLost := lost[one.row]
		want := !isLost || !afterSteps && since != "always"
		if err := one.do(scene); (err == nil) != want {
			t.Errorf("try %d, %q, after the steps: %t, must work: %t, but its error is %v", n, one.row, afterSteps, want, err)
		} else if err != nil {
			t.Logf("%s: %.200v", one.row, err)
		}
	}
}

func TestEachRowOfATheftIsTried(t *testing.T) {
	var tried []string
	for _, one := range directoryTries {
		tried = append(tried, one.row)
	}
	for _, one := range nodeTries {
		tried = append(tried, one.row)
	}
	slices.Sort(tried)
	listed := slices.AppendSeq(slices.Collect(maps.Keys(lostRows())), maps.Keys(remainingRows()))
	slices.Sort(listed)
	if tried = slices.Compact(tried); !slices.Equal(tried, listed) {
		t.Errorf("the tests try\n%s\n\nbut the page lists\n%s", strings.Join(tried, "\n"), strings.Join(listed, "\n"))
	}
}

// step returns the commands of the page after a marker.
func step(t *testing.T, name string) string {
	return keywardtest.Script(keywardtest.Blocks(t, theftPage, name, "sh"))
}
