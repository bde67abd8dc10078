package keystore_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awskms "github.com/aws/aws-sdk-go-v2/service/kms"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/xks"
	"keyward/internal/api/xks/xkstest"
	"keyward/internal/base/fault"
	"keyward/internal/services/keystore"
	"keyward/internal/services/keystore/connection"
	"keyward/internal/services/kms/keys"
	"keyward/internal/services/kms/material"
)

// outside is a world with a connected external key store that has one key.
type outside struct {
	*world
	proxy *xkstest.Proxy
	id    string
	key   *keys.Key
}

func newOutside(t *testing.T) *outside {
	o := &outside{proxy: xkstest.Start(t), world: newWorld(t)}
	o.proxies, o.timing.Trial, o.timing.Health = o.proxy.Network(), time.Hour, time.Hour
	o.restart()
	var err error
	o.id, err = o.create(xkstest.Store("Outside"))
	o.must(err)
	o.must(o.connect(o.id))
	o.await(o.id, connection.Connected)
	o.key, err = o.generateFor("payroll")
	o.must(err)
	o.must(o.insert(o.key))
	return o
}

func (o *outside) material(name string) keys.Material {
	return o.m.Around(material.NewDefaultStore(o.seal), &operation.Call{Principal: root, RequestID: "request", Event: &audit.Event{Name: name}})
}

func (o *outside) generateFor(xksKeyID string) (k *keys.Key, err error) {
	k = &keys.Key{
		Scope: scope, ID: "for-" + xksKeyID, Version: 1, StoreID: o.id, Created: epoch, Origin: types.OriginTypeExternalKeyStore,
		Spec: types.KeySpecSymmetricDefault, State: types.KeyStateEnabled, Material: keys.MaterialRecord{BackingKeyID: xksKeyID},
	}
	k.Material, err = o.material("CreateKey").Generate(o.t.Context(), k)
	return k, err
}

func (o *outside) encrypt(plaintext []byte) ([]byte, error) {
	return o.material("Encrypt").Seal(o.t.Context(), o.key, []byte("context"), plaintext)
}

func (o *outside) decrypt(sealed []byte, aad string) ([]byte, error) {
	return o.material("Decrypt").Open(o.t.Context(), o.key, &o.key.Material, []byte(aad), sealed)
}

func TestExternalKeyWorksAfterARestart(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	message := bytes.Repeat([]byte("m"), 4096)
	sealed, err := o.encrypt(message)
	o.must(err)
	want := xks.RequestMetadata{Operation: "Encrypt", RequestID: "request", PrincipalARN: root.ARN, KeyARN: o.key.ARN()}
	if got := *o.proxy.Last.Load(); got != want {
		t.Errorf("the proxy was told %+v, want %+v", got, want)
	}
	o.restart()
	if got, err := o.decrypt(sealed, "context"); err != nil || !bytes.Equal(got, message) {
		t.Errorf("decrypted %d bytes, %v", len(got), err)
	}
}

func TestBothLayersAreNeeded(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	sealed, err := o.encrypt([]byte("message"))
	o.must(err)
	if _, err := material.NewDefaultStore(o.seal).Open(t.Context(), o.key, &o.key.Material, []byte("context"), sealed); err == nil {
		t.Error("the key's own material opened the ciphertext")
	}
	_, err = o.decrypt(sealed, "another context")
	o.wants(err, "KMSInvalidStateException")
	contains(t, text(err), "additional authenticated data is corrupted")
	for n := range sealed {
		if _, err := o.decrypt(sealed[:n], "context"); !errors.Is(err, keys.ErrBadCiphertext) {
			o.wants(err, "KMSInvalidStateException")
		}
	}
	o.proxy.Misbehave(xkstest.Answer(xks.DecryptResponse{Plaintext: make([]byte, len("message")+40)}))
	_, err = o.decrypt(sealed, "context")
	contains(t, text(err), "The ciphertext that the external key store proxy submitted for decryption")

	forged := xks.Ciphertext{Data: make([]byte, len("message")+40), IV: make([]byte, 12), Tag: make([]byte, 16)}
	o.proxy.Misbehave(xkstest.Answer(xks.EncryptResponse{Ciphertext: forged, Integrity: make([]byte, 32)}))
	_, err = o.encrypt([]byte("message"))
	contains(t, text(err), "cannot interpret the response")
}

