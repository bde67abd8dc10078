// Package sitetest runs a key store over three machines that share a PostgreSQL database. A machine is a node with its HSMs.
package sitetest

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	hsmtypes "github.com/aws/aws-sdk-go-v2/service/cloudhsmv2/types"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/storage/postgrestest"
)

// Site is an installation with a key store over three machines, and a key in it. Its methods call the first node.
type Site struct {
	*testing.T
	Dir        string // the operator's home directory
	Database   string // the URL, without a proxy
	Nodes      []*Node
	Store, Key string
	NoRetries  bool     // is copied to nodes that join
	Flags      []string // of all nodes
}

// Node is a running `keyward serve`.
type Node struct {
	*keywardtest.Installation
	Network   *postgrestest.Proxy // to the database
	Directory string              // for HSMs
	NoRetries bool
}

// Config lets clients retry calls that end with status 500, as they do when a busy machine delays the database for a second. They retry no
// use of a key that the HSMs refuse. With NoRetries, they retry nothing.
func (n *Node) Config() aws.Config {
	if n.NoRetries {
		return n.Installation.Config()
	}
	return n.DrillConfig()
}

// KMS returns a KMS client with Config.
func (n *Node) KMS() *kms.Client { return kms.NewFromConfig(n.Config()) }

// CloudHSM returns a CloudHSM v2 client with Config.
func (n *Node) CloudHSM() *cloudhsmv2.Client { return cloudhsmv2.NewFromConfig(n.Config()) }

// New starts three machines one after the other, so that they have the zones a, b and c, and the first has all leases. All nodes get the flags.
func New(t *testing.T, noRetries bool, flags ...string) *Site {
	s := &Site{T: t, Dir: t.TempDir(), Database: postgrestest.Database(t, ""), NoRetries: noRetries, Flags: flags}
	network := postgrestest.NewProxy(t, s.Database, nil)
	first := keywardtest.Nodes(t, network.URL, 1, keywardtest.Options{Machines: s.Dir, Args: flags})[0]
	s.Nodes = []*Node{{first, network, filepath.Join(s.Dir, "0"), noRetries}}
	s.Join(t.TempDir())
	s.Join(t.TempDir())
	s.Store = first.CreateKeyStore(s.Dir)
	s.Key = s.MustCreate(s.Nodes[0])
	return s
}

// Join adds a node. With a directory, it runs HSMs.
func (s *Site) Join(directory string, args ...string) *Node {
	s.Helper()
	if directory != "" {
		args = append(args, "--hsms", directory)
	}
	network := postgrestest.NewProxy(s, s.Database, nil)
	n := &Node{s.Nodes[0].Join(network.URL, keywardtest.Options{Args: slices.Concat(s.Flags, args)}), network, directory, s.NoRetries}
	s.Nodes = append(s.Nodes, n)
	return n
}

// Ask makes n the first node.
func (s *Site) Ask(n *Node) {
	at := slices.Index(s.Nodes, n)
	s.Nodes[0], s.Nodes[at] = n, s.Nodes[0]
}

// Others returns all nodes but one.
func (s *Site) Others(n *Node) []*Node {
	return slices.DeleteFunc(slices.Clone(s.Nodes), func(other *Node) bool { return other == n })
}

// Must ends the test if err is not nil.
func (s *Site) Must(err error) {
	s.Helper()
	must.Do(s, err)
}

// Shell runs a script as the operator who created the key store.
func (s *Site) Shell(script string) string {
	s.Helper()
	return s.Nodes[0].Shell(s.Dir, "export HOME=$PWD CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat payments/admin-password 2>/dev/null)\n"+script, "")
}

// Await is Installation.Await.
func (s *Site) Await(what string, reached func() bool) {
	s.Helper()
	s.Nodes[0].Await(what, reached)
}

