//go:build long

package faults

import (
	"context"
	"errors"
	"net/http"
	"net/url"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/hsm/addressbook"
	"keyward/internal/keywardtest"
	"keyward/internal/storage/postgrestest"
)

// nodes is the installation of TestNodes and TestMachines: nodes, and a database server with a synchronous standby. The network between a node and the
// database is a proxy.
type nodes struct {
	all      []*node
	database string // URL on the primary server
	primary  *postgrestest.Server
	standby  *postgrestest.Server // nil after a promotion
	next     atomic.Int64         // number of requests
	config   aws.Config           // for clients without a transport
	hsms     atomic.Pointer[[]addressbook.Entry]
}

type node struct {
	*keywardtest.Installation
	network  *postgrestest.Proxy
	endpoint atomic.Pointer[url.URL]
	paused   atomic.Bool
}

// TestNodes injects faults into two nodes of `keyward serve` and their database. Clients send each request to another node.
func TestNodes(t *testing.T) {
	r := newRun(t, *seed)
	r.startNodes(keywardtest.Options{}, keywardtest.Options{})
	r.actors = []actor{newKMSKeys(r)}
	r.actors = append(r.actors, newKMSKeys(r), &disabler{run: r, random: r.random()})
	r.injureNodes(nodeFaults)
}

// injureNodes injects faults of some kinds in rounds, while the actors work. After each round, nothing that was acknowledged may be lost.
func (r *run) injureNodes(kinds []kind) {
	ctx, cancel := context.WithCancel(r.t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer cancel()
	for _, a := range r.actors {
		workers.Go(func() { r.work(ctx, a) })
	}
	began := time.Now()
	for last := false; !last && !r.broken(); {
		for range 1 + r.schedule.random.IntN(3) {
			if s := r.schedule.nodeStep(kinds, len(r.nodes.all)); !r.broken() && !leftOut(string(s.kind)) {
				r.injectNode(ctx, s)
			}
		}
		last = time.Since(began) > faultTime(15*time.Second)
		if r.recoverNodes(ctx); r.broken() {
			break
		}
		r.load.Lock()
		for _, a := range r.actors {
			a.check(ctx, last)
		}
		r.load.Unlock()
	}
	for _, n := range r.nodes.all {
		n.Stop() // before the newest database server ends
	}
}

// startNodes starts a node for each of the options.
func (r *run) startNodes(all ...keywardtest.Options) {
	server := postgrestest.Start(r.t)
	n := &nodes{primary: server, database: server.Database(r.t, "")}
	n.standby = server.Standby(r.t)
	for i, o := range all {
		next := &node{network: postgrestest.NewProxy(r.t, n.database, nil)}
		if i == 0 {
			next.Installation = keywardtest.Nodes(r.t, next.network.URL, 1, o)[0]
		} else {
			next.Installation = n.all[0].Join(next.network.URL, o)
		}
		next.moved(r.t)
		n.all = append(n.all, next)
	}
	r.nodes, n.config = n, n.all[0].Config()
	r.api.Store(&api{n.client(n), cloudhsmv2.NewFromConfig(n.configOf(n))})
	patient := n.configOf(n)
	patient.Retryer = nil // the default retries
	r.reader = kms.NewFromConfig(patient)
}

// moved notes the node's endpoint, which changes with each start.
func (n *node) moved(t *testing.T) {
	at, err := url.Parse(n.Endpoint)
	if err != nil {
		t.Fatal(err)
	}
	n.endpoint.Store(at)
}

// RoundTrip sends each request to the next node, as a load balancer does.
func (n *nodes) RoundTrip(r *http.Request) (*http.Response, error) {
	return n.all[n.next.Add(1)%int64(len(n.all))].RoundTrip(r)
}

// RoundTrip sends a request to this node. Its signature is for the host that the client chose.
func (n *node) RoundTrip(r *http.Request) (*http.Response, error) {
	sent := r.Clone(r.Context())
	sent.Host, sent.URL.Host = r.URL.Host, n.endpoint.Load().Host
	return http.DefaultTransport.RoundTrip(sent)
}

// recoverNodes waits until every node serves changes, and all HSMs work.
func (r *run) recoverNodes(ctx context.Context) {
	r.injured.hangs.Wait()
	if r.nodes.standby == nil {
		r.nodes.standby = r.nodes.primary.Standby(r.t)
	}
	began := time.Now()
	var recovering sync.WaitGroup // at the same time, because a node's HSMs may wait for those of another one
	for _, n := range r.nodes.all {
		recovering.Go(func() {
			for err := errors.New("it has not answered"); err != nil; err = r.answers(ctx, n) {
				if time.Since(began) > recoveryTime {
					r.violation(faultSubject, "%v after the last fault, a node does not work: %v", recoveryTime, err)
					return
				}
			}
		})
	}
	recovering.Wait()
	if r.store != "" && !r.broken() {
		r.recoverMachines(ctx)
	}
	if !r.broken() {
		r.history.add(faultSubject, "all is well after %v", time.Since(began).Round(time.Millisecond))
	}
}

// answers starts a node again if it has ended, and makes a change with it.
func (r *run) answers(ctx context.Context, n *node) error {
	if n.Starting() {
		if err := n.Ready(); err != nil {
			n.Launch()
			return err
		}
		n.moved(r.t)
	}
	ctx, cancel := context.WithTimeout(ctx, kmsTime)
	defer cancel()
	_, err := r.nodes.client(n).CreateKey(ctx, &kms.CreateKeyInput{})
	if err != nil {
		<-time.After(pollEvery)
	}
	return err
}

// client returns a client of one node or of all.
func (n *nodes) client(of http.RoundTripper) *kms.Client { return kms.NewFromConfig(n.configOf(of)) }

func (n *nodes) configOf(of http.RoundTripper) aws.Config {
	config := n.config
	config.HTTPClient = &http.Client{Transport: of, Timeout: kmsTime / 2}
	return config
}
