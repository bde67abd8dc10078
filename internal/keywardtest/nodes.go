package keywardtest

import (
	"bytes"
	"cmp"
	"crypto/rand"
	"maps"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
)

// Nodes runs `keyward serve` count times on one PostgreSQL database. All start at the same time. The processes end like those of Start.
// Installation.Shell sets the variables DATABASE and SEAL_KEY, for commands that need them.
func Nodes(t testing.TB, database string, count int, o Options) []*Installation {
	t.Helper()
	return NodesAt(t, slices.Repeat([]string{database}, count), o)
}

// NodesAt is Nodes with a URL for each node. All must lead to the same database.
func NodesAt(t testing.TB, databases []string, o Options) []*Installation {
	t.Helper()
	if o.Seal == "" {
		o.Seal = filepath.Join(t.TempDir(), "seal.key")
		key := make([]byte, 32)
		_, _ = rand.Read(key) // never fails
		if err := os.WriteFile(o.Seal, key, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	nodes := make([]*Installation, len(databases))
	for n := range nodes {
		options := o
		if o.Trails != "" {
			options.Args = append(slices.Clip(o.Args), "--trail", filepath.Join(o.Trails, strconv.Itoa(n)))
		}
		if o.Machines != "" {
			options.Args = append(slices.Clip(options.Args), "--hsms", filepath.Join(o.Machines, strconv.Itoa(n)))
		}
		if o.Outages != "" {
			options.Args = append(slices.Clip(options.Args), "--outage-dir", filepath.Join(o.Outages, strconv.Itoa(n)))
		}
		nodes[n] = launchNode(t, databases[n], options)
	}
	for _, node := range nodes {
		node.AwaitReady()
	}
	environment := recoverAccess(t, o.Binary, databases[0], o.Seal)
	for _, node := range nodes {
		maps.Copy(node.env, environment)
	}
	return nodes
}

// Join starts another node of the installation, and waits until it is ready. Without o.Seal, it has the same seal.
func (i *Installation) Join(database string, o Options) *Installation {
	i.T.Helper()
	o.Seal = cmp.Or(o.Seal, i.options.Seal)
	node := launchNode(i.T, database, o)
	node.env = maps.Clone(i.env)
	node.env["DATABASE"] = database
	node.AwaitReady()
	return node
}

func launchNode(t testing.TB, database string, o Options) *Installation {
	t.Helper()
	node := PrepareNode(t, database, o)
	node.Launch()
	return node
}

// PrepareNode is Prepare for `keyward serve`. o.Seal is required. The node's clients have no access key.
func PrepareNode(t testing.TB, database string, o Options) *Installation {
	t.Helper()
	o.Data = t.TempDir() // stays empty
	o.command = []string{"serve", "--database", database, "--seal-key", o.Seal, "--drain", "0s"}
	node := Prepare(t, o)
	node.env = map[string]string{"DATABASE": database, "SEAL_KEY": o.Seal}
	return node
}

// CreateKeyStore creates the key store Payments over three machines, and returns its ID. The folder payments in dir has the password of the
// HSMs' administrator. Commands of cloudhsm-cli need dir as their HOME.
func (i *Installation) CreateKeyStore(dir string) string {
	i.T.Helper()
	i.Await("three machines", func() bool { return strings.Count(i.Shell(dir, "keyward admin hsm-hosts", ""), " ready ") == 3 })
	return regexp.MustCompile(`cks-\w+`).FindString(i.Shell(dir, "HOME=$PWD keyward admin create-key-store Payments --hsms 3 --to payments", ""))
}

// Balance returns an installation whose endpoint passes each request to another node, whatever the connection.
func Balance(t testing.TB, nodes []*Installation) *Installation {
	t.Helper()
	var requests atomic.Int64
	balancer := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		node := nodes[int(requests.Add(1))%len(nodes)]
		r.Out.URL.Scheme, r.Out.URL.Host, _ = strings.Cut(node.Endpoint, "://")
		r.Out.Host = r.In.Host // which is signed
	}})
	t.Cleanup(balancer.Close)
	all := *nodes[0]
	all.Endpoint, all.env = balancer.URL, maps.Clone(all.env)
	all.env["AWS_ENDPOINT_URL"] = all.Endpoint
	return &all
}

// recoverAccess returns a shell's variables with a new access key.
func recoverAccess(t testing.TB, binary, database, seal string) map[string]string {
	t.Helper()
	if binary == "" {
		binary = Binary(t)
	}
	command := exec.Command(binary, "admin", "recover", "--database", database, "--seal-key", seal)
	var stderr bytes.Buffer
	command.Stderr = &stderr
	out, err := command.Output()
	if err != nil {
		t.Fatalf("keyward admin recover: %v\n%s", err, &stderr)
	}
	return variables(t, string(out))
}