// AwaitMachines waits until a number of machines are ready.
func (s *Site) AwaitMachines(ready int) {
	s.Helper()
	s.Await(fmt.Sprint(ready, " machines to be ready"), func() bool { return strings.Count(s.Shell("keyward admin hsm-hosts"), " ready ") == ready })
}

// Cluster returns the key store's cluster. It is empty if the node does not answer.
func (s *Site) Cluster() hsmtypes.Cluster {
	page, err := s.Nodes[0].CloudHSM().DescribeClusters(s.Context(), &cloudhsmv2.DescribeClustersInput{})
	if err != nil {
		return hsmtypes.Cluster{}
	}
	return page.Clusters[0]
}

// Active returns the number of active HSMs.
func (s *Site) Active() int {
	return len(slices.DeleteFunc(s.Cluster().Hsms, func(h hsmtypes.Hsm) bool { return h.State != hsmtypes.HsmStateActive }))
}

// AwaitActive waits until a number of HSMs are active.
func (s *Site) AwaitActive(hsms int) {
	s.Helper()
	s.Await(fmt.Sprint(hsms, " active HSMs"), func() bool { return s.Active() == hsms })
}

// DescribeStore returns the key store.
func (s *Site) DescribeStore() (types.CustomKeyStoresListEntry, error) {
	page, err := s.Nodes[0].KMS().DescribeCustomKeyStores(s.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreId: &s.Store})
	if err != nil {
		return types.CustomKeyStoresListEntry{}, err
	}
	return page.CustomKeyStores[0], nil
}

// AwaitStore waits until the key store has a state.
func (s *Site) AwaitStore(state types.ConnectionStateType) {
	s.Helper()
	s.Await("the key store to be "+string(state), func() bool {
		store, _ := s.DescribeStore() // an error has no state
		return store.ConnectionState == state
	})
}

// Disconnect disconnects the key store, and waits for the end.
func (s *Site) Disconnect() {
	s.Helper()
	_, err := s.Nodes[0].KMS().DisconnectCustomKeyStore(s.Context(), &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: &s.Store})
	s.Must(err)
	s.AwaitStore(types.ConnectionStateTypeDisconnected)
}

// SetPassword waits until kmsuser is logged out, and changes its password in the cluster.
func (s *Site) SetPassword(password string) {
	s.Helper()
	s.Await("the logins of kmsuser to end", func() bool {
		return s.Shell("keyward cloudhsm-cli user change-password --username kmsuser --role crypto-user --password "+password+" >&2 || echo refused") == ""
	})
}

// Connect gives KMS a password, and begins to connect.
func (s *Site) Connect(password string) {
	s.Helper()
	client := s.Nodes[0].KMS()
	_, err := client.UpdateCustomKeyStore(s.Context(), &kms.UpdateCustomKeyStoreInput{CustomKeyStoreId: &s.Store, KeyStorePassword: &password})
	s.Must(err)
	_, err = client.ConnectCustomKeyStore(s.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: &s.Store})
	s.Must(err)
}

// Create creates a key in the key store.
func (s *Site) Create(client *kms.Client) (id string, err error) {
	made, err := client.CreateKey(s.Context(), &kms.CreateKeyInput{Origin: types.OriginTypeAwsCloudhsm, CustomKeyStoreId: &s.Store})
	if err != nil {
		return "", err
	}
	return *made.KeyMetadata.KeyId, nil
}

// MustCreate creates a key through a node, or ends the test.
func (s *Site) MustCreate(n *Node) string {
	s.Helper()
	id, err := s.Create(n.KMS())
	s.Must(err)
	return id
}

// Use encrypts and decrypts with a key.
func (s *Site) Use(client *kms.Client, key string) error {
	return apitest.RoundTrip(s.Context(), client, key, []byte("a"))
}

// AwaitUse waits until all nodes can use the key.
func (s *Site) AwaitUse(when string) {
	s.Helper()
	for _, n := range s.Nodes {
		s.Await("the key to be usable "+when, func() bool { return s.Use(n.KMS(), s.Key) == nil })
	}
}
