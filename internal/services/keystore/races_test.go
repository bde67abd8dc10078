package keystore_test

import (
	"log/slog"
	"testing"

	awskms "github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/storage/storagetest"
)

// newOutsideNodes returns two Managers that share a database. Competing requests need the second
// one, because a Manager makes one change at a time. The proxy is healthy at every path.
func newOutsideNodes(t *testing.T) (*outside, *world) {
	o := newOutside(t)
	o.proxy.Misbehave(xkstest.Answer(xkstest.Health(xks.Active)))

	other := keystore.New(keystore.Config{
		Store: o.db.KeyStores(), Sealer: o.seal, Proxies: o.proxies,
		Now: o.now, Timing: o.timing, Log: slog.New(slog.DiscardHandler),
	})
	t.Cleanup(other.Close)
	o.must(other.Start(t.Context()))
	return o, &world{t: t, m: other}
}

// storeAt returns the request for an external key store with a path prefix at the proxy.
func storeAt(name, prefix string) *awskms.CreateCustomKeyStoreInput {
	in := xkstest.Store(name)
	in.XksProxyUriPath = new(prefix + xks.PathSuffix)
	return in
}

func TestExternalStoreOvertakesCreation(t *testing.T) {
	t.Parallel()
	o, other := newOutsideNodes(t)

	o.race.Before(t, "CreateCustomKeyStore", func() {
		must.Value(other.create(storeAt("First", "/taken")))(t)
	})
	_, err := o.create(storeAt("Second", "/taken"))
	o.wants(err, "XksProxyUriInUseException")
}

func TestExternalStoreOvertakesUpdate(t *testing.T) {
	t.Parallel()
	o, other := newOutsideNodes(t)
	first := storeAt("First", "/taken")

	o.race.Before(t, "UpdateCustomKeyStore", func() { must.Value(other.create(first))(t) })
	err := o.update(o.id, awskms.UpdateCustomKeyStoreInput{XksProxyUriPath: first.XksProxyUriPath})
	o.wants(err, "XksProxyUriInUseException")
}

func TestConnectionOvertakesNewEndpoint(t *testing.T) {
	t.Parallel()
	o, other := newOutsideNodes(t)
	in := storeAt("Second", "/second")
	id := must.Value(o.create(in))(t)

	o.race.Before(t, "UpdateCustomKeyStore", func() {
		o.must(other.connect(id))
		wait.Within(t, patience, "the connection", func() bool {
			return o.record(id).State == connection.Connected
		})
	})
	update := awskms.UpdateCustomKeyStoreInput{XksProxyUriEndpoint: in.XksProxyUriEndpoint}
	o.wants(o.update(id, update), "CustomKeyStoreInvalidStateException")
}

func TestNewPasswordOvertakesMaintenanceLogin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	id := must.Value(w.create(createInput("Store", clusterA, "OutdatedPassword7")))(t)

	w.race.Before(t, storagetest.NoEvent, func() {
		w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{KeyStorePassword: new(password)}))
	})
	_, err := w.m.UnusedKeys(t.Context(), orphanCall(), id)

	w.wants(err, "CustomKeyStoreInvalidStateException")
	if n := w.plane.hsms(clusterA).failed(); n != 0 {
		t.Errorf("the outdated password caused %d failed logins", n)
	}
}

// The rejection of the previous password must not be reported as that of the new one.
func TestNewPasswordOvertakesRejectedLogin(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	id := must.Value(w.create(createInput("Store", clusterA, "OutdatedPassword7")))(t)

	// The first transaction reserves the login, and the second one stores its result.
	w.race.Before(t, storagetest.NoEvent, func() {
		w.race.Before(t, storagetest.NoEvent, func() {
			w.must(w.update(id, awskms.UpdateCustomKeyStoreInput{KeyStorePassword: new(password)}))
		})
	})
	_, err := w.m.UnusedKeys(t.Context(), orphanCall(), id)
	w.wants(err, "CustomKeyStoreInvalidStateException")

	w.must(w.connect(id))
	w.await(id, connection.Connected)
}
