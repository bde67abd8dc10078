//go:build long

package fleet

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	api "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/base/arn"
	"keyward/internal/base/secret"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/cloudhsm"
	"keyward/internal/services/network"
	"keyward/internal/storage/sqlite"
)

func TestMain(m *testing.M) {
	status := m.Run()
	keywardtest.Cleanup()
	os.Exit(status)
}

// maxWait limits every wait in these tests. On a quiet machine, each takes a few seconds at most.
const maxWait = 60 * time.Second

var scope = arn.Scope{Account: "111122223333", Region: "us-east-1"}

// clearSealer does not encrypt. The package of the root key has its own tests.
type clearSealer struct{}

func (clearSealer) Derive(string) secret.Bytes { panic("the service derives no key") }

func (clearSealer) Seal(_ string, plaintext []byte) ([]byte, error) {
	return slices.Clone(plaintext), nil
}
func (clearSealer) Open(_ string, sealed []byte) ([]byte, error) { return slices.Clone(sealed), nil }

// installation is a control plane with real HSM processes. It can be stopped and started again on the same directory.
type installation struct {
	testing.TB
	dir     string
	block   netip.Prefix
	timing  cloudhsm.Timing
	db      *sqlite.DB
	network *network.Service
	service *cloudhsm.Service
	// current and book are for goroutines of clients, which continue while a restart replaces the service.
	current atomic.Pointer[cloudhsm.Service]
	book    atomic.Pointer[addressbook.Book]
	fleet   *Fleet
	rows    map[string]operation.Row
	stop    func()
}

// newInstallation starts an installation and makes the test parallel, because the tests mostly wait for HSMs.
func newInstallation(t *testing.T, timing ...cloudhsm.Timing) *installation {
	t.Parallel()
	return startInstallation(t, timing...)
}

func startInstallation(t testing.TB, timing ...cloudhsm.Timing) *installation {
	w := &installation{TB: t, dir: t.TempDir()}
	for _, w.timing = range timing {
	}
	w.block = network.LoopbackBlock()
	logs.Files(t, w.dir, "hsms/*/hsm.log")
	w.start(true)
	t.Cleanup(func() { w.stop() })
	return w
}

func (w *installation) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *installation) openDatabase(create bool) {
	w.Helper()
	var err error
	w.db, err = sqlite.Open(context.Background(), filepath.Join(w.dir, "keyward.db"), sqlite.Options{Create: create})
	w.must(err)
}

// start opens the database and starts all services.
func (w *installation) start(create bool) {
	w.Helper()
	w.openDatabase(create)
	w.network = network.New(network.Config{Store: w.db.Network(), Now: time.Now, DefaultBlock: func() netip.Prefix { return w.block }})
	authority, err := cloudhsm.OpenAuthority(context.Background(), w.db, clearSealer{}, time.Now)
	w.must(err)
	log := slog.New(slog.NewTextHandler(w.Output(), nil))
	w.fleet, err = New(Config{
		Dir: w.dir, Executable: []string{keywardtest.Binary(w), "hsm"}, Authority: authority, Log: log, Settings: w.db, Backups: w.db.CloudHSM(),
		Home:           scope,
		PlatformSecret: func(id string) ([]byte, error) { return fmt.Appendf(nil, "%-32.32s", id), nil },
	})
	w.must(err)
	w.service = cloudhsm.New(cloudhsm.Config{
		Store: w.db.CloudHSM(), Network: w.network, Fleet: w.fleet, Authority: authority, Timing: w.timing,
		Quotas: cloudhsm.Quotas{Hsms: 12}, Now: time.Now, Log: log,
	})
	w.current.Store(w.service)
	w.book.Store(w.fleet.Addresses())
	w.rows = make(map[string]operation.Row)
	for _, row := range append(w.service.API().Rows, w.network.API().Rows...) {
		w.rows[row.Name] = row
	}
	ctx, cancel := context.WithCancel(context.Background())
	var work sync.WaitGroup
	work.Go(func() { w.service.Run(ctx) })
	w.stop = func() {
		w.stop = func() {}
		cancel()
		work.Wait()
		w.must(w.fleet.Close())
		w.must(w.db.Close())
	}
}

