//go:build long

// Package machines tests key stores whose HSMs run on the machines of several nodes.
//
// A machine is a node with its HSMs. A proxy is its network to the database, and a frozen machine is one without power. e2e/faults also cuts
// the network between machines. Limits of time are three times those of docs/many-nodes.md, because the tests' machine may be busy.
package machines

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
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

// site is an installation with a key store over three machines, and a key in it. Its methods ask the first node.
type site struct {
	*testing.T
	dir, database string
	nodes         []*node
	store, key    string
}

type node struct {
	*keywardtest.Installation
	network *postgrestest.Proxy
	folder  string // for HSMs
}

// Config lets clients repeat calls that end with status 500, as they do when a busy machine delays the database for a second. They repeat no
// use of a key that the HSMs refuse. With -full, they repeat nothing.
func (n *node) Config() aws.Config { return choose(n.DrillConfig(), n.Installation.Config()) }

func (n *node) KMS() *kms.Client             { return kms.NewFromConfig(n.Config()) }
func (n *node) CloudHSM() *cloudhsmv2.Client { return cloudhsmv2.NewFromConfig(n.Config()) }

// newSite starts three machines one after the other, so that they have the zones a, b and c, and the first has all leases.
func newSite(t *testing.T) *site {
	s := &site{T: t, dir: t.TempDir(), database: postgrestest.Database(t, "")}
	network := postgrestest.NewProxy(t, s.database, nil)
	first := keywardtest.Nodes(t, network.URL, 1, keywardtest.Options{Machines: s.dir})[0]
	s.nodes = []*node{{first, network, filepath.Join(s.dir, "0")}}
	s.join(t.TempDir())
	s.join(t.TempDir())
	s.store = first.CreateKeyStore(s.dir)
	s.key = s.mustCreate(s.nodes[0])
	return s
}

// join adds a node. With a folder, it runs HSMs.
func (s *site) join(folder string, args ...string) *node {
	s.Helper()
	if folder != "" {
		args = append(args, "--hsms", folder)
	}
	network := postgrestest.NewProxy(s, s.database, nil)
	n := &node{s.nodes[0].Join(network.URL, keywardtest.Options{Args: args}), network, folder}
	s.nodes = append(s.nodes, n)
	return n
}

// ask makes n the first node.
func (s *site) ask(n *node) {
	at := slices.Index(s.nodes, n)
	s.nodes[0], s.nodes[at] = n, s.nodes[0]
}

// others returns all nodes but one.
func (s *site) others(n *node) []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(other *node) bool { return other == n })
}

func (s *site) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// shell runs a script as the operator who created the key store.
func (s *site) shell(script string) string {
	s.Helper()
	return s.nodes[0].Shell(s.dir, "export HOME=$PWD CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat payments/admin-password 2>/dev/null)\n"+script, "")
}

func (s *site) await(what string, reached func() bool) {
	s.Helper()
	s.nodes[0].Await(what, reached)
}

func (s *site) awaitMachines(ready int) {
	s.Helper()
	s.await(fmt.Sprint(ready, " machines to be ready"), func() bool { return strings.Count(s.shell("keyward admin machines"), " ready ") == ready })
}

// cluster returns the key store's cluster. It is empty if the node does not answer.
func (s *site) cluster() hsmtypes.Cluster {
	page, err := s.nodes[0].CloudHSM().DescribeClusters(s.Context(), &cloudhsmv2.DescribeClustersInput{})
	if err != nil {
		return hsmtypes.Cluster{}
	}
	return page.Clusters[0]
}

// active returns the number of active HSMs.
func (s *site) active() int {
	return len(slices.DeleteFunc(s.cluster().Hsms, func(h hsmtypes.Hsm) bool { return h.State != hsmtypes.HsmStateActive }))
}

func (s *site) awaitActive(hsms int) {
	s.Helper()
	s.await(fmt.Sprint(hsms, " active HSMs"), func() bool { return s.active() == hsms })
}

// exclusions returns how often any node has excluded an HSM.
func (s *site) exclusions() (count int) {
	for _, n := range s.nodes {
		count += strings.Count(n.Log(), "is fenced")
	}
	return count
}

func (s *site) describeStore() (types.CustomKeyStoresListEntry, error) {
	page, err := s.nodes[0].KMS().DescribeCustomKeyStores(s.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &s.store})
	if err != nil {
		return types.CustomKeyStoresListEntry{}, err
	}
	return page.CustomKeyStores[0], nil
}

func (s *site) awaitStore(state types.ConnectionStateType) {
	s.Helper()
	s.await("the key store to be "+string(state), func() bool {
		store, _ := s.describeStore() // an error has no state
		return store.ConnectionState == state
	})
}

func (s *site) disconnect() {
	s.Helper()
	_, err := s.nodes[0].KMS().DisconnectCustomKeyStore(s.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &s.store})
	s.must(err)
	s.awaitStore(types.ConnectionStateTypeDisconnected)
}

// setPassword waits until kmsuser is logged out, and changes its password in the cluster.
func (s *site) setPassword(password string) {
	s.Helper()
	s.await("the logins of kmsuser to end", func() bool {
		return s.shell("keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password "+password+" >&2 || echo refused") == ""
	})
}

// connect gives KMS a password, and begins to connect.
func (s *site) connect(password string) {
	s.Helper()
	client := s.nodes[0].KMS()
	_, err := client.UpdateCustomKeyStore(s.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: &s.store, KeyStorePassword: &password})
	s.must(err)
	_, err = client.ConnectCustomKeyStore(s.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: &s.store})
	s.must(err)
}

// create creates a key in the key store.
func (s *site) create(client *kms.Client) (id string, err error) {
	made, err := client.CreateKey(s.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &s.store})
	if err != nil {
		return "", err
	}
	return *made.KeyMetadata.KeyId, nil
}

func (s *site) mustCreate(n *node) string {
	s.Helper()
	id, err := s.create(n.KMS())
	s.must(err)
	return id
}

// use encrypts and decrypts with a key.
func (s *site) use(client *kms.Client, key string) error {
	box, err := client.Encrypt(s.Context(), &kms.EncryptInput{KeyId: &key, Plaintext: []byte("a")})
	if err != nil {
		return err
	}
	_, err = client.Decrypt(s.Context(), &kms.DecryptInput{CiphertextBlob: box.CiphertextBlob})
	return err
}

// awaitUse waits until all nodes can use the key.
func (s *site) awaitUse(when string) {
	s.Helper()
	for _, n := range s.nodes {
		s.await("the key to be usable "+when, func() bool { return s.use(n.KMS(), s.key) == nil })
	}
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
				if err := s.use(client, s.key); err != nil && s.Context().Err() == nil {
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
	s.must(err)
	text, err := io.ReadAll(answer.Body)
	_ = answer.Body.Close() // read
	s.must(err)
	return string(text)
}

// holder waits until a node has a lease, and returns it.
func (s *site) holder(lease string) (found *node) {
	s.Helper()
	s.await("a node to have the lease "+lease, func() bool {
		for _, found = range s.nodes {
			if strings.Contains(s.metrics(found), `keyward_lease_held{lease="`+lease+`"} 1`) {
				return true
			}
		}
		return false
	})
	return found
}

// awaitSessions waits until some nodes are logged in to a number of HSMs.
func (s *site) awaitSessions(hsms int, nodes ...*node) {
	s.Helper()
	want := fmt.Sprintf("keyward_key_store_reachable_hsms{key_store=%q} %d\n", s.store, hsms)
	for _, n := range nodes {
		s.await(want, func() bool { return strings.Contains(s.metrics(n), want) })
	}
}
