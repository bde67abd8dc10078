//go:build long

// Package disasters puts a key store on three machines through a series of bad days. After each day, an operator runs only the commands
// that keyward prints. The rules are in model_test.go and green_test.go, the days are in days_test.go, and the operator is in
// operator_test.go.
package disasters

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/storage/postgrestest"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed")
	seeds     = flag.Uint64("seeds", 3, "the number of seeds")
	length    = flag.Int("days", third, "the number of days for each seed")
	only      = flag.String("only", "", "names of days, separated by commas, instead of those that the seed draws")
	patience  = flag.Duration("patience", 3*time.Minute, "the limit of each wait; the default allows for a busy machine")
)

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

func TestDisasters(t *testing.T) {
	keywardtest.NeedTools(t)
	if _, err := exec.LookPath("promtool"); err != nil {
		t.Skip("promtool is not installed; make long-tests installs it")
	}
	if !keywardtest.InOwnNetwork(t) {
		return
	}
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			plan := draw(seed, *length)
			if *only != "" {
				plan = named(t, strings.Split(*only, ","))
			}
			r := begin(t, seed)
			for n, d := range plan {
				t.Logf("%s day %d: %s", time.Now().Format(time.TimeOnly), n+1, d.name)
				r.printed.Reset()
				d.happen(r)
				if r.red() != nil {
					r.repair()
					r.turnGreen()
				}
				r.prove()
				r.repair()
				r.createKeys()
			}
			r.Nodes[0].CheckRecords()
		})
	}
}

// third is a third of the number of days, rounded up.
var third = (len(days) + 2) / 3

// draw deals days from shuffled decks. The seeds 0 to 2, 3 to 5 and so on share their first deck, so that three short runs include every day.
func draw(seed uint64, n int) []day {
	shuffled := func(random *rand.Rand) []day {
		deck := slices.Clone(days)
		random.Shuffle(len(deck), func(a, b int) { deck[a], deck[b] = deck[b], deck[a] })
		return deck
	}
	plan := shuffled(rand.New(rand.NewPCG(seed/3, 0)))[int(seed%3)*third:]
	for random := rand.New(rand.NewPCG(seed, 1)); len(plan) < n; {
		plan = append(plan, shuffled(random)...)
	}
	return plan[:n]
}

func named(t *testing.T, names []string) (plan []day) {
	for _, name := range names {
		at := slices.IndexFunc(days, func(d day) bool { return d.name == name })
		if at < 0 {
			t.Fatalf("no day is named %q", name)
		}
		plan = append(plan, days[at])
	}
	return plan
}

// run is an installation with its model.
type run struct {
	*sitetest.Site
	cluster  string // its ID
	random   *rand.Rand
	zones    map[*sitetest.Node]string
	keys     model
	givenUp  []string // the KMS keys that the first rule has allowed to be lost
	proxy    *keywardtest.Proxy
	external external
	dump     saved           // the newest dump of the database
	file     saved           // the newest file of keyward admin backup
	restored string          // the file and the seal key that proveBackup has tried last
	printed  strings.Builder // the output of today's commands
}

// begin starts an installation that has a backup file, a dump, and keys that are newer than both.
func begin(t *testing.T, seed uint64) *run {
	proxy := keywardtest.NewProxy(t)
	r := &run{Site: sitetest.New(t, false, append(proxy.Flags(), "--xks-timeout", "30s")...), proxy: proxy, random: rand.New(rand.NewPCG(seed, 2)), keys: model{}}
	r.zones = map[*sitetest.Node]string{r.Nodes[0]: "a", r.Nodes[1]: "b", r.Nodes[2]: "c"}
	r.Shell(`keyward admin mark-as-test --yes --database "$DATABASE" --seal-key "$SEAL_KEY"`) // see passThreeMinutes
	r.Shell("keyward cloudhsm-cli user create --username web --role crypto-user --password password1")
	r.cluster = *r.Cluster().ClusterId
	r.addExternalStore()
	r.createKeys()
	r.save()
	r.createKeys()
	return r
}