// restart stops the whole installation in order and starts it again.
func (w *installation) restart() {
	w.Helper()
	w.stop()
	w.start(false)
}

// call calls an API operation.
func call[Out any](w *installation, name string, in any) (*Out, error) {
	c := &operation.Call{Scope: scope, Time: time.Now(), Event: &audit.Event{ID: "event", Name: name, Time: time.Now()}}
	out, err := w.rows[name].Invoke(context.Background(), c, in)
	if err != nil {
		return nil, err
	}
	return out.(*Out), nil
}

func mustCall[Out any](w *installation, name string, in any) *Out {
	w.Helper()
	out, err := call[Out](w, name, in)
	if err != nil {
		w.Fatalf("%s: %v", name, err)
	}
	return out
}

func (w *installation) subnets() []string {
	w.Helper()
	ids, err := w.network.DefaultSubnets(context.Background(), scope)
	w.must(err)
	return ids
}

func (w *installation) createCluster() string {
	w.Helper()
	out := mustCall[api.CreateClusterOutput](w, "CreateCluster", &api.CreateClusterInput{
		HsmType: aws.String("hsm2m.medium"), Mode: types.ClusterModeFips, SubnetIds: w.subnets(),
	})
	id := *out.Cluster.ClusterId
	w.await(id, "settles", inState(types.ClusterStateUninitialized))
	return id
}

// createHsm creates an HSM in zone a, b or c.
func (w *installation) createHsm(cluster, zone string) string {
	w.Helper()
	out := mustCall[api.CreateHsmOutput](w, "CreateHsm", &api.CreateHsmInput{
		ClusterId: &cluster, AvailabilityZone: aws.String(scope.Region + zone),
	})
	if out.Hsm.State != types.HsmStateCreateInProgress || aws.ToString(out.Hsm.EniIp) == "" {
		w.Fatalf("a new HSM is %s at %q", out.Hsm.State, aws.ToString(out.Hsm.EniIp))
	}
	return *out.Hsm.HsmId
}

func (w *installation) describe(cluster string) types.Cluster {
	w.Helper()
	out := mustCall[api.DescribeClustersOutput](w, "DescribeClusters", &api.DescribeClustersInput{
		Filters: map[string][]string{"clusterIds": {cluster}},
	})
	if len(out.Clusters) != 1 {
		w.Fatalf("%d clusters %s", len(out.Clusters), cluster)
	}
	return out.Clusters[0]
}

// await polls DescribeClusters, like a customer, until holds returns true.
func (w *installation) await(cluster, what string, holds func(types.Cluster) bool) types.Cluster {
	w.Helper()
	var c types.Cluster
	reached := func() bool {
		c = w.describe(cluster)
		return holds(c)
	}
	if !wait.Poll(maxWait, reached) {
		wait.Timeout(w, "waiting until the cluster %s: it is %s with %s", what, c.State, hsmsText(c))
	}
	return c
}

func hsmsText(c types.Cluster) (text string) {
	for _, h := range c.Hsms {
		text += fmt.Sprintf("[%s %s %s] ", *h.HsmId, h.State, aws.ToString(h.StateMessage))
	}
	return text
}

func inState(s types.ClusterState) func(types.Cluster) bool {
	return func(c types.Cluster) bool { return c.State == s }
}

// active matches a cluster that has exactly these HSMs, all ACTIVE, and is not being updated.
func active(ids ...string) func(types.Cluster) bool {
	return func(c types.Cluster) bool {
		for _, h := range c.Hsms {
			if h.State != types.HsmStateActive || !slices.Contains(ids, *h.HsmId) {
				return false
			}
		}
		return len(c.Hsms) == len(ids) && c.State != types.ClusterStateUpdateInProgress
	}
}

func hsmInState(id string, s types.HsmState) func(types.Cluster) bool {
	return func(c types.Cluster) bool {
		return slices.ContainsFunc(c.Hsms, func(h types.Hsm) bool { return *h.HsmId == id && h.State == s })
	}
}

