package main

import (
	"strings"
	"testing"
)

func TestWhichSuitesOfAPackageRunAgain(t *testing.T) {
	const source = `//go:build long

package install

import "testing"

const script = "apt install"

var seed = flag.Int("seed", 1, "")

type host struct{}

func (host) upgrade()       { run(script) }
func (host) String() string { return "host" }

func TestMain(m *testing.M) { m.Run() }

func run(string) {}

//go:embed restore.sh
var restore string

func TestUpgrade(t *testing.T) { host{}.upgrade() }
func TestRestore(t *testing.T) { run(restore) }
func BenchmarkRun(b *testing.B) { run("true") }
`
	table := tableOfPackages("e2e/install")
	named := repetition(plain, "e2e/install", []string{"TestUpgrade/failed"})
	others := repetition(plain, "e2e/install", nil)
	others.skip = []string{"TestUpgrade"}

	fingerprint := func(j job, source string) string {
		const file = "e2e/install/install_test.go"
		return table.fingerprint(inputs{file: {digest: source, declarations: parseTestFile([]byte(source))}}, j)
	}

	for _, c := range []struct {
		old, new      string
		named, others bool
	}{
		{"host{}.upgrade()", "host{}.upgrade(); t.Log()", true, false},
		{"apt install", "apt upgrade", true, false},
		{"run(restore)", "run(restore + restore)", false, true},
		{"restore.sh", "other.sh", false, true},
		{"func BenchmarkRun(b *testing.B)", "func TestNew(t *testing.T)", false, true},
		{`run("true")`, `run("false")`, false, false},

		{"func run(string) {}", "func run(string) { panic(0) }", true, true},
		{"m.Run()", "", true, true},
		{`"seed", 1`, `"seed", 2`, true, true},
		{`return "host"`, `return ""`, true, true},
		{"//go:build long", "//go:build never", true, true},
		{`import "testing"`, `import testing "other"`, true, true},
		{"func BenchmarkRun", "a syntax error", true, true},
	} {
		changed := strings.Replace(source, c.old, c.new, 1)

		gotNamed := fingerprint(named, changed) != fingerprint(named, source)
		gotOthers := fingerprint(others, changed) != fingerprint(others, source)
		if gotNamed != c.named || gotOthers != c.others {
			t.Errorf("after %q, TestUpgrade runs again: %t, and the others: %t", c.new, gotNamed, gotOthers)
		}
	}
}
