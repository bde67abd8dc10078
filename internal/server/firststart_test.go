//go:build long

package server

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"
	kmstypes "github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmnode"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/provision"
	"keyward/internal/storage/postgrestest"
)

// First arguments that make the test binary another program.
const (
	beHSM        = "hsm"
	beFirstStart = "first-start"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 {
		var err error
		switch os.Args[1] {
		case beHSM:
			err = hsmnode.Main(context.Background(), os.Stdin, os.Stdout, slog.New(slog.NewTextHandler(os.Stderr, nil)))
		case beFirstStart:
			err = firstStart(os.Args[2])
		default:
			postgrestest.Main(m)
		}
		if err != nil {
			_, _ = fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
		os.Exit(0)
	}
	postgrestest.Main(m)
}

// maxCrashes limits the starts of TestFirstStartSurvivesCrashes: about twice as many as there are events.
const maxCrashes = 60

// TestFirstStartSurvivesCrashes kills the first start at each event that no earlier start reached: each step, each stored
// state, each API call and each new state of the cluster or the key store. The next start continues, until one succeeds. Then
// the key store must be usable, and the files must open the cluster.
func TestFirstStartSurvivesCrashes(t *testing.T) {
	t.Parallel()
	data := filepath.Join(t.TempDir(), "data")
	for crashes := 0; ; crashes++ {
		start := exec.Command(os.Args[0], beFirstStart, data)
		output, err := start.CombinedOutput()
		if err == nil {
			t.Logf("%d crashes", crashes)
			break
		}
		met, _ := os.ReadFile(metPath(data)) // missing if the start failed before the first event
		if status, ok := start.ProcessState.Sys().(syscall.WaitStatus); !ok || status.Signal() != syscall.SIGKILL {
			t.Fatalf("after crashes at\n%s\nthe next start fails: %v\n%s", met, err, output)
		}
		if crashes == maxCrashes {
			t.Fatalf("the first start did not succeed after %d crashes, at\n%s", crashes, met)
		}
		if strings.HasSuffix(string(met), "\nCreateCustomKeyStore []\n") {
			t.Run("the store fails to connect", func(t *testing.T) { failToConnect(t, data) })
		}
	}
	useExample(t, data)
}

// A first start that continues finds its cluster, also on a later page of the list.
func TestFirstStartFindsItsCluster(t *testing.T) {
	t.Parallel()
	e := reopen(t, filepath.Join(t.TempDir(), "data"), "/nonexistent")
	client := e.CloudHSM
	subnets, err := e.Subnets(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := client.CreateCluster(t.Context(), &cloudhsmv2.CreateClusterInput{HsmType: aws.String("hsm2m.medium"), Mode: "FIPS", SubnetIds: subnets}); err != nil {
		t.Fatal(err)
	}
	e.CloudHSM = cloudhsmv2.New(client.Options(), cloudhsmv2.WithAPIOptions(keywardtest.OneClusterPerPage))
	for range 2 {
		ctx, interrupt := context.WithCancel(t.Context())
		e.Progress = func(step string, _ time.Duration) {
			if step == "starting the first HSM" {
				interrupt()
			}
		}
		err := provision.Build(ctx, e)
		interrupt()
		if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	page, err := client.DescribeClusters(t.Context(), &cloudhsmv2.DescribeClustersInput{})
	if err != nil {
		t.Fatal(err)
	}
	if len(page.Clusters) != 2 {
		t.Errorf("%d clusters instead of 2", len(page.Clusters))
	}
}

// failToConnect leaves the example store in state FAILED: its HSMs cannot run.
func failToConnect(t *testing.T, data string) {
	e := reopen(t, data, "/nonexistent")
	id := exampleStore(t, e).CustomKeyStoreId
	if _, err := e.KMS.ConnectCustomKeyStore(t.Context(), &kms.ConnectCustomKeyStoreInput{CustomKeyStoreId: id}); err != nil {
		t.Fatal(err)
	}
	state := kmstypes.ConnectionStateTypeConnecting
	wait.For(t, "the connection to end", func() bool {
		state = exampleStore(t, e).ConnectionState
		return state != kmstypes.ConnectionStateTypeConnecting
	})
	if state != kmstypes.ConnectionStateTypeFailed {
		t.Fatalf("without HSMs the store is %s", state)
	}
}

func exampleStore(t *testing.T, e provision.Config) kmstypes.CustomKeyStoresListEntry {
	t.Helper()
	page, err := e.KMS.DescribeCustomKeyStores(t.Context(), &kms.DescribeCustomKeyStoresInput{CustomKeyStoreName: aws.String(provision.ExampleName)})
	if err != nil {
		t.Fatal(err)
	}
	return page.CustomKeyStores[0]
}

// useExample encrypts under a key of the example store and logs in with the files of the example.
func useExample(t *testing.T, data string) {
	e := reopen(t, data, os.Args[0], beHSM)
	store := exampleStore(t, e)
	if store.ConnectionState != kmstypes.ConnectionStateTypeConnected {
		t.Fatalf("the store is %s", store.ConnectionState)
	}
	// CreateKey fails while the key store restores its connections to HSMs that have just started.
	var key *string
	wait.For(t, "a key in the key store", func() bool {
		made, err := e.KMS.CreateKey(t.Context(), &kms.CreateKeyInput{Origin: kmstypes.OriginTypeAwsCloudhsm, CustomKeyStoreId: store.CustomKeyStoreId})
		if err != nil {
			t.Log(err)
			return false
		}
		key = made.KeyMetadata.KeyId
		return true
	})
	if _, err := e.KMS.Encrypt(t.Context(), &kms.EncryptInput{KeyId: key, Plaintext: []byte("usable")}); err != nil {
		t.Error(err)
	}
	if err := logIn(t, e, *store.CloudHsmClusterId); err != nil {
		t.Errorf("the files of the example do not open its cluster: %v", err)
	}
}

// logIn logs the cluster's administrator in, with the CA and the password that an operator finds in the data directory.
func logIn(t *testing.T, e provision.Config, cluster string) error {
	password, err := provision.ReadAdminPassword(e.Data)
	if err != nil {
		return err
	}
	anchor, err := os.ReadFile(filepath.Join(e.Data, provision.ExampleName, provision.CAFile))
	if err != nil {
		return err
	}
	client, err := hsmclient.New(hsmclient.Config{TrustAnchor: anchor, Addresses: func(ctx context.Context) ([]string, error) {
		page, err := e.CloudHSM.DescribeClusters(ctx, &cloudhsmv2.DescribeClustersInput{Filters: map[string][]string{"clusterIds": {cluster}}})
		if err != nil {
			return nil, err
		}
		var addresses []string
		for _, hsm := range page.Clusters[0].Hsms {
			addresses = append(addresses, *hsm.EniIp)
		}
		return addresses, nil
	}})
	if err != nil {
		return err
	}
	err = client.Connect(t.Context())
	if err == nil {
		_, err = client.Login(t.Context(), hsmclient.Credentials{User: "admin", Role: hsmproto.RoleAdmin, Password: password})
	}
	return errors.Join(err, client.Close())
}

// reopen serves the installation until the test ends.
func reopen(t *testing.T, data string, hsm ...string) provision.Config {
	t.Helper()
	i, err := openExample(t.Context(), data, slog.New(slog.NewTextHandler(t.Output(), nil)), hsm)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := i.close(); err != nil {
			t.Error(err)
		}
	})
	return i.storeConfig(provision.ExampleName, exampleHSMs)
}

func openExample(ctx context.Context, data string, log *slog.Logger, hsm []string) (*standalone, error) {
	common := testCommon(io.Discard)
	common.Log = log
	i, err := open(ctx, Config{Common: common, Data: data, Executable: hsm})
	if err != nil {
		return nil, err
	}
	if err := i.listen(ctx); err != nil {
		return nil, errors.Join(err, i.close())
	}
	return i, nil
}

// firstStart builds the example in the directory data. It kills its process at the first event that no earlier start reached.
func firstStart(data string) error {
	ctx := context.Background()
	i, err := openExample(ctx, data, slog.New(slog.NewTextHandler(os.Stderr, nil)), []string{os.Args[0], beHSM})
	if err != nil {
		return err
	}
	met, err := os.ReadFile(metPath(data))
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	c := &crasher{path: metPath(data), met: string(met)}
	e := i.storeConfig(provision.ExampleName, exampleHSMs)
	e.Progress = func(step string, _ time.Duration) { c.step = step; c.meet("step: " + step) }
	e.Settings = crashingSettings{e.Settings, c}
	c.client = e.KMS.Options().HTTPClient
	e.KMS = kms.New(e.KMS.Options(), func(o *kms.Options) { o.HTTPClient = c })
	e.CloudHSM = cloudhsmv2.New(e.CloudHSM.Options(), func(o *cloudhsmv2.Options) { o.HTTPClient = c })
	return errors.Join(provision.Build(ctx, e), i.close())
}

func metPath(data string) string { return data + ".met" }

// crasher kills the process at each new event. A file lists the events of earlier processes.
type crasher struct {
	path, met, step string
	client          aws.HTTPClient
}

func (c *crasher) meet(event string) {
	line := event + "\n"
	if strings.Contains("\n"+c.met, "\n"+line) {
		return
	}
	err := os.WriteFile(c.path, []byte(c.met+line), 0o600)
	if err == nil {
		err = syscall.Kill(os.Getpid(), syscall.SIGKILL)
	}
	panic(fmt.Sprint("alive after SIGKILL: ", err))
}

var states = regexp.MustCompile(`"(Connection)?State":"[A-Z_]+"`)

// Do sends a request. Each combination of an operation and the states in its response is an event.
func (c *crasher) Do(r *http.Request) (*http.Response, error) {
	response, err := c.client.Do(r)
	if err != nil {
		return nil, err
	}
	body, err := io.ReadAll(response.Body)
	if err := errors.Join(err, response.Body.Close()); err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	_, operation, _ := strings.Cut(r.Header.Get("X-Amz-Target"), ".")
	c.meet(fmt.Sprintf("%s %s", operation, states.FindAll(body, -1)))
	return response, nil
}

type crashingSettings struct {
	provision.Settings
	*crasher
}

func (s crashingSettings) PutSetting(ctx context.Context, name string, value []byte) error {
	err := s.Settings.PutSetting(ctx, name, value)
	s.meet("state kept: " + s.step)
	return err
}
