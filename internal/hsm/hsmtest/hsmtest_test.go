package hsmtest_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmkey"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/parallel"
)

func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	parallel.AtLeastEight()
	os.Exit(m.Run())
}

var (
	keyID  = []byte{0xab, 0x01}
	refuse = func(code hsmproto.Code) error { return &hsmproto.Error{Code: code} }
)

func generate(t *testing.T, client *hsmclient.Cluster) hsmproto.Key {
	t.Helper()
	key, err := client.GenerateKey(t.Context(), hsmproto.GenerateKeyRequest{
		Label: "label", ID: keyID, Length: 32, Set: map[string]bool{"encrypt": true, "decrypt": true},
	})
	must.Do(t, err)
	return key
}

func crypt(data []byte) hsmproto.CryptRequest {
	return hsmproto.CryptRequest{ID: keyID, Mechanism: hsmproto.MechanismXAES256GCM, Data: data}
}

// TestKillAndReturn kills one of two HSMs. Calls continue, and the HSM is used again after its restart.
func TestKillAndReturn(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	client := cluster.Client()
	_, err := client.Login(t.Context(), hsmtest.User("alice"))
	must.Do(t, err)
	generate(t, client)
	sealed, err := client.Encrypt(t.Context(), crypt([]byte("text")))
	must.Do(t, err)
	cluster.Hsms[0].Kill()
	for range 4 {
		text, err := client.Decrypt(t.Context(), crypt(sealed))
		if err != nil || string(text) != "text" {
			t.Fatalf("%q, %v", text, err)
		}
	}
	cluster.Hsms[0].Start()
	cluster.AwaitLogins(client)
	cluster.Hsms[1].Kill()
	text, err := client.Decrypt(t.Context(), crypt(sealed))
	if err != nil || string(text) != "text" {
		t.Errorf("on the restarted HSM: %q, %v", text, err)
	}
}

// TestKillsUnderLoad restarts the HSMs one after the other under load. No call may fail.
func TestKillsUnderLoad(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	client := cluster.Client()
	_, err := client.Login(t.Context(), hsmtest.User("alice"))
	must.Do(t, err)
	generate(t, client)
	stop := load(t, client)
	for i := range 2 {
		h := cluster.Hsms[i]
		h.Kill()
		h.Start()
		cluster.AwaitLogins(client)
	}
	stop()
}

// TestHungHsm checks that calls in progress on a hanging HSM fail over to another.
func TestHungHsm(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 2)
	cluster.Activate("alice")
	client := cluster.Client()
	_, err := client.Login(t.Context(), hsmtest.User("alice"))
	must.Do(t, err)
	generate(t, client)
	cluster.AwaitLogins(client) // no login is possible while the leader hangs
	stop := load(t, client)
	cluster.Hsms[0].Pause()
	cluster.AwaitLoss(client, cluster.Hsms[0])
	stop()
	cluster.Hsms[0].Resume()
	cluster.AwaitLogins(client)
}

// load encrypts and decrypts in eight goroutines until stop is called.
func load(t *testing.T, client *hsmclient.Cluster) (stop func()) {
	var wg sync.WaitGroup
	var stopped atomic.Bool
	var calls atomic.Int64
	for range 8 {
		wg.Go(func() {
			for !stopped.Load() {
				if err := roundTrip(t.Context(), client); err != nil {
					t.Errorf("after %d calls: %v", calls.Load(), err)
					return
				}
				calls.Add(2)
			}
		})
	}
	return func() {
		stopped.Store(true)
		wg.Wait()
		if calls.Load() == 0 {
			t.Error("no call was made")
		}
	}
}

func roundTrip(ctx context.Context, client *hsmclient.Cluster) error {
	sealed, err := client.Encrypt(ctx, crypt([]byte("text")))
	if err != nil {
		return err
	}
	text, err := client.Decrypt(ctx, crypt(sealed))
	if err == nil && string(text) != "text" {
		err = fmt.Errorf("decrypted to %q", text)
	}
	return err
}

// TestLockOut checks that a user is locked after the fifth wrong password.
func TestLockOut(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	client := cluster.Client()
	wrong := hsmtest.User("alice")
	wrong.Password = secret.FromString("wrong-password")
	for i := range 5 {
		if _, err := client.Login(t.Context(), wrong); !errors.Is(err, refuse(hsmproto.CodeIncorrectCredentials)) {
			t.Fatalf("attempt %d: %v", i+1, err)
		}
	}
	if _, err := client.Login(t.Context(), hsmtest.User("alice")); !errors.Is(err, refuse(hsmproto.CodeLocked)) {
		t.Errorf("the right password after five wrong ones: %v", err)
	}
}

