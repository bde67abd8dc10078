//go:build long

// Package faults injects faults into an installation under load, and checks that nothing that was acknowledged is lost. For
// example, it kills, stops, adds and removes HSMs. `make faults` runs it for as long as you like.
//
// A run consists of rounds. In each, the schedule draws a few faults from the seed (schedule_test.go), and the run injects them
// under load (inject_test.go). Then the installation must recover in a limited time, and all actors check their data
// (recovery_test.go). Each kind of actor has a file of its own. register_test.go defines which values are allowed after a call whose
// outcome is unknown.
package faults

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/keywardtest"
)

var (
	seed   = flag.Uint64("seed", 1, "what the schedule of faults is drawn from")
	length = flag.Duration("for", 0, "how long faults are injected: 40 s, or 15 s into nodes and machines")
	// without narrows down what a violation needs. The rest of the schedule stays the same.
	without = flag.String("without", "", "kinds of faults and actors to leave out, separated by commas")
)

func leftOut(name string) bool { return slices.Contains(strings.Split(*without, ","), name) }

// current is the run whose summary is the last line of the output.
var current *run

// faultTime returns how long faults are injected. The usual time is for runs in which -for does not set it.
func faultTime(usual time.Duration) time.Duration { return cmp.Or(*length, usual) }

func TestMain(m *testing.M) {
	status := m.Run()
	keywardtest.Cleanup()
	if current != nil {
		fmt.Println(current)
	}
	os.Exit(status)
}

func TestFaults(t *testing.T) {
	t.Parallel()
	r := start(t, *seed)
	ctx, cancel := context.WithCancel(t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	for _, a := range r.actors {
		workers.Go(func() { r.work(ctx, a) })
	}
	for last := false; !last && !r.broken(); {
		round := r.schedule.round()
		r.most = round.most
		for _, step := range round.steps {
			if !r.broken() {
				r.inject(ctx, step)
			}
		}
		last = r.elapsed() > faultTime(40*time.Second)
		r.recoverAndCheck(ctx, last)
	}
	if r.broken() {
		r.installation.Kill() // preserves the folder for analysis
		return
	}
	r.installation.CheckRecords()
}

// createActors creates the actors.
func (r *run) createActors() {
	ctx, cancel := context.WithTimeout(r.t.Context(), kmsTime)
	defer cancel()
	store, err := r.keyStore(ctx)
	if err != nil {
		r.t.Fatal(err)
	}
	r.store = aws.ToString(store.CustomKeyStoreId)
	if _, err := r.describe(ctx); err != nil {
		r.t.Fatal(err)
	}
	for _, post := range []struct {
		name string
		fill func(*run) actor
	}{
		{"application", func(r *run) actor { return newKMSKeys(r) }},
		{"second-application", func(r *run) actor { return newKMSKeys(r) }},
		{"administrator", func(r *run) actor { return newUsers(r) }},
		{"guesser", func(r *run) actor { return newGuesser(r) }},
		{"crypto-user", func(r *run) actor { return newHSMKeys(r) }},
		{"signer", func(r *run) actor { return newSigner(r) }},
		{"restorer", func(r *run) actor { r.restorer = newRestorer(r); return r.restorer }},
	} {
		if !leftOut(post.name) {
			r.actors = append(r.actors, post.fill(r))
		}
	}
}
