//go:build long

package hsm

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"

	"keyward/internal/api/operatorclient"
	"keyward/internal/hsm/addressbook"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
	api "keyward/internal/operator"
	"keyward/internal/provision"
)

// TestAddresses runs an installation whose HSMs share 127.0.0.1, takes a port away from one, and then runs it beside a copy.
func TestAddresses(t *testing.T) {
	t.Parallel()
	i := keywardtest.Start(t, keywardtest.Options{Args: []string{"--single-address"}})
	key := exampletest.CreateKey(t, i)
	sealed := apitest.EncryptText(t, i, key)
	before := listeners(t, i)
	for _, e := range before {
		if !strings.HasPrefix(e.Listens[hsmproto.ClientPort], "127.0.0.1:") || e.IP == "127.0.0.1" {
			t.Errorf("HSM %s with the address %s listens on %v", e.HsmID, e.IP, e.Listens)
		}
	}
	checkShell(t, i, before[0].IP)
	checkOtherAccount(t, i)

	// A killed HSM returns, whether as the old member or as a new one.
	if err := syscall.Kill(i.HSMs()[0].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	apitest.CheckDecrypts(t, i, sealed)
	exampletest.AwaitBothHSMs(t, i)

	// While the installation is down, other processes take a port of each HSM.
	i.Kill()
	before = listeners(t, i)
	occupy(i, before[0].Listens[hsmproto.ClientPort])
	occupy(i, before[1].Listens[hsmproto.PeerPort])
	i.Up()
	apitest.CheckDecrypts(t, i, sealed)
	exampletest.AwaitBothHSMs(t, i)
	after := listeners(t, i)
	if after[0].Listens[hsmproto.ClientPort] == before[0].Listens[hsmproto.ClientPort] {
		t.Error("an HSM listens on a port of another process")
	}
	if after[0].Listens[hsmproto.ManagementPort] != before[0].Listens[hsmproto.ManagementPort] {
		t.Error("an HSM did not get its free port again")
	}
	i.Stop()

	// The flag can be left out later. Then only the port of another process is replaced.
	occupy(i, net.JoinHostPort(before[0].IP, "2223"))
	folder := filepath.Join(t.TempDir(), "copy")
	if out, err := exec.Command("cp", "-a", i.Data, folder).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	original := keywardtest.Start(t, keywardtest.Options{Data: i.Data})
	exampletest.AwaitBothHSMs(t, original)
	copied := keywardtest.Start(t, keywardtest.Options{Data: folder})
	exampletest.AwaitBothHSMs(t, copied)
	own := listeners(t, original)
	if got := own[1].Listens[hsmproto.ClientPort]; got != net.JoinHostPort(own[1].IP, "2223") {
		t.Errorf("an HSM with a free address listens on %s", got)
	}
	checkSeparate(t, original, copied, sealed)
}

// checkSeparate checks that an installation and its copy work at the same time, with HSMs of their own.
func checkSeparate(t *testing.T, original, copied *keywardtest.Installation, sealed []byte) {
	t.Helper()
	for _, i := range []*keywardtest.Installation{original, copied} {
		apitest.CheckDecrypts(t, i, sealed)
	}
	login := "export CLOUDHSM_ROLE=admin CLOUDHSM_PIN=admin:$(cat $KEYWARD_DATA/ExampleKeyStore/admin-password)\n"
	address := listeners(t, original)[1].IP // of an HSM of each
	copied.Shell(t.TempDir(), login+"keyward cloudhsm-cli -a "+address+" user create --username visitor --role crypto-user --password visitor-1", "")
	if users := copied.Shell(t.TempDir(), login+"keyward cloudhsm-cli user list", ""); !strings.Contains(users, "visitor") {
		t.Errorf("the copy has no new user: %s", users)
	}
	if users := original.Shell(t.TempDir(), login+"keyward cloudhsm-cli user list", ""); strings.Contains(users, "visitor") {
		t.Error("a user of the copy was created in the original")
	}

	// Certificates do not distinguish the HSMs of both.
	for _, test := range []struct {
		expected *keywardtest.Installation
		ok       bool
	}{{original, true}, {copied, false}} {
		if err := connect(t, original, test.expected.Supervisor()); (err == nil) != test.ok {
			t.Errorf("connecting to the original's HSMs: %v, want success: %v", err, test.ok)
		}
	}
}

// connect connects to the HSMs of i as a client that expects the HSMs of a supervisor.
func connect(t *testing.T, i *keywardtest.Installation, supervisor string) error {
	t.Helper()
	anchor, err := os.ReadFile(filepath.Join(i.Data, provision.ExampleName, provision.CAFile))
	if err != nil {
		t.Fatal(err)
	}
	client, err := hsmclient.New(hsmclient.Config{
		TrustAnchor: anchor,
		Supervisor:  func(string) string { return supervisor },
		Addresses: func(context.Context) ([]string, error) {
			var all []string
			for _, e := range listeners(t, i) {
				all = append(all, e.Listens[hsmproto.ClientPort])
			}
			return all, nil
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }() // always returns nil
	return client.Connect(t.Context())
}

// listeners returns where the HSMs of the example cluster listen, sorted by ID.
func listeners(t *testing.T, i *keywardtest.Installation) []addressbook.Entry {
	t.Helper()
	entries, err := addressbook.Read(filepath.Join(i.Data, "hsm-addresses.json"))
	if err != nil || len(entries) != 2 {
		t.Fatalf("%d HSMs listen, %v", len(entries), err)
	}
	return entries
}

// occupy listens on an address until the test ends. The HSM that had the address may have been killed just before.
func occupy(i *keywardtest.Installation, address string) {
	i.T.Helper()
	i.Await("the address of an HSM", func() bool {
		l, err := net.Listen("tcp", address)
		if err == nil {
			i.T.Cleanup(func() { _ = l.Close() })
		}
		return err == nil
	})
}

// checkShell checks interactive and single commands of the operators' shell, also with the address of an HSM in its VPC.
func checkShell(t *testing.T, i *keywardtest.Installation, address string) {
	t.Helper()
	password, err := os.ReadFile(filepath.Join(i.Data, "ExampleKeyStore", "admin-password"))
	if err != nil {
		t.Fatal(err)
	}
	input := "login --username admin --role admin --password " + strings.TrimSpace(string(password)) + "\nuser list\nquit\n"
	for _, options := range []string{"", "--address " + address} {
		if out := i.Shell(t.TempDir(), "keyward cloudhsm-cli "+options+" interactive", input); !strings.Contains(out, `"kmsuser"`) {
			t.Errorf("cloudhsm-cli %s does not list users: %s", options, out)
		}
		if out := i.Shell(t.TempDir(), "keyward cloudhsm-cli "+options+" cluster hsm-info", ""); strings.Count(out, "vendor") != 2 {
			t.Errorf("cloudhsm-cli %s does not find both HSMs: %s", options, out)
		}
	}
}

// checkOtherAccount checks that another account's users do not see the HSMs.
func checkOtherAccount(t *testing.T, i *keywardtest.Installation) {
	t.Helper()
	var made api.CreateAccountOutput
	config := i.Config()
	err := operatorclient.New(config).Call(t.Context(), "CreateAccount", &api.CreateAccountInput{AccountId: aws.String("444455556666")}, &made)
	if err != nil {
		t.Fatal(err)
	}
	config.Credentials = credentials.NewStaticCredentialsProvider(*made.AccessKey.AccessKeyId, *made.AccessKey.SecretAccessKey, "")
	var out api.GetHsmAddressesOutput
	err = operatorclient.New(config).Call(t.Context(), "GetHsmAddresses", &api.GetHsmAddressesInput{}, &out)
	if err != nil || len(out.Hsms) != 0 {
		t.Errorf("another account sees %d HSMs, %v", len(out.Hsms), err)
	}
}
