//go:build long

package bench

import (
	"context"
	"crypto/tls"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"keyward/internal/base/delay"
	"keyward/internal/keywardtest/acmetest"
	"keyward/internal/keywardtest/must"
)

const (
	lastingTurn = 3 * time.Second // an iteration; 20 are 60 seconds
	vaultTime   = 8 * time.Second // before keyward's run, and again after it
	// deliveryPause replaces the five minutes between two deliveries, so that a short run has their share of the work.
	deliveryPause = 3 * time.Second
)

// sustainBesideVault loads a site without a pause, so it must pack and deliver events while it serves calls. The time for the last events
// counts as part of the load. Vault's two rates show how steady the machine was. The CPU time of a node leaves out PostgreSQL.
func (r *realistic) sustainBesideVault(b *testing.B, s *site) {
	ours, theirs := &side{name: s.name, pids: s.pids}, &side{}
	runVault := r.vaultRunner(b, theirs)
	s.signed = time.Time{} // new signatures last for the whole run
	load := s.dial(b, *connections)
	defer load.Close()
	if err := s.deliver(b); err != nil { // the events of earlier loads
		b.Fatal(err)
	}
	stolen := watchSteal(b)
	runVault()
	ours.count(b, func() { s.sustain(b, load, ours) })
	runVault()
	if theirs.results == nil {
		report(b, stolen(), []*side{ours})
		return
	}
	report(b, stolen(), []*side{ours, theirs})
	b.Logf("%.2f times the rate of Vault, which served %.0f calls/s before and %.0f after",
		ours.rate()/theirs.rate(), theirs.results[0].PerSecond(), theirs.results[1].PerSecond())
}

// sustain runs the load, and adds its results to a side. It prints the backlog, which the background and deliveries pack.
func (s *site) sustain(b *testing.B, load Load, to *side) {
	loading, end := context.WithCancel(b.Context())
	defer end()
	var deliveries errgroup.Group
	deliveries.Go(func() error {
		for delay.Sleep(loading, deliveryPause) {
			if err := s.deliver(b); err != nil {
				return err
			}
		}
		return s.deliver(b)
	})
	var backlog []int
	events, began := s.packed(b), time.Now()
	for b.Loop() {
		result := must.Get(load.Run(lastingTurn))
		to.results, events = append(to.results, result), events+result.Calls
		backlog = append(backlog, events-s.packed(b))
	}
	end()
	if err := deliveries.Wait(); err != nil {
		b.Fatal(err)
	}
	_, elapsed := to.total()
	to.owed = time.Since(began) - elapsed
	var peaks []int
	for quarter := range slices.Chunk(backlog, (len(backlog)+3)/4) {
		peaks = append(peaks, slices.Max(quarter))
	}
	b.Logf("most waiting events in each quarter: %v; the rate includes %.1f s to count them and to deliver the rest", peaks, to.owed.Seconds())
}

// packed returns the number of events that are packed.
func (s *site) packed(b *testing.B) (events int) {
	err := s.db.QueryRowContext(b.Context(), `SELECT sum(count) FROM trail_segment`).Scan(&events)
	return must.Get(events, err)
}

// vaultRunner starts Vault, and returns a function that adds a result to a side. It does nothing if Vault is not installed.
func (r *realistic) vaultRunner(b *testing.B, to *side) func() {
	address, config := acmetest.FreeAddress(b), filepath.Join(r.dir, "vault.json")
	text := fmt.Appendf(nil, `{"listener":[{"tcp":{"address":%q,"tls_cert_file":%q,"tls_key_file":%[2]q}}]}`, address, filepath.Join(r.dir, pairFile))
	v := startVault(b, "-config", must.Get(config, os.WriteFile(config, text, 0o600)))
	if v == nil {
		return func() {}
	}
	to.name, to.pids = v.name, v.pids
	requests := v.requests()
	return func() {
		load := must.Get(Dial(b.Context(), &tls.Dialer{Config: r.tls}, address, requests, *connections))
		defer load.Close()
		to.count(b, func() { to.results = append(to.results, must.Get(load.Run(vaultTime))) })
	}
}
