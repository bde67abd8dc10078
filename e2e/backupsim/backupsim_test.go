//go:build long

// Package backupsim puts the backups of one host through a seeded series of days. After each step,
// it checks that green means proved:
//
//  1. Whenever the doctor says that everything is saved, a restore from the destination has the
//     model's keys and makes its access decisions.
//  2. Whenever a restore omits something that the destination has, it says so.
//  3. A bucket restores to each earlier proved state, and routine retention causes no warning.
//  4. No ciphertext is lost while its key material is in a remaining backup: deleted and stranded
//     keys return.
//
// The model is in model_test.go, the rules are in rules_test.go, and the days are in days_test.go.
package backupsim

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/s3test"
)

var (
	firstSeed = flag.Uint64("seed", 1, "the first seed")
	seeds     = flag.Uint64("seeds", 2, "the number of seeds")
	only      = flag.String("only", "", "names of days, separated by commas, instead of all of them")
)

func TestMain(m *testing.M) {
	defer keywardtest.Cleanup()
	m.Run()
}

// TestShort has a day for each promise, and no HSMs.
func TestShort(t *testing.T) {
	t.Parallel()
	simulate(t, 0, nil, []string{"changes", "lost-files", "rehearsal", "older-file", "corrupted-nightly"}, "--empty")
}

// TestSeeds has every day once, in an order that depends on the seed.
func TestSeeds(t *testing.T) {
	t.Parallel()
	simulateSeeds(t, days, func(*testing.T) *s3test.Server { return nil })
}

// TestBucket is TestSeeds with a versioned bucket, and without HSMs.
func TestBucket(t *testing.T) {
	t.Parallel()
	simulateSeeds(t, slices.Concat(days, bucketDays), func(t *testing.T) *s3test.Server {
		server := s3test.Start(t)
		server.EnableVersioning()
		return server
	}, "--empty")
}

func simulateSeeds(t *testing.T, days []day, start func(*testing.T) *s3test.Server, args ...string) {
	for seed := *firstSeed; seed < *firstSeed+*seeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			if *only != "" {
				simulate(t, seed, start(t), strings.Split(*only, ","), args...)
				return
			}

			var plan []string
			for _, d := range days {
				plan = append(plan, d.name)
			}
			rand.New(rand.NewPCG(seed, 0)).Shuffle(len(plan), func(a, b int) { plan[a], plan[b] = plan[b], plan[a] })
			simulate(t, seed, start(t), plan, args...)
		})
	}
}

func simulate(t *testing.T, seed uint64, server *s3test.Server, plan []string, args ...string) {
	h := startHost(t, rand.New(rand.NewPCG(seed, 1)), server, args)
	h.settle()

	days := slices.Concat(days, bucketDays)
	for n, name := range plan {
		at := slices.IndexFunc(days, func(d day) bool { return d.name == name })
		if at < 0 {
			t.Fatalf("no day is named %q", name)
		}

		t.Logf("%s day %d: %s", time.Now().Format(time.TimeOnly), n+1, name)
		days[at].happen(h)
		h.settle()
	}
}