func (w *installation) deleteHsm(cluster, hsm string) {
	w.Helper()
	out := mustCall[api.DeleteHsmOutput](w, "DeleteHsm", &api.DeleteHsmInput{ClusterId: &cluster, HsmId: &hsm})
	if *out.HsmId != hsm {
		w.Fatalf("deleted %s", *out.HsmId)
	}
}

func (w *installation) openssl(args ...string) string {
	w.Helper()
	command := exec.Command("openssl", args...)
	command.Dir = w.dir
	out, err := command.CombinedOutput()
	if err != nil {
		w.Fatalf("openssl %v: %v\n%s", args, err, out)
	}
	return string(out)
}

func (w *installation) write(name, text string) {
	w.Helper()
	w.must(os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o600))
}

func (w *installation) read(name string) string {
	w.Helper()
	data, err := os.ReadFile(filepath.Join(w.dir, name))
	w.must(err)
	return string(data)
}

// initialize signs the cluster's certificate signing request with openssl (CloudHSM User Guide, "Initialize the cluster
// in AWS CloudHSM").
func (w *installation) initialize(cluster string) {
	w.Helper()
	w.write("ClusterCsr.csr", *w.describe(cluster).Certificates.ClusterCsr)
	w.openssl("req", "-new", "-x509", "-days", "3652", "-newkey", "rsa:2048", "-nodes", "-keyout", "customerCA.key",
		"-out", "customerCA.crt", "-subj", "/CN=customer CA")
	w.openssl("x509", "-req", "-days", "3652", "-in", "ClusterCsr.csr", "-CA", "customerCA.crt", "-CAkey", "customerCA.key",
		"-CAcreateserial", "-out", "CustomerHsmCertificate.crt")
	out := mustCall[api.InitializeClusterOutput](w, "InitializeCluster", &api.InitializeClusterInput{
		ClusterId: &cluster, SignedCert: aws.String(w.read("CustomerHsmCertificate.crt")), TrustAnchor: aws.String(w.read("customerCA.crt")),
	})
	if out.State != types.ClusterStateInitializeInProgress {
		w.Fatalf("state %s", out.State)
	}
	w.await(cluster, "is initialised", inState(types.ClusterStateInitialized))
}

// client returns a client that is connected to the cluster's active HSMs.
func (w *installation) client(cluster string) *hsmclient.Cluster {
	w.Helper()
	return w.connect(cluster, func(context.Context) ([]string, error) {
		c, err := w.current.Load().Cluster(context.Background(), scope, cluster)
		if err != nil {
			return nil, err
		}
		var all []string
		for _, h := range c.ActiveHsms() {
			all = append(all, h.EniIP)
		}
		return all, nil
	})
}

// connect returns a client that is connected to HSMs of the cluster. It finds them through the address book, because other
// installations may use the same addresses.
func (w *installation) connect(cluster string, addresses func(context.Context) ([]string, error)) *hsmclient.Cluster {
	w.Helper()
	client, err := hsmclient.New(hsmclient.Config{
		Addresses: addresses, TrustAnchor: []byte(w.read("customerCA.crt")),
		Dial: func(ctx context.Context, _, address string) (net.Conn, error) {
			return addressbook.Dial(ctx, w.book.Load().Entries(), cluster, address)
		},
	})
	w.must(err)
	w.Cleanup(func() { _ = client.Close() })
	w.eventually("a client can connect", client.Connect)
	return client
}

const password = "a-good-password"

// activeCluster creates an activated cluster with an HSM in each of these zones.
func (w *installation) activeCluster(zones ...string) (cluster string, hsms []string) {
	w.Helper()
	cluster = w.createCluster()
	hsms = append(hsms, w.createHsm(cluster, zones[0]))
	w.await(cluster, "has its first HSM", active(hsms...))
	w.initialize(cluster)
	w.must(w.client(cluster).Activate(context.Background(), secret.FromString(password)))
	w.await(cluster, "is active", inState(types.ClusterStateActive))
	for _, zone := range zones[1:] {
		hsms = append(hsms, w.createHsm(cluster, zone))
	}
	w.await(cluster, "has all HSMs", active(hsms...))
	return cluster, hsms
}