// TestSessionsOfSeveralClients checks that an exclusive login and a password change are refused while another client is
// logged in as the user.
func TestSessionsOfSeveralClients(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("kmsuser")
	person, connector, admin := cluster.Client(), cluster.Client(), cluster.Client()
	_, err := admin.Login(t.Context(), hsmtest.Admin())
	must.Do(t, err)
	_, err = person.Login(t.Context(), hsmtest.User("kmsuser"))
	must.Do(t, err)
	exclusive := hsmtest.User("kmsuser")
	exclusive.Exclusive = true
	if _, err := connector.Login(t.Context(), exclusive); !errors.Is(err, refuse(hsmproto.CodeUserLoggedIn)) {
		t.Errorf("an exclusive login beside another: %v", err)
	}
	fresh := secret.FromString("another-password")
	if _, err := admin.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, fresh); !errors.Is(err, refuse(hsmproto.CodeUserLoggedIn)) {
		t.Errorf("a password change while the user is logged in: %v", err)
	}
	must.Do(t, person.Logout(t.Context()))
	_, err = connector.Login(t.Context(), exclusive)
	must.Do(t, err)
	if _, err := person.Login(t.Context(), hsmtest.User("kmsuser")); !errors.Is(err, refuse(hsmproto.CodeUserExclusive)) {
		t.Errorf("a login beside an exclusive one: %v", err)
	}
	_, err = connector.ChangePassword(t.Context(), "kmsuser", hsmproto.RoleCryptoUser, fresh)
	must.Do(t, err)
}

func BenchmarkEncrypt(b *testing.B) {
	cluster := hsmtest.Start(b, 2)
	cluster.Activate("alice")
	client := cluster.Client()
	if _, err := client.Login(b.Context(), hsmtest.User("alice")); err != nil {
		b.Fatal(err)
	}
	_, err := client.GenerateKey(b.Context(), hsmproto.GenerateKeyRequest{ID: keyID, Length: 32, Set: map[string]bool{"encrypt": true}})
	if err != nil {
		b.Fatal(err)
	}
	request := crypt(make([]byte, 64))
	b.SetParallelism(64)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for pb.Next() {
			if _, err := client.Encrypt(b.Context(), request); err != nil {
				b.Error(err)
				return
			}
		}
	})
}

// BenchmarkLogins compares 48 programs that log in as one user at the same time with one that logs in alone, on two HSMs.
func BenchmarkLogins(b *testing.B) {
	const programs = 48
	cluster := hsmtest.Start(b, 2)
	cluster.Activate("alice")
	logIn := func(n int) time.Duration {
		clients := make([]*hsmclient.Cluster, n)
		for i := range clients {
			clients[i] = cluster.Client()
		}
		var all errgroup.Group
		began := time.Now()
		for _, c := range clients {
			all.Go(func() error {
				_, err := c.Login(b.Context(), hsmtest.User("alice"))
				return err
			})
		}
		if err := all.Wait(); err != nil {
			b.Fatal(err)
		}
		return time.Since(began)
	}
	logIn(1) // the HSMs then know the password
	var alone, together time.Duration
	for b.Loop() {
		alone += logIn(1)
		together += logIn(programs)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(together.Milliseconds())/float64(b.N), "ms-for-48")
	b.ReportMetric(float64(together)/float64(alone), "of-one")
}

// BenchmarkFullHSM fills an HSM with as many keys as a cluster can have, and prints its memory.
func BenchmarkFullHSM(b *testing.B) {
	cluster := hsmtest.Start(b, 1)
	cluster.Activate("alice")
	client := cluster.Client()
	if _, err := client.Login(b.Context(), hsmtest.User("alice")); err != nil {
		b.Fatal(err)
	}
	pair, err := hsmkey.GenerateRSA(2048)
	if err != nil {
		b.Fatal(err)
	}
	var all errgroup.Group
	all.SetLimit(64)
	for n := range hsmstate.MaxKeys {
		q := hsmproto.ImportKeyRequest{
			Class: hsmproto.ClassSecret, Type: hsmproto.TypeAES, Material: make([]byte, 32), Lifetime: hsmproto.Lifetime{MinHsms: 1},
		}
		if n < hsmstate.MaxAsymmetric {
			q.Class, q.Type, q.Material = hsmproto.ClassPrivate, pair.Type, pair.Secret.Expose()
		}
		all.Go(func() error {
			_, err := client.AddKeys(b.Context(), &q)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		b.Fatal(err)
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(keywardtest.ResidentMemory(b, cluster.Hsms[0].PID()).Now)/(1<<20), "MiB")
}
