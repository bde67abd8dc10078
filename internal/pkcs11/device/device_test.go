package device_test

import (
	"bytes"
	"crypto"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
	"golang.org/x/sync/errgroup"

	"keyward/internal/base/crypto/xaes"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
	"keyward/internal/pkcs11/devicetest"
)

// TestMain puts the test binary on the PATH as a keyward-device that loads fakes.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){device.ProgramName: devicetest.Main})
}

const label = devicetest.Label

var (
	plaintext = secret.FromString("attack at dawn")
	aad       = []byte("context")
	knownKey  = bytes.Repeat([]byte{7}, xaes.KeySize)
)

func open(t *testing.T, fake devicetest.Fake) *device.Device {
	t.Helper()
	text, _, _ := fake.Install(t)
	uri, err := device.ParseURI(text)
	must.Do(t, err)
	d, err := device.Start(t.Context(), device.ProgramName, uri)
	must.Do(t, err)
	t.Cleanup(d.Close)
	_, err = d.FindToken(t.Context())
	must.Do(t, err)
	must.Do(t, d.Login(t.Context(), secret.FromString(devicetest.PIN), false))
	return d
}

// TestSchemes encrypts concurrently under each vendor's rules. Damaged ciphertexts must not count as failures of the device.
func TestSchemes(t *testing.T) {
	for name, fake := range map[string]devicetest.Fake{
		"our IV":      {IV: devicetest.CallersIV},
		"overwritten": {IV: devicetest.OverwritesIV},
		"zeros":       {IV: devicetest.ReplacesZeros},
		"appended":    {IV: devicetest.AppendsIV},
		"ECB":         {Block: ck.CKM_AES_ECB},
		"CBC":         {Block: ck.CKM_AES_CBC},
		"SHA-256":     {OAEP: crypto.SHA256},
		"SHA-1":       {OAEP: crypto.SHA1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, ctx := open(t, fake), t.Context()
			var calls errgroup.Group
			for n := range 20 {
				calls.Go(func() error {
					own := secret.FromString(fmt.Sprint("message ", n))
					ciphertext, err := d.Encrypt(ctx, label, own, aad)
					if err != nil {
						return err
					}
					if got, err := d.Decrypt(ctx, label, ciphertext, aad); err != nil || !got.Equal(own) {
						return fmt.Errorf("message %d decrypts to %q, %v", n, got.Expose(), err)
					}
					return nil
				})
			}
			must.Do(t, calls.Wait())

			ciphertext, err := d.Encrypt(ctx, label, plaintext, aad)
			must.Do(t, err)
			rejects := func(ciphertext, aad []byte) {
				t.Helper()
				if _, err := d.Decrypt(ctx, label, ciphertext, aad); device.CauseOf(err) != device.BadCiphertext {
					t.Errorf("decrypting %x with %q: %v", ciphertext, aad, err)
				}
			}
			rejects(ciphertext, []byte("other"))
			for at := range 40 {
				damaged := slices.Clone(ciphertext)
				damaged[at] ^= 0x10
				rejects(damaged, aad)
				rejects(ciphertext[:at], aad)
			}
		})
	}
}

// TestStoredCiphertexts decrypts fixed ciphertexts, because seals contain them. The variants of GCM must decrypt each other's.
func TestStoredCiphertexts(t *testing.T) {
	t.Parallel()
	d := open(t, devicetest.Fake{IV: devicetest.ReplacesZeros, Block: ck.CKM_AES_ECB, Key: knownKey})
	for _, stored := range []string{
		"010caaaaaaaaaaaaaaaaaaaaaaaa87b325d9adca96d45d1ed64005c0059345c578c4b4baa286dfc91b3df0d2",
		"0110aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa5d1ab8cc9fe91b76718272417e911e5c24c54ae4f76166284dcb4e989adb",
		"02aaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaaa1991a0301ef2b90dd5549773f08036538072b7b248729e26e78275a3e9e7",
	} {
		ciphertext, err := hex.DecodeString(stored)
		must.Do(t, err)
		if got, err := d.Decrypt(t.Context(), label, ciphertext, aad); err != nil || !got.Equal(plaintext) {
			t.Errorf("%s decrypts to %q, %v", stored, got.Expose(), err)
		}
	}
}

