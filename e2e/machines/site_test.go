//go:build long

// Package machines tests key stores whose HSMs run on the machines of several nodes.
//
// A machine is a node with its HSMs. A proxy is its network to the database, and a frozen machine is one without power. e2e/faults also cuts
// the network between machines. Limits of time are three times those of docs/high-availability/hsm-hosts.md, because the tests' machine may be busy.
package machines

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/sitetest"
	"keyward/internal/storage/postgrestest"
)

var full = flag.Bool("full", false, "repeat and wait as long as the limits of keyward need, which takes a quarter of an hour or more")

// choose returns the first value, or the second with -full.
func choose[T any](short, long T) T {
	if *full {
		return long
	}
	return short
}

func TestMain(m *testing.M) { postgrestest.Main(m, keywardtest.Cleanup) }

// site adds the steps of this package's tests to a sitetest.Site.
type site struct{ *sitetest.Site }

type node = sitetest.Node

// newSite starts a site. With -full, its clients retry nothing.
func newSite(t *testing.T) *site { return &site{sitetest.New(t, *full)} }

// exclusions returns how often any node has excluded an HSM.
func (s *site) exclusions() (count int) {
	for _, n := range s.Nodes {
		count += strings.Count(n.Log(), "is fenced")
	}
	return count
}

// pace is the time between the calls of a client. It leaves the processors to the HSMs.
const pace = 25 * time.Millisecond

// keepUsing uses the key at some nodes until end is called. No call may fail.
func (s *site) keepUsing(nodes ...*node) (end func()) {
	ctx, cancel := context.WithCancel(s.Context())
	var clients sync.WaitGroup
	for _, n := range nodes {
		client := n.KMS()
		clients.Go(func() {
			for tick := time.Tick(pace); ctx.Err() == nil; <-tick {
				if err := s.Use(client, s.Key); err != nil && s.Context().Err() == nil {
					s.Errorf("%s: %v", *client.Options().BaseEndpoint, err)
					return
				}
			}
		})
	}
	end = func() { cancel(); clients.Wait() }
	s.Cleanup(end)
	return end
}

// metrics returns the metrics of a node.
func (s *site) metrics(n *node) string {
	s.Helper()
	answer, err := http.Get(n.Endpoint + "/metrics")
	s.Must(err)
	text, err := io.ReadAll(answer.Body)
	_ = answer.Body.Close() // read
	s.Must(err)
	return string(text)
}

// holder waits until a node has a lease, and returns it.
func (s *site) holder(lease string) (found *node) {
	s.Helper()
	s.Await("a node to have the lease "+lease, func() bool {
		for _, found = range s.Nodes {
			if strings.Contains(s.metrics(found), `keyward_lease_held{lease="`+lease+`"} 1`) {
				return true
			}
		}
		return false
	})
	return found
}

// sessions returns the metric of a node that is logged in to a number of HSMs.
func (s *site) sessions(hsms int) string {
	return fmt.Sprintf("keyward_key_store_reachable_hsms{key_store=%q} %d\n", s.Store, hsms)
}

// awaitSessions waits until some nodes are logged in to a number of HSMs.
func (s *site) awaitSessions(hsms int, nodes ...*node) {
	s.Helper()
	want := s.sessions(hsms)
	for _, n := range nodes {
		s.Await(want, func() bool { return strings.Contains(s.metrics(n), want) })
	}
}
