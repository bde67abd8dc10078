package xkskeys_test

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/xks"
	"keyward/internal/endpointcert"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/pkcs11/device"
	"keyward/internal/pkcs11/devicetest"
	"keyward/internal/server/metrics"
	"keyward/internal/xksproxy"
	"keyward/internal/xksproxy/xkskeys"
)

// caller calls a proxy as a KMS does.
type caller struct {
	proxy *keywardtest.Proxy
	store *kms.CreateCustomKeyStoreInput
}

var metadata = xks.RequestMetadata{Operation: "Test", RequestID: "1", PrincipalARN: "arn:aws:iam::111122223333:user/alice"}

// serve runs a proxy over keys in this process, which gives them timeout for each request.
func serve(t *testing.T, keys xks.Keys, timeout time.Duration) caller {
	t.Helper()
	p, log := keywardtest.NewProxy(t), slog.New(slog.NewTextHandler(t.Output(), nil))
	folder := xksproxy.Folder(p.Data)
	must.Do(t, folder.Create(xksproxy.Settings{Endpoint: "https://" + p.Host, Device: device.ExampleURI}))
	proxy, err := xksproxy.Open(t.Context(), xksproxy.Config{Folder: folder, Keys: keys, Timeout: timeout, Metrics: metrics.New(), Log: log})
	must.Do(t, err)
	certificate, err := endpointcert.OpenFiles(p.CA, filepath.Join(p.Dir, "tls.key"), log)
	must.Do(t, err)
	l, err := net.Listen("tcp", p.Address)
	must.Do(t, err)
	ended := make(chan error)
	go func() { ended <- proxy.Serve(t.Context(), l, certificate, 100) }()
	t.Cleanup(func() {
		must.Do(t, <-ended)
		must.Do(t, proxy.Close())
	})
	return caller{p, p.KeyStore()}
}

func (c caller) encrypt(plaintext []byte) (xks.Ciphertext, error) {
	var sealed xks.EncryptResponse
	err := c.proxy.Call(c.store, xks.Encrypt, label, xks.EncryptRequest{
		Metadata: metadata, Plaintext: plaintext, AAD: aad, Algorithm: xks.AESGCM, IntegrityAlgorithm: xks.SHA256,
	}, &sealed)
	return sealed.Ciphertext, err
}

// decrypt returns an error unless sealed has the plaintext.
func (c caller) decrypt(sealed xks.Ciphertext) error {
	var opened xks.DecryptResponse
	err := c.proxy.Call(c.store, xks.Decrypt, label, xks.DecryptRequest{Metadata: metadata, Ciphertext: sealed, AAD: aad, Algorithm: xks.AESGCM}, &opened)
	if err == nil && !bytes.Equal(opened.Plaintext, plaintext) {
		return fmt.Errorf("the plaintext is %q", opened.Plaintext)
	}
	return err
}

func (c caller) roundTrip() error {
	sealed, err := c.encrypt(plaintext)
	if err != nil {
		return err
	}
	return c.decrypt(sealed)
}

// load makes round trips in eight goroutines, none of which may fail. progress waits for fifty more.
func (c caller) load(t *testing.T) (progress, stop func()) {
	var done atomic.Int64
	var stopped atomic.Bool
	var callers sync.WaitGroup
	for range 8 {
		callers.Go(func() {
			for !stopped.Load() {
				if err := c.roundTrip(); err != nil {
					t.Error(err)
					return
				}
				done.Add(1)
			}
		})
	}
	progress = func() {
		goal := done.Load() + 50
		wait.For(t, "round trips", func() bool { return done.Load() >= goal || t.Failed() })
	}
	return progress, func() { stopped.Store(true); callers.Wait() }
}

// state returns the present state of a fake. Call it only while no login is in progress.
func state(t *testing.T, cfg xkskeys.DeviceConfig) *devicetest.Fake {
	t.Helper()
	fake, err := devicetest.Read(cfg.URI.Module)
	must.Do(t, err)
	return fake
}

func serveFake(t *testing.T, timeout time.Duration) (caller, xkskeys.DeviceConfig) {
	t.Helper()
	cfg := install(t, devicetest.Fake{IV: devicetest.CallersIV}, false)
	return serve(t, open(t, cfg), timeout), cfg
}

// TestCallsSurviveTheProcess checks that each fault costs one login, and no call.
func TestCallsSurviveTheProcess(t *testing.T) {
	for name, fault := range map[string]func(*devicetest.Fake) error{
		"killed":        func(f *devicetest.Fake) error { return syscall.Kill(f.PID, syscall.SIGKILL) },
		"lost sessions": (*devicetest.Fake).LoseSessions,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c, cfg := serveFake(t, time.Minute)
			sealed, err := c.encrypt(plaintext)
			must.Do(t, err)
			must.Do(t, fault(state(t, cfg)))
			must.Do(t, c.decrypt(sealed)) // the device's error is not the ciphertext's fault

			progress, stop := c.load(t)
			defer stop()
			progress()
			must.Do(t, fault(state(t, cfg)))
			progress()
			if logins := state(t, cfg).Logins; logins != 3 {
				t.Errorf("%d logins", logins)
			}
		})
	}
}

