package xkskeys_test

import (
	"bytes"
	"crypto/rand"
	"encoding/hex"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"keyward/internal/api/xks"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/hsm/hsmtest/keyholder"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/parallel"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
	"keyward/internal/pkcs11/devicetest"
	"keyward/internal/xksproxy/xkskeys"
)

// TestMain lets the test binary run as an HSM, and as a keyward-device that loads fakes.
func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	parallel.AtLeastEight()
	testscript.Main(m, map[string]func(){device.ProgramName: devicetest.Main})
}

const label = devicetest.Label

var plaintext, aad = []byte("attack at dawn"), []byte("context")

func refused(t *testing.T, err error, want xks.ErrorName) {
	t.Helper()
	if xks.NameOf(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

// install returns the configuration for a new fake, whose file is URI.Module.
func install(t *testing.T, fake devicetest.Fake, derive bool) xkskeys.DeviceConfig {
	t.Helper()
	text, _, _ := fake.Install(t)
	uri, err := device.ParseURI(text)
	must.Do(t, err)
	return xkskeys.DeviceConfig{URI: uri, Derive: derive, Program: device.ProgramName, Counts: filepath.Join(t.TempDir(), "counts")}
}

func open(t *testing.T, cfg xkskeys.DeviceConfig) *xkskeys.Device {
	t.Helper()
	d, err := xkskeys.OpenDevice(t.Context(), cfg)
	must.Do(t, err)
	t.Cleanup(d.Close)
	return d
}

// checkKeys checks the contract of xks.Keys with the key that has the label.
func checkKeys(t *testing.T, keys xks.Keys, scheme byte) {
	t.Helper()
	ctx := t.Context()
	want := xks.Key{ID: label, Spec: xks.AES256, Encrypt: true, Decrypt: true}
	if k, err := keys.Find(ctx, label); err != nil || k != want {
		t.Errorf("Find: %+v, %v", k, err)
	}
	if all, err := keys.List(ctx); err != nil || !slices.Equal(all, []xks.Key{want}) {
		t.Errorf("List: %+v, %v", all, err)
	}
	if err := keys.Generate(ctx, label); err == nil {
		t.Error("a second key got the label")
	}
	if _, managers := keys.Health(ctx); !(xks.Health{Managers: managers}).Usable() {
		t.Errorf("Health: %+v", managers)
	}
	c, err := keys.Encrypt(ctx, label, plaintext, aad)
	must.Do(t, err)
	if !c.WellFormed() || len(c.Data) != len(plaintext) || c.Metadata[0] != scheme {
		t.Fatalf("Encrypt: %x", c)
	}
	if got, err := keys.Decrypt(ctx, label, c, aad); err != nil || !bytes.Equal(got, plaintext) {
		t.Errorf("Decrypt: %q, %v", got, err)
	}

	_, err = keys.Find(ctx, "absent")
	refused(t, err, xks.KeyNotFound)
	_, err = keys.Encrypt(ctx, "absent", plaintext, aad)
	refused(t, err, xks.KeyNotFound)
	_, err = keys.Decrypt(ctx, label, c, nil)
	refused(t, err, xks.InvalidCiphertext)
	for _, part := range []*[]byte{&c.Metadata, &c.IV, &c.Data, &c.Tag} {
		whole := *part
		damaged := [][]byte{nil, whole[1:], slices.Concat(whole, []byte{0})}
		for at := range whole {
			damaged = append(damaged, slices.Clone(whole))
			damaged[len(damaged)-1][at] ^= 3
		}
		for _, *part = range damaged {
			_, err := keys.Decrypt(ctx, label, c, aad)
			refused(t, err, xks.InvalidCiphertext)
		}
		*part = whole
	}
}

func TestDevices(t *testing.T) {
	for name, fake := range map[string]devicetest.Fake{
		"our IV":   {IV: devicetest.CallersIV},
		"zeros":    {IV: devicetest.ReplacesZeros},
		"appended": {IV: devicetest.AppendsIV},
		"derived":  {Block: ck.CKM_AES_CBC},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scheme := byte(1)
			if fake.IV == devicetest.NoGCM {
				scheme = 2
			}
			checkKeys(t, open(t, install(t, fake, scheme == 2)), scheme)
		})
	}
}

