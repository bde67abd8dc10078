package device_test

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"

	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/device"
	"keyward/internal/pkcs11/devicetest"
)

// openPool returns a pool over a fake, and the fake's URI.
func openPool(t *testing.T, fake devicetest.Fake) (*device.Pool, device.URI) {
	t.Helper()
	text, _, _ := fake.Install(t)
	uri, err := device.ParseURI(text)
	must.Do(t, err)
	p, err := device.OpenPool(t.Context(), device.PoolConfig{
		Program: device.ProgramName, URI: uri, Derive: fake.IV == devicetest.NoGCM, Log: slog.New(slog.DiscardHandler),
		PIN: func() (secret.Bytes, error) {
			pin, err := os.ReadFile(uri.PINFile)
			if err == nil && len(pin) == 0 { // a test is writing it; the commands refuse such a file too
				err = io.ErrUnexpectedEOF
			}
			return secret.New(bytes.TrimSpace(pin)), err
		},
	})
	must.Do(t, err)
	t.Cleanup(p.Close)
	return p, uri
}

func stateOf(t *testing.T, uri device.URI) *devicetest.Fake {
	t.Helper()
	fake, err := devicetest.Read(uri.Module)
	must.Do(t, err)
	return fake
}

// TestPassingLoginError checks that a pool comes back by itself, also if the error meets a PIN that has never worked.
func TestPassingLoginError(t *testing.T) {
	t.Parallel()
	p, uri := openPool(t, devicetest.Fake{IV: devicetest.CallersIV})
	var err error
	encrypt := func() { _, err = p.Encrypt(t.Context(), label, plaintext.Expose(), aad) }
	devicetest.Change(t, uri.Module, func(f *devicetest.Fake) { f.LoginError = ck.CKR_SESSION_COUNT })
	must.Do(t, os.WriteFile(uri.PINFile, []byte("another"), 0o600))
	must.Do(t, stateOf(t, uri).LoseSessions())
	if encrypt(); device.CauseOf(err) != device.Failed || !strings.Contains(err.Error(), "CKR_SESSION_COUNT") {
		t.Fatalf("%s: %v", device.CauseOf(err), err)
	}
	devicetest.Change(t, uri.Module, func(f *devicetest.Fake) { f.LoginError = 0 })
	wait.For(t, "a try of the new PIN", func() bool { encrypt(); return device.CauseOf(err) == device.LoginRefused })
	must.Do(t, os.WriteFile(uri.PINFile, []byte(devicetest.PIN), 0o600))
	wait.For(t, "an encryption", func() bool { encrypt(); return err == nil })
}

// TestUnlockedToken checks that a pool comes back after the end of a lock that another program has caused.
func TestUnlockedToken(t *testing.T) {
	for _, wrong := range []int{devicetest.Tries - 1, devicetest.Tries} {
		p, uri := openPool(t, devicetest.Fake{IV: devicetest.CallersIV})
		var err error
		encrypt := func() { _, err = p.Encrypt(t.Context(), label, plaintext.Expose(), aad) }
		devicetest.Change(t, uri.Module, func(f *devicetest.Fake) { f.Wrong = wrong })
		must.Do(t, stateOf(t, uri).LoseSessions())
		if encrypt(); device.CauseOf(err) != device.LoginRefused || stateOf(t, uri).Logins != 1 {
			t.Fatalf("after %d wrong PINs: %v", wrong, err)
		}
		devicetest.Change(t, uri.Module, func(f *devicetest.Fake) { f.Wrong = 0 })
		wait.For(t, "an encryption", func() bool { encrypt(); return err == nil })
	}
}

// TestRoundTrips counts the calls of an encryption that looks its key up again. With 25 ms for each, a proxy has time for eight.
func TestRoundTrips(t *testing.T) {
	for name, c := range map[string]struct {
		fake  devicetest.Fake
		plain int // calls without the look-up
	}{
		"AES-GCM": {devicetest.Fake{IV: devicetest.CallersIV}, 1},
		"NetHSM":  {devicetest.Fake{Block: ck.CKM_AES_CBC, Generic: true}, 3},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, uri := openPool(t, c.fake)
			fake := stateOf(t, uri)
			encrypt := func() int {
				before := fake.Calls()
				_, err := p.Encrypt(t.Context(), label, plaintext.Expose(), aad)
				must.Do(t, err)
				return fake.Calls() - before
			}
			encrypt() // chooses the scheme
			var calls int
			wait.For(t, "a look-up", func() bool { calls = encrypt(); return calls != c.plain })
			if calls != c.plain+2 {
				t.Errorf("%d calls, want %d", calls, c.plain+2)
			}
		})
	}
}

// TestPassingDecryptionError checks that only a repeated failure blames the ciphertext. The trial between the attempts decrypts four times.
func TestPassingDecryptionError(t *testing.T) {
	t.Parallel()
	ciphertext, err := open(t, devicetest.Fake{IV: devicetest.CallersIV, Key: knownKey}).Encrypt(t.Context(), label, plaintext, aad)
	must.Do(t, err)
	d := open(t, devicetest.Fake{IV: devicetest.CallersIV, Key: knownKey, DecryptErrors: []ck.Error{ck.CKR_DEVICE_ERROR}})
	if got, err := d.Decrypt(t.Context(), label, ciphertext, aad); err != nil || !got.Equal(plaintext) {
		t.Errorf("after one error: %v", err)
	}
	d = open(t, devicetest.Fake{IV: devicetest.CallersIV, Key: knownKey, DecryptErrors: []ck.Error{ck.CKR_SESSION_COUNT, 0, 0, 0, 0, ck.CKR_SESSION_COUNT}})
	if _, err := d.Decrypt(t.Context(), label, ciphertext, aad); device.CauseOf(err) == device.BadCiphertext {
		t.Errorf("after two errors of the session: %v", err)
	}
}
