//go:build long

package trail

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

var seed = flag.Uint64("seed", 1, "the order of the steps in TestRetentionSimulation")

// retentionSimulation has two nodes, each with a directory of log files.
type retentionSimulation struct {
	*busySite
	random  *rand.Rand
	nodes   []*keywardtest.Installation
	options keywardtest.Options
	calls   []string // the request IDs of all answered calls
}

// TestRetentionSimulation lowers and raises the retention while nodes are killed and backups are
// restored. Each directory must end up with every event once, and must verify after each step.
func TestRetentionSimulation(t *testing.T) {
	t.Parallel()
	s := &retentionSimulation{random: rand.New(rand.NewPCG(*seed, 0))}
	s.options = keywardtest.Options{Trails: t.TempDir(), Args: []string{"--dev"}}

	url := postgrestest.Database(t, "")
	s.nodes = keywardtest.Nodes(t, url, 2, s.options)
	s.busySite = newBusySite(t, s.nodes[0], url)
	s.options.Seal = s.sh(`echo "$SEAL_KEY"`)
	s.retention("--in-backups 1MB --yes")

	steps := map[string]func(){
		"lower": s.lower, "raise": s.raise, "kill": s.killWhilePruning, "away": s.stayAway, "restore": s.restore,
	}
	order := slices.Repeat([]string{"lower", "raise", "kill", "away", "restore"}, 2)
	s.random.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })

	for _, name := range append(order, "lower", "raise") {
		t.Log(name)
		s.workFor(1 + s.random.IntN(3))
		steps[name]()
		s.check()
	}

	if stored := s.number(`SELECT sum(count) FROM trail_segment`); int(stored) >= len(s.calls) {
		t.Errorf("the database still has %d events, of %d calls", stored, len(s.calls))
	}
}

func (s *retentionSimulation) useRandomNode() (n int) {
	n = s.random.IntN(len(s.nodes))
	s.Installation = s.nodes[n]
	return n
}

func (s *retentionSimulation) trailOf(n int) string {
	return filepath.Join(s.options.Trails, strconv.Itoa(n))
}

// workFor leaves the delivery to the nodes, but gives each the chance once a day.
func (s *retentionSimulation) workFor(days int) {
	for range days {
		s.useRandomNode()
		s.calls = append(s.calls, s.encrypt(60)...)
		s.sh("keyward clock advance 24h")
		s.deliver()
	}
}

// deliver takes two turns, because each node copies what the other has just written.
func (s *retentionSimulation) deliver() {
	for _, node := range append(s.nodes, s.nodes[0]) {
		node.Shell(s.dir, "keyward admin trail deliver", "")
	}
}

func (s *retentionSimulation) lower() {
	s.retention(fmt.Sprintf("--days %d --yes", 2+s.random.IntN(2)))
	s.awaitPruning()
}

func (s *retentionSimulation) raise() {
	s.retention(fmt.Sprintf("--days %d --yes", []int{10, 90}[s.random.IntN(2)]))
}

// killWhilePruning also leaves events that are not delivered yet, and become too old meanwhile.
func (s *retentionSimulation) killWhilePruning() {
	s.retention("--days 2 --yes")
	s.calls = append(s.calls, s.encrypt(20)...)
	s.sh("keyward clock advance 47h")

	for _, node := range s.nodes {
		node.Kill()
	}
	for _, node := range s.nodes {
		node.Up()
	}
	s.deliver()
	s.awaitPruning()
}

// stayAway stops a node for longer than the retention, which is raised before its return. The node
// then gets the files that it has missed from the other one, as the manual says.
func (s *retentionSimulation) stayAway() {
	present := s.useRandomNode()
	absent := s.nodes[1-present]
	absent.Kill()

	s.retention("--days 2 --yes")
	for range 4 {
		s.calls = append(s.calls, s.encrypt(20)...)
		s.sh("keyward clock advance 24h; keyward admin trail deliver") // or a file could span two days
	}
	s.awaitPruning()
	s.raise()

	logged := len(absent.Log())
	absent.Up()
	s.deliver()
	if log := absent.Log()[logged:]; strings.Contains(log, "ERROR") {
		s.t.Errorf("the returning node raises an alarm:\n%s", log)
	}
	s.sh(fmt.Sprintf("cp --recursive --no-clobber %s/AWSLogs %s", s.trailOf(present), s.trailOf(1-present)))
}

// restore loses the database. The nodes keep their directories.
func (s *retentionSimulation) restore() {
	s.deliver()
	file := s.backUp("")
	for _, node := range s.nodes {
		node.Kill()
	}

	url := postgrestest.Database(s.t, "")
	s.sh(fmt.Sprintf(`keyward admin restore %s --database %q --seal-key "$SEAL_KEY"`, file, url))
	s.nodes = keywardtest.Nodes(s.t, url, 2, s.options)
	s.useRandomNode()
	s.connect(url)
}

func (s *retentionSimulation) check() {
	s.deliver()

	for n := range s.nodes {
		s.sh("keyward admin trail verify --trail " + s.trailOf(n) + s.location)

		copies := make(map[string]int)
		for _, record := range keywardtest.TrailRecords(s.t, s.trailOf(n)) {
			copies[record.RequestID]++
		}
		for _, id := range s.calls {
			if copies[id] != 1 {
				s.t.Fatalf("node %d has the event of request %s %d times", n, id, copies[id])
			}
		}
	}
}