// TestOneKindForAKey checks that neither kind of scheme replaces the other, whatever the device can do.
func TestOneKindForAKey(t *testing.T) {
	t.Parallel()
	cfg := install(t, devicetest.Fake{IV: devicetest.CallersIV, Block: ck.CKM_AES_ECB}, false)
	gcm := open(t, cfg)
	cfg.Derive = true
	derived := open(t, cfg)
	for from, to := range map[xks.Keys]xks.Keys{gcm: derived, derived: gcm} {
		c, err := from.Encrypt(t.Context(), label, plaintext, aad)
		must.Do(t, err)
		_, err = to.Decrypt(t.Context(), label, c, aad)
		refused(t, err, xks.InvalidCiphertext)
	}
	for derive, fake := range map[bool]devicetest.Fake{false: {Block: ck.CKM_AES_ECB}, true: {IV: devicetest.CallersIV}} {
		if err := open(t, install(t, fake, derive)).Check(t.Context()); device.CauseOf(err) != device.BadKey {
			t.Errorf("Derive is %v, and the device has only the other kind: %v", derive, err)
		}
	}
}

// TestDerivedKeyThatMayNotDecrypt checks the permission that the device cannot enforce, because it only encrypts.
func TestDerivedKeyThatMayNotDecrypt(t *testing.T) {
	t.Parallel()
	d := open(t, install(t, devicetest.Fake{Block: ck.CKM_AES_ECB, Forbids: ck.CKA_DECRYPT}, true))
	c, err := d.Encrypt(t.Context(), label, plaintext, aad)
	must.Do(t, err)
	_, err = d.Decrypt(t.Context(), label, c, aad)
	refused(t, err, xks.InvalidKeyUsage)
}

// TestStoredCiphertexts decrypts fixed ciphertexts, because the KMS stores them. They were made without keyward.
func TestStoredCiphertexts(t *testing.T) {
	t.Parallel()
	iv := bytes.Repeat([]byte{0xaa}, 12)
	for derive, stored := range map[bool]struct{ metadata, sealed string }{
		false: {"01", "87b325d9adca96d45d1ed64005c05dcc995e0fc0f2e112e4d0ad1083e060"},
		true:  {"02bbbbbbbbbbbbbbbbbbbbbbbb", "b4f13ae383400b56eb7a646171a00c0a171062e6d41e0309870dc0533ce9"},
	} {
		metadata, err := hex.DecodeString(stored.metadata)
		must.Do(t, err)
		sealed, err := hex.DecodeString(stored.sealed)
		must.Do(t, err)
		d := open(t, install(t, devicetest.Fake{IV: devicetest.CallersIV, Block: ck.CKM_AES_ECB, Key: bytes.Repeat([]byte{7}, 32)}, derive))
		c := xks.Ciphertext{Metadata: metadata, IV: iv, Data: sealed[:len(plaintext)], Tag: sealed[len(plaintext):]}
		if got, err := d.Decrypt(t.Context(), label, c, aad); err != nil || !bytes.Equal(got, plaintext) {
			t.Errorf("metadata %s: %q, %v", stored.metadata, got, err)
		}
	}
}

func TestMessagesAreCountedAcrossStarts(t *testing.T) {
	t.Parallel()
	cfg := install(t, devicetest.Fake{IV: devicetest.CallersIV}, false)
	for start := range uint64(2) {
		d := open(t, cfg)
		for range 3 {
			_, err := d.Encrypt(t.Context(), label, plaintext, aad)
			must.Do(t, err)
			d.Health(t.Context())
		}
		c, err := d.Encrypt(t.Context(), label, plaintext, aad)
		must.Do(t, err)
		_, err = d.Decrypt(t.Context(), label, c, nil) // costs a trial with two messages
		refused(t, err, xks.InvalidCiphertext)
		if k, err := d.Find(t.Context(), label); err != nil || k.Messages != 6*(start+1) {
			t.Errorf("start %d: %+v, %v", start, k, err)
		}
		d.Close()
	}
}