// dialAtOnce connects in the background. On a busy machine, a request's time could end during a real dial, which is another failure.
func dialAtOnce(_ context.Context, network, address string) (net.Conn, error) {
	near, far := net.Pipe()
	go func() {
		defer func() { _ = far.Close() }()
		if proxy, err := net.Dial(network, address); err == nil {
			go func() { _, _ = io.Copy(proxy, far); _ = proxy.Close() }()
			_, _ = io.Copy(far, proxy)
		}
	}()
	return near, nil
}

// TestEachFailureOfAProxy causes each failure, and checks what updating, connecting, CreateKey and Encrypt make of it.
func TestEachFailureOfAProxy(t *testing.T) {
	t.Parallel()
	const (
		unreachable, config, response = "XksProxyUriUnreachableException", "XksProxyInvalidConfigurationException", "XksProxyInvalidResponseException"
		state, badKey                 = "CustomKeyStoreInvalidStateException", "XksKeyInvalidConfigurationException"
	)
	serve := func(h http.HandlerFunc) func(*outside) { return func(o *outside) { o.proxy.Misbehave(h) } }
	refuse := func(name xks.ErrorName) func(*outside) {
		return serve(xkstest.Answer(xks.Errorf(name, "proxy's own words")))
	}
	for name, c := range map[string]struct {
		cause                             func(*outside)
		update, code, createKey, sentence string
	}{
		"closed port": {func(o *outside) {
			o.proxies.Dial = func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
		}, unreachable, "XKS_PROXY_NOT_REACHABLE", state, "cannot communicate with the external key store proxy"},
		"broken connection": {serve(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }),
			unreachable, "NETWORK_ERRORS", state, "cannot communicate with the external key store proxy"},
		"unknown CA": {func(o *outside) { o.proxies.Roots = x509.NewCertPool }, config, "XKS_PROXY_INVALID_TLS_CONFIGURATION", state, "cannot establish a TLS"},
		"no answer": {func(o *outside) { o.proxies.Timeout, o.proxies.Dial = 0, dialAtOnce; o.proxy.Misbehave(xkstest.Hang) },
			unreachable, "XKS_PROXY_TIMED_OUT", state, "did not respond in time"},
		"missing members": {serve(xkstest.Answer(struct{}{})), response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot interpret"},
		"redirect":        {serve(http.RedirectHandler("/", http.StatusTemporaryRedirect).ServeHTTP), response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot interpret"},
		"endless answer": {serve(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.Copy(w, rand.Reader) }),
			response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot interpret"},
		"unknown error": {refuse("OtherException"), response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot interpret"},
		"validation":    {refuse(xks.Validation), response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot interpret"},
		"disabled":      {refuse(xks.InvalidState), unreachable, "XKS_PROXY_NOT_REACHABLE", badKey, "is not enabled"},
		"key usage":     {refuse(xks.InvalidKeyUsage), response, "XKS_PROXY_INVALID_RESPONSE", badKey, "key does not support"},
		"credential": {func(o *outside) { o.proxy.Credentials.Clear() },
			"XksProxyIncorrectAuthenticationCredentialException", "INVALID_CREDENTIALS", state, "could not authenticate"},
		"denied":      {refuse(xks.AccessDenied), config, "XKS_PROXY_ACCESS_DENIED", state, "denied access"},
		"no key":      {refuse(xks.KeyNotFound), response, "XKS_PROXY_INVALID_RESPONSE", "XksKeyNotFoundException", "could not find the external key"},
		"path":        {refuse(xks.InvalidURIPath), config, "XKS_PROXY_INVALID_CONFIGURATION", state, "invalid URI path"},
		"throttled":   {refuse(xks.Throttling), unreachable, "XKS_PROXY_NOT_REACHABLE", state, "very high request rate"},
		"unsupported": {refuse(xks.UnsupportedOperation), response, "XKS_PROXY_INVALID_RESPONSE", "UnsupportedOperationException", "cryptographic operation"},
		"slow HSM":    {refuse(xks.DependencyTimeout), unreachable, "XKS_PROXY_TIMED_OUT", state, "in the time allotted"},
		"internal":    {refuse(xks.Internal), response, "XKS_PROXY_INVALID_RESPONSE", state, "cannot communicate with the external key manager"},
		"no HSM":      {serve(xkstest.Answer(xkstest.Health(xks.Unavailable))), unreachable, "XKS_PROXY_NOT_REACHABLE", state, "cannot interpret"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			o := newOutside(t)
			c.cause(o)
			o.restart()
			_, err := o.encrypt([]byte("message"))
			o.wants(err, "KMSInvalidStateException")
			contains(t, text(err), c.sentence)
			if strings.Contains(text(err), "own words") {
				t.Errorf("the caller sees the proxy's message: %s", text(err))
			}
			_, err = o.generateFor("another")
			o.wants(err, c.createKey)
			o.wants(o.update(o.id, awskms.UpdateCustomKeyStoreInput{XksProxyUriPath: aws.String(xks.PathSuffix)}), c.update)
			second := xkstest.Store("Second")
			second.XksProxyUriPath = aws.String("/second" + xks.PathSuffix)
			_, err = o.create(second)
			o.wants(err, c.update)
			o.must(o.disconnect(o.id)) // it was still CONNECTED
			o.await(o.id, connection.Disconnected)
			if got := o.failing(o.id); string(got) != c.code {
				t.Errorf("connecting failed with %s, want %s", got, c.code)
			}
		})
	}
}

func (o *outside) logged() string {
	o.logMu.Lock()
	defer o.logMu.Unlock()
	return o.log.String()
}

func TestFailuresOfAProxyDoNotFloodTheLog(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	o.proxy.Misbehave(xkstest.Answer(xks.Errorf(xks.AccessDenied, "own words about %s and %s", xkstest.AccessKeyID, xkstest.Secret)))
	began := time.Now()
	for range 50 {
		_, used := o.encrypt([]byte("m"))
		for _, err := range []error{used, o.update(o.id, awskms.UpdateCustomKeyStoreInput{XksProxyUriPath: aws.String(xks.PathSuffix)})} {
			if f, ok := fault.As(err); !ok || f.Cause != nil {
				t.Fatalf("%v, want an exception without a cause: package wire logs each that has one", err)
			}
		}
	}
	seconds, log := int(time.Since(began).Seconds())+2, o.logged()
	for line, most := range map[string]int{"a call to the proxy": seconds, "failed its check": 5 * seconds} {
		if n := strings.Count(log, line); n == 0 || n > most {
			t.Errorf("%d lines with %q, want 1 to %d", n, line, most)
		}
	}
	contains(t, log, "own words")
	if strings.Contains(log, xkstest.AccessKeyID) || strings.Contains(log, xkstest.Secret) {
		t.Errorf("the log has the credential:\n%s", log)
	}
}

func TestHealthIsCheckedPeriodically(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	o.must(o.db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error { return tx.DeleteKey(o.key) })) // its trials would be the last calls
	o.timing.Health = 5 * time.Millisecond
	o.restart()
	awaitStatus := func(want string) {
		t.Helper()
		o.eventually(func() bool {
			time.Sleep(time.Millisecond)
			end, managers := o.m.ProxyCondition(o.id)
			return end != nil && len(managers) == 1 && managers[0].Status == want
		})
	}
	awaitStatus(xks.Active)
	if got := o.proxy.Last.Load(); got.Operation != "KmsHealthCheck" || got.PrincipalARN != "" {
		t.Errorf("the proxy was told %+v", got)
	}
	o.proxy.Misbehave(xkstest.Answer(xkstest.Health(xks.Unavailable)))
	awaitStatus(xks.Unavailable)
	o.proxy.Misbehave(nil)
	awaitStatus(xks.Active)
	contains(t, o.logged(), "all key managers are unavailable")
	if state := o.describe(o.id).ConnectionState; state != connection.Connected {
		t.Errorf("the store is %s", state)
	}
}

func TestDamagedCredentialIsAnInternalError(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	r := o.record(o.id)
	r.Password[len(r.Password)-1]++
	o.must(o.db.KeyStores().Change(t.Context(), nil, func(tx keystore.Tx) error { next := *r; return tx.Update(&next) }))
	o.restart()
	if _, err := o.encrypt([]byte("m")); err == nil || errors.As(err, new(*fault.Error)) {
		t.Errorf("%v, want an internal error", err)
	}
	o.must(o.disconnect(o.id))
	o.await(o.id, connection.Disconnected)
	if got := o.failing(o.id); got != types.ConnectionErrorCodeTypeInternalError {
		t.Errorf("connecting failed with %s", got)
	}
}

func TestCreateKeyChecksTheExternalKey(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	_, err := o.generateFor("payroll")
	o.wants(err, "XksKeyAlreadyInUseException")
	twin := *o.key
	twin.ID = "twin"
	if err := o.insert(&twin); !errors.Is(err, fault.ErrExists) {
		t.Errorf("a second key for the external key: %v", err)
	}
	twin.StoreID = "cks-deleted"
	if err := o.insert(&twin); !errors.Is(err, fault.ErrNotFound) {
		t.Errorf("a key in a deleted store: %v", err)
	}
	both := []string{xks.UsageEncrypt, xks.UsageDecrypt}
	for want, k := range map[string]xks.KeyMetadata{
		"is AES_128.":  {Spec: "AES_128", Usage: both, Status: xks.Enabled},
		"is DISABLED.": {Spec: xks.AES256, Usage: both, Status: xks.Disabled},
		"is ENCRYPT.":  {Spec: xks.AES256, Usage: both[:1], Status: xks.Enabled},
	} {
		o.proxy.Misbehave(xkstest.Answer(k))
		_, err := o.generateFor("another")
		o.wants(err, "XksKeyInvalidConfigurationException")
		contains(t, text(err), want)
	}
	o.wants(o.m.Admit(t.Context(), scope, o.id), "ValidationException")
	_, err = o.m.RandomOf(t.Context(), scope, o.id, 1)
	o.wants(err, "UnsupportedOperationException")
}

func TestOperationsOnAnExternalStore(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	type update = awskms.UpdateCustomKeyStoreInput
	if e := o.describe(o.id); e.CloudHsmClusterId != nil || e.TrustAnchorCertificate != nil || *e.XksProxyConfiguration.AccessKeyId != xkstest.AccessKeyID {
		t.Errorf("described as %+v", e)
	}
	for want, edit := range map[string]func(*awskms.CreateCustomKeyStoreInput){
		"CustomKeyStoreNameInUseException": func(in *awskms.CreateCustomKeyStoreInput) { in.CustomKeyStoreName = aws.String("Outside") },
		"XksProxyUriInUseException": func(in *awskms.CreateCustomKeyStoreInput) {
			in.XksProxyUriEndpoint = aws.String("https://XKS.example.com")
		},
		"ValidationException": func(in *awskms.CreateCustomKeyStoreInput) { in.XksProxyUriEndpoint = aws.String("https://127.0.0.1") },
		"XksProxyVpcEndpointServiceNotFoundException": func(in *awskms.CreateCustomKeyStoreInput) {
			in.XksProxyConnectivity, in.XksProxyUriEndpoint = types.XksProxyConnectivityTypeVpcEndpointService, aws.String("https://vpc.example.com")
			in.XksProxyVpcEndpointServiceName = aws.String("com.amazonaws.vpce.us-east-1.vpce-svc-1")
		},
	} {
		in := xkstest.Store("Second")
		edit(in)
		_, err := o.create(in)
		o.wants(err, want)
	}
	o.wants(o.update(o.id, update{XksProxyUriEndpoint: aws.String("https://" + xkstest.Host)}), "CustomKeyStoreInvalidStateException")
	o.wants(o.update(o.id, update{KeyStorePassword: aws.String(password)}), "ValidationException")
	o.wants(o.update(o.made(), update{XksProxyUriPath: aws.String(xks.PathSuffix)}), "ValidationException")
	o.wants(o.update(o.id, update{XksProxyAuthenticationCredential: xkstest.Credential(xkstest.AccessKeyID, "wrong")}),
		"XksProxyIncorrectAuthenticationCredentialException")
	_, err := o.encrypt([]byte("with the old credential"))
	o.must(err)

	o.must(o.disconnect(o.id))
	o.await(o.id, connection.Disconnected)
	if again, err := o.create(xkstest.Store("Outside")); again != o.id || o.m.Available(o.key) {
		t.Errorf("the repeated request gave %s, %v; the key is available: %v", again, err, o.m.Available(o.key))
	}
	o.wants(o.remove(o.id), "CustomKeyStoreHasCMKsException")
	o.must(o.db.KMS().Change(t.Context(), nil, func(tx keys.Tx) error { return tx.DeleteKey(o.key) }))
	o.must(o.remove(o.id))
}

// A process may learn of a new credential only after the proxy has dropped the old one. That can happen again during its retry.
func TestCredentialThatAnotherProcessHasReplaced(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	other := keystore.New(keystore.Config{Store: o.db.KeyStores(), Sealer: o.seal, Proxies: o.proxies})
	defer other.Close()
	o.must(other.Start(t.Context()))
	const second, third = "AAAAAAAAAAAAAAAAAAAA", "BBBBBBBBBBBBBBBBBBBB"
	replace := func(old, id string) error {
		o.proxy.Credentials.Delete(old)
		o.proxy.Credentials.Store(id, xkstest.Secret)
		return o.update(o.id, awskms.UpdateCustomKeyStoreInput{XksProxyAuthenticationCredential: xkstest.Credential(id, xkstest.Secret)})
	}
	o.must(replace(xkstest.AccessKeyID, second))
	o.proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/encrypt") && strings.Contains(r.Header.Get("Authorization"), second) {
			if err := replace(second, third); err != nil {
				t.Error(err)
			}
		}
		o.proxy.Behave(w, r)
	})
	call := &operation.Call{Principal: root, Event: &audit.Event{Name: "Encrypt"}}
	_, err := other.Around(material.NewDefaultStore(o.seal), call).Seal(t.Context(), o.key, nil, []byte("m"))
	o.must(err)
}

func TestHangingProxyDelaysNoOtherStore(t *testing.T) {
	t.Parallel()
	o := newOutside(t)
	o.proxies.Timeout = time.Hour
	o.restart()
	_, err := o.encrypt([]byte("the calls below need not wait for a trial"))
	o.must(err)
	arrived := make(chan struct{})
	o.proxy.Misbehave(func(w http.ResponseWriter, r *http.Request) { arrived <- struct{}{}; xkstest.Hang(w, r) })
	ctx, leave := context.WithCancel(t.Context())
	var waiting sync.WaitGroup
	defer waiting.Wait()
	defer leave()
	for range 4 {
		waiting.Go(func() {
			if _, err := o.material("Encrypt").Seal(ctx, o.key, nil, []byte("m")); !errors.Is(err, context.Canceled) {
				t.Errorf("the waiting call ended with %v", err)
			}
		})
		<-arrived
	}
	_, err = o.m.Seal(t.Context(), o.world.key("in a cluster", o.connected()), nil, []byte("m"))
	o.must(err)
}