func TestDerivedSchemeIsXAES(t *testing.T) {
	t.Parallel()
	aead, err := xaes.New(knownKey)
	must.Do(t, err)
	for _, mechanism := range []ck.MechanismType{ck.CKM_AES_ECB, ck.CKM_AES_CBC} {
		ciphertext, err := open(t, devicetest.Fake{Block: mechanism, Key: knownKey}).Encrypt(t.Context(), label, plaintext, aad)
		must.Do(t, err)
		got, err := aead.Open(nil, ciphertext[1:1+xaes.NonceSize], ciphertext[1+xaes.NonceSize:], aad)
		if err != nil || !bytes.Equal(got, plaintext.Expose()) {
			t.Errorf("mechanism %#x: %q, %v", mechanism, got, err)
		}
	}
}

func TestFaultyDeviceYieldsNoCiphertext(t *testing.T) {
	for name, c := range map[string]struct {
		fake devicetest.Fake
		good int // encryptions before the fault
		want string
	}{
		"zero IV":     {devicetest.Fake{IV: devicetest.KeepsZeros}, 0, "used an IV of zeros"},
		"constant IV": {devicetest.Fake{IV: devicetest.RepeatsIV, Period: 1}, 0, "repeated an IV"},
		"later":       {devicetest.Fake{IV: devicetest.RepeatsIV, Period: 5}, 3, "repeated an IV"},
		"no AAD":      {devicetest.Fake{IV: devicetest.CallersIV, IgnoresAAD: true}, 0, "ignores the additional data"},
		"AES-128":     {devicetest.Fake{IV: devicetest.CallersIV, Key: knownKey[:16]}, 0, "must be AES-256"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := open(t, c.fake)
			for n := range c.good + 3 {
				ciphertext, err := d.Encrypt(t.Context(), label, plaintext, aad)
				if n < c.good {
					must.Do(t, err)
				} else if ciphertext != nil || err == nil || !strings.Contains(err.Error(), c.want) {
					t.Errorf("encryption %d: %x, %v", n, ciphertext, err)
				}
			}
		})
	}
}

func TestParseURI(t *testing.T) {
	const query = "?module-path=/lib.so&pin-source=/pin"
	got, err := device.ParseURI("pkcs11:object=a+b%3B;serial=7;token=My%20(card)?pin-source=file:/pin&module-path=/lib.so")
	if want := (device.URI{Token: "My (card)", Serial: "7", Object: "a+b;", Module: "/lib.so", PINFile: "/pin"}); err != nil || got != want {
		t.Errorf("%+v, %v", got, err)
	}
	if name := got.KeyName(); name != "pkcs11:token=My%20%28card%29;object=a%2Bb%3B" {
		t.Errorf("the key's name, which seals store, is %s", name)
	}
	for text, want := range map[string]string{
		"s3cret":                  `must begin with "pkcs11:"`,
		"pkcs11:token=t":          "needs object",
		"pkcs11:object=o" + query: "needs token",
		"pkcs11:token=t;object=o" + query + "&pin-value=s3cret":      "other users can read command-line arguments",
		"pkcs11:token=t;object=o;s3cret" + query:                     "may only have",
		"pkcs11:token=t;token=u;object=o" + query:                    "has token twice",
		"pkcs11:token=%s3cret;object=o" + query:                      "escape sequence",
		"pkcs11:token=t;object=o?pin-source=/pin":                    "needs module-path",
		"pkcs11:token=t;object=o?module-path=/lib&pin-source=s3cret": "needs pin-source",
	} {
		if _, err := device.ParseURI(text); device.CauseOf(err) != device.BadURI || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "s3") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// FuzzParseURI checks that the name of a key identifies its labels.
func FuzzParseURI(f *testing.F) {
	f.Add(device.ExampleURI)
	f.Fuzz(func(t *testing.T, text string) {
		uri, err := device.ParseURI(text)
		if err != nil {
			return
		}
		again, err := device.ParseURI(uri.KeyName() + "?module-path=/lib.so&pin-source=/pin")
		if err != nil || again.Token != uri.Token || again.Object != uri.Object {
			t.Errorf("%+v became %+v, %v", uri, again, err)
		}
	})
}
