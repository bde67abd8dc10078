//go:build long

package bench

import (
	"crypto/sha256"
	"crypto/tls"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	_ "github.com/jackc/pgx/v5/stdlib" // the driver "pgx"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
	"keyward/internal/storage/sqlite"
)

// BenchmarkRealistic runs a company's mix of calls over HTTPS against `keyward up` and against a node. It measures the CPU time of a call
// (cost_test.go), latencies with few connections, and the rate under a load without a pause (lasting_test.go). A throttled call fails the
// benchmark, like any other error.
func BenchmarkRealistic(b *testing.B) {
	r := &realistic{dir: b.TempDir()}
	r.tls = writePair(r.dir)
	r.client = &http.Client{Transport: &http.Transport{TLSClientConfig: r.tls, MaxIdleConnsPerHost: setupConns}}
	for _, kind := range []string{"up", "node"} {
		b.Run(kind, func(b *testing.B) {
			sites := []*site{r.start(b, kind, "")}
			for _, binary := range filepath.SplitList(os.Getenv(baselineVariable)) { // several compare ways to tune
				other := r.start(b, kind, binary)
				other.name += ", " + filepath.Base(binary)
				sites = append(sites, other)
			}
			b.Run("cost", func(b *testing.B) { r.compareCosts(b, sites, sites[0]) })
			b.Run("guardrails", func(b *testing.B) { r.compareGuardrails(b, kind, sites[0]) })
			for _, connections := range []int{1, 16} {
				b.Run(fmt.Sprintf("%d-connections", connections), func(b *testing.B) { r.compareLatencies(b, sites, connections) })
			}
			b.Run("lasting", func(b *testing.B) { r.sustainBesideVault(b, sites[0]) })
		})
	}
}

// realistic has what the servers of BenchmarkRealistic share.
type realistic struct {
	dir    string // has pairFile
	tls    *tls.Config
	client *http.Client
}

// site is a server with a company's keys and callers.
type site struct {
	*realistic
	company
	name, address string
	pids          []int

	// The bare server has none of these.
	admin    *aws.Config
	db       *sql.DB
	postgres *postgrestest.Server // of a node

	prepared [][]byte
	signed   time.Time
}

// start starts a program, or else this version.
func (r *realistic) start(b *testing.B, kind, binary string) *site {
	s := r.startEmpty(b, kind, binary)
	s.company = newCompany(b, *s.admin)
	return s
}

func (r *realistic) startEmpty(b *testing.B, kind, binary string) *site {
	s, pair := &site{realistic: r, name: kind}, filepath.Join(r.dir, pairFile)
	options := keywardtest.Options{Binary: binary, Args: []string{"--tls-cert", pair, "--tls-key", pair}}
	var i *keywardtest.Installation
	if kind == "up" {
		options.Args = append(options.Args, "--empty")
		i = keywardtest.Start(b, options)
		s.db = must.Get(sql.Open("sqlite", sqlite.URI(filepath.Join(i.Data, "keyward.db"), "mode=ro&_pragma=busy_timeout(10000)")))
	} else {
		s.postgres, options.Trails = postgrestest.Start(b, "fsync=on"), b.TempDir()
		url := s.postgres.Database(b, "")
		i = keywardtest.Nodes(b, url, 1, options)[0]
		s.db = must.Get(sql.Open("pgx", url))
	}
	b.Cleanup(func() { _ = s.db.Close() }) // only read
	s.address, s.pids, s.admin = strings.TrimPrefix(i.Endpoint, "https://"), processes(i), new(i.Config())
	s.admin.HTTPClient = r.client
	return s
}

// startBare starts a durable bare server whose requests and records are as long as those of like.
func (r *realistic) startBare(b *testing.B, like *site) *site {
	like.dial(b, 1).Close() // the newest event is one of the mix
	s := &site{realistic: r, company: company{like.keys, like.callers[:1]}, name: "durable bare"}
	recordSize := len(fmt.Sprintln(time.Now().UnixMilli(), newestEvent(b, *like.admin)))
	s.address, s.pids = startBare(b, netHTTPS, r.dir, s.callers[0], recordSize)
	return s
}

// resignAge is the age of requests at which they are signed again, so that they stay valid for two more minutes.
const resignAge = 3 * time.Minute

// dial opens connections, and makes a call on each, because keyward closes silent ones.
func (s *site) dial(b *testing.B, connections int) Load {
	if time.Since(s.signed) > resignAge {
		s.signed = time.Now()
		s.prepared = s.requests(b, s.client, s.address)
	}
	load := must.Get(Dial(b.Context(), &tls.Dialer{Config: s.tls}, s.address, s.prepared, connections))
	must.Get(load.Run(0))
	return load
}

// pack returns when all events are packed.
func (s *site) pack(b *testing.B) {
	if s.admin != nil {
		newestEvent(b, *s.admin)
	}
}

// deliver returns when all events are in log files.
func (s *site) deliver(b *testing.B) error {
	if s.admin == nil {
		return nil
	}
	return deliverTrail(b, s.client, "https", s.address, *s.admin)
}

func deliverTrail(b *testing.B, client *http.Client, scheme, address string, admin aws.Config) error {
	r, body := post(address, "/", map[string]any{})
	r.URL.Scheme = scheme
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	r.Header.Set("X-Amz-Target", operatorclient.Target+".DeliverTrail")
	credentials, hash := must.Get(admin.Credentials.Retrieve(b.Context())), fmt.Sprintf("%x", sha256.Sum256(body))
	if err := v4.NewSigner().SignHTTP(b.Context(), credentials, r, hash, operatorclient.SigningName, admin.Region, time.Now()); err != nil {
		return err
	}
	_, err := send(client, r)
	return err
}

// compareLatencies compares bursts of calls. The events are packed after each turn.
func (r *realistic) compareLatencies(b *testing.B, sites []*site, connections int) {
	var sides []*side
	for _, s := range slices.Backward(sites) {
		load := s.dial(b, connections)
		defer load.Close()
		sides = append(sides, &side{name: s.name, pids: s.pids, against: sides, load: func() Result {
			defer s.pack(b)
			return must.Get(load.Run(turn))
		}})
	}
	compare(b, sides...)
}