func TestStoppedProcessIsReplaced(t *testing.T) {
	t.Parallel()
	c, cfg := serveFake(t, 200*time.Millisecond)
	pid := state(t, cfg).PID
	must.Do(t, syscall.Kill(pid, syscall.SIGSTOP))
	wait.For(t, "the proxy's own error", func() bool { return xks.NameOf(c.roundTrip()) == xks.DependencyTimeout })
	wait.For(t, "a new process", func() bool {
		err := c.roundTrip()
		if err != nil {
			refused(t, err, xks.DependencyTimeout)
		}
		return err == nil
	})
	if err := syscall.Kill(pid, 0); err != syscall.ESRCH {
		t.Errorf("the stopped process is still there: %v", err)
	}
}

// TestHangingSessionDelaysNoOther checks that other sessions answer meanwhile: with one session, the next answer would be a new process's.
func TestHangingSessionDelaysNoOther(t *testing.T) {
	t.Parallel()
	cfg := install(t, devicetest.Fake{IV: devicetest.CallersIV}, false)
	d, pid := open(t, cfg), state(t, cfg).PID
	ctx, cancel := context.WithTimeout(t.Context(), time.Second) // long enough to send the request on a busy machine
	defer cancel()
	if _, err := d.Encrypt(ctx, label, []byte(devicetest.Hang), aad); err != context.DeadlineExceeded {
		t.Fatal(err)
	}
	must.Do(t, d.Check(t.Context()))
	if logins := state(t, cfg).Logins; logins != 1 {
		t.Errorf("%d logins", logins)
	}
	wait.For(t, "the end of the process", func() bool { return syscall.Kill(pid, 0) != nil })
	must.Do(t, d.Check(t.Context()))
}

func TestRefusedPINIsNotTriedAgain(t *testing.T) {
	t.Parallel()
	cfg := install(t, devicetest.Fake{IV: devicetest.CallersIV}, false)
	d := open(t, cfg)
	c := serve(t, d, time.Minute)
	must.Do(t, os.WriteFile(cfg.URI.PINFile, []byte("wrong"), 0o600))
	must.Do(t, state(t, cfg).LoseSessions())
	refused(t, c.roundTrip(), xks.Internal)
	wait.For(t, "another start", func() bool { return strings.Contains(fmt.Sprint(d.Check(t.Context())), "will not be retried") })
	if _, managers := d.Health(t.Context()); managers[0].Status != xks.Unavailable {
		t.Errorf("health: %+v", managers)
	}
	must.Do(t, os.WriteFile(cfg.URI.PINFile, []byte(devicetest.PIN), 0o600))
	wait.For(t, "the corrected PIN", func() bool { return c.roundTrip() == nil })
	if logins := state(t, cfg).Logins; logins != 3 {
		t.Errorf("%d logins", logins)
	}
}

func TestDamagedCiphertextsCauseNoLogin(t *testing.T) {
	t.Parallel()
	c, cfg := serveFake(t, time.Minute)
	sealed, err := c.encrypt(plaintext)
	must.Do(t, err)
	var callers sync.WaitGroup
	for first := range 20 {
		callers.Go(func() {
			for n := first; n < 1000; n += 20 {
				damaged := sealed
				part := []*[]byte{&damaged.Metadata, &damaged.IV, &damaged.Data, &damaged.Tag}[n%4]
				*part = slices.Clone(*part)
				(*part)[n/4%len(*part)] ^= byte(1 + n/4)
				refused(t, c.decrypt(damaged), xks.InvalidCiphertext)
			}
		})
	}
	callers.Wait()
	must.Do(t, c.decrypt(sealed))
	if logins := state(t, cfg).Logins; logins != 1 {
		t.Errorf("%d logins", logins)
	}
}

// TestStoppedHSMCostsNoCall gives calls less time than the client needs to close the connection of a silent HSM.
func TestStoppedHSMCostsNoCall(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	client, err := hsmclient.New(hsmclient.Config{
		Addresses: func(context.Context) ([]string, error) { return cluster.Addresses(), nil }, TrustAnchor: cluster.CA,
		ClusterCertificate: cluster.Certificate,
		Failover:           time.Second, // with xkskeys.Failover, calls would also leave the good HSM on a busy machine
	})
	must.Do(t, err)
	keys := xkskeys.NewCluster(client, "alice")
	t.Cleanup(keys.Close)
	must.Do(t, client.Connect(t.Context()))
	_, err = client.Login(t.Context(), hsmtest.User("alice"))
	must.Do(t, err)
	must.Do(t, keys.Generate(t.Context(), label))
	cluster.AwaitLogins(client)

	progress, stop := serve(t, keys, 2500*time.Millisecond).load(t)
	defer stop()
	progress()
	cluster.Hsms[0].Pause()
	defer cluster.Hsms[0].Resume()
	cluster.AwaitLoss(client, cluster.Hsms[0])
	progress()
	if _, m := keys.Health(t.Context()); len(m) != 2 || m[0].Status != xks.Unavailable || m[1].Status == xks.Unavailable {
		t.Errorf("health: %+v", m)
	}
}