// TestClusterKeyWithQuorum checks that a key which needs approvals is not offered, and does not make the HSMs look unhealthy.
func TestClusterKeyWithQuorum(t *testing.T) {
	t.Parallel()
	cluster, ctx := hsmtest.Start(t, 1), t.Context()
	cluster.Activate("alice", "bob")
	alice := cluster.Client()
	for name, client := range map[string]*hsmclient.Cluster{"alice": alice, "bob": cluster.Client()} {
		_, err := client.Login(ctx, hsmtest.User(name))
		must.Do(t, err)
		_, err = client.RegisterKey(ctx, keyholder.New(name).Registration())
		must.Do(t, err)
	}
	_, err := alice.AddKeys(ctx, &hsmproto.GenerateSecretRequest{Type: hsmproto.TypeAES, Length: 32, Lifetime: hsmproto.Lifetime{MinHsms: 1}, Key: hsmproto.NewKey{
		Label: label, Set: map[string]bool{"encrypt": true, "decrypt": true}, SharedWith: []string{"bob"}, Quorum: &hsmproto.KeyQuorum{Manage: 2, Use: 2},
	}})
	must.Do(t, err)
	keys := xkskeys.NewCluster(alice, "alice")
	if k, err := keys.Find(ctx, label); err != nil || k.Encrypt || k.Decrypt {
		t.Errorf("Find: %+v, %v", k, err)
	}
	_, err = keys.Encrypt(ctx, label, plaintext, aad)
	refused(t, err, xks.InvalidKeyUsage)
	wait.For(t, "a healthy HSM", func() bool { // a slow trial counts as degraded, too
		_, managers := keys.Health(ctx)
		return managers[0].Status == xks.Active
	})
}

func TestCluster(t *testing.T) {
	t.Parallel()
	cluster, ctx := hsmtest.Start(t, 2), t.Context()
	cluster.Activate("alice", "bob")
	client := cluster.Client()
	_, err := client.Login(ctx, hsmtest.User("alice"))
	must.Do(t, err)
	keys := xkskeys.NewCluster(client, "Alice")
	if _, managers := keys.Health(ctx); !(xks.Health{Managers: managers}).Usable() {
		t.Errorf("health without a key: %+v", managers)
	}
	must.Do(t, keys.Generate(ctx, label))

	// Another user shares a key with the same label, and one with the label that checkKeys must not find.
	bob := cluster.Client()
	_, err = bob.Login(ctx, hsmtest.User("bob"))
	must.Do(t, err)
	for _, label := range []string{label, "absent"} {
		k, err := bob.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
			Label: label, ID: []byte(rand.Text()), Length: 32, MinHsms: 2, Set: map[string]bool{"encrypt": true, "decrypt": true},
		})
		must.Do(t, err)
		must.Do(t, bob.ShareKey(ctx, hsmproto.ShareKeyRequest{Reference: k.Reference, User: "alice", Shared: true}))
	}
	checkKeys(t, keys, 2)

	generate := func(label string, length int, decrypt bool) hsmproto.Key {
		k, err := client.GenerateKey(ctx, hsmproto.GenerateKeyRequest{
			Label: label, ID: []byte(rand.Text()), Length: length, Set: map[string]bool{"encrypt": true, "decrypt": decrypt},
		})
		must.Do(t, err)
		return k
	}
	generate("short", 16, true)
	if k, err := keys.Find(ctx, "short"); err != nil || k.Spec != "AES_128" {
		t.Errorf("%+v, %v", k, err)
	}
	_, err = keys.Encrypt(ctx, "short", plaintext, aad)
	refused(t, err, xks.InvalidKeyUsage)

	oneWay := generate("one-way", 32, false)
	cluster.AwaitLogins(client)
	good := generate("good", 32, true)
	for reference, works := range map[uint64]bool{0: true, good.Reference: true, oneWay.Reference: false} {
		if trials := client.Probe(ctx, reference); len(trials) != 2 || (trials[0].Err == nil) != works || (trials[1].Err == nil) != works {
			t.Errorf("probing with key %d: %+v", reference, trials)
		}
	}
	c, err := keys.Encrypt(ctx, "one-way", plaintext, aad)
	must.Do(t, err)
	_, err = keys.Decrypt(ctx, "one-way", c, aad)
	refused(t, err, xks.InvalidKeyUsage)
	must.Do(t, client.DeleteKey(ctx, oneWay.Reference))
	_, err = keys.Encrypt(ctx, "one-way", plaintext, aad)
	refused(t, err, xks.KeyNotFound)

	generate(label, 32, true)
	if k, err := keys.Find(ctx, label); err == nil {
		t.Errorf("two keys have the label, and Find returned %+v", k)
	}
	if _, err := keys.Encrypt(ctx, label, plaintext, aad); err == nil {
		t.Error("two keys have the label, and Encrypt chose one")
	}
}
