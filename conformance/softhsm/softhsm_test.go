// Package softhsm compares keyward's HSMs with SoftHSM2, which works inside of the application, and with Go's own cryptography.
package softhsm

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/miekg/pkcs11"

	"keyward/internal/base/crypto/ecc"
	"keyward/internal/hsm/hsmclient"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/must"
)

func TestMain(m *testing.M) {
	hsmtest.RunHsm()
	code := m.Run()
	keywardtest.Cleanup()
	os.Exit(code)
}

const (
	callers = 16
	slice   = time.Second // of one measurement
)

// work is one operation, for each caller.
type work func(caller int) error

// rate returns the operations per second of n callers together.
func rate(b *testing.B, n int, do work) float64 {
	b.Helper()
	var count atomic.Int64
	var all sync.WaitGroup
	end := time.Now().Add(slice)
	for caller := range n {
		all.Go(func() {
			for time.Now().Before(end) {
				if err := do(caller); err != nil {
					b.Error(err)
					return
				}
				count.Add(1)
			}
		})
	}
	all.Wait()
	return float64(count.Load()) / slice.Seconds()
}

// takeTurns returns the rate of each kind of work. They take turns, so that other load affects all of them.
func takeTurns(b *testing.B, n int, all ...work) []float64 {
	b.Helper()
	sum, rounds := make([]float64, len(all)), 0.0
	for b.Loop() {
		for i, do := range all {
			if do != nil {
				sum[i] += rate(b, n, do)
			}
		}
		rounds++
	}
	for i := range sum {
		sum[i] /= rounds
	}
	b.ReportMetric(0, "ns/op") // the duration of an iteration is fixed
	return sum
}

// BenchmarkSixteenClients uses one HSM process.
// The targets are 0.8 of Go's own rate for RSA-2048, 0.4 of it for P-256, and 0.5 of SoftHSM2's rate for AES-GCM.
func BenchmarkSixteenClients(b *testing.B) {
	initSoftHSM(b)
	ours, theirs := newKeyward(b), newToken(b, library, softHSMPin)
	private, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		b.Fatal(err)
	}
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		b.Fatal(err)
	}
	for name, c := range map[string]struct{ keyward, golang, softhsm work }{
		"RSA-2048": {
			ours.sign(ours.rsa, hsmproto.MechanismRSAPSS+hsmproto.SHA256, []byte{0, 32}, digest[:]),
			func(int) error {
				_, err := rsa.SignPSS(rand.Reader, private, crypto.SHA256, digest[:], &rsa.PSSOptions{SaltLength: 32})
				return err
			},
			theirs.signRSA(),
		},
		"P-256": {
			ours.sign(ours.ec, hsmproto.MechanismECDSA, nil, digest[:]),
			func(int) error { _, err := ecdsa.SignASN1(rand.Reader, curve, digest[:]); return err },
			theirs.signEC(),
		},
		"AES-GCM-256-bytes": {ours.encrypt(make([]byte, 256)), nil, theirs.encrypt(make([]byte, 256))},
	} {
		b.Run(name, func(b *testing.B) {
			rates := takeTurns(b, callers, c.keyward, c.golang, c.softhsm)
			b.ReportMetric(rates[0], "keyward/s")
			b.ReportMetric(rates[2], "softhsm/s")
			b.ReportMetric(rates[0]/rates[2], "of-softhsm")
			if c.golang != nil {
				b.ReportMetric(rates[0]/rates[1], "of-go")
			}
		})
	}
}

type keyward struct {
	b            *testing.B
	clients      []*hsmclient.Cluster
	rsa, ec, aes uint64
}

func newKeyward(b *testing.B) *keyward {
	cluster := hsmtest.Start(b, 1)
	cluster.Activate("alice")
	k := &keyward{b: b}
	for range callers {
		c := cluster.Client()
		if _, err := c.Login(b.Context(), hsmtest.User("alice")); err != nil {
			b.Fatal(err)
		}
		k.clients = append(k.clients, c)
	}
	signs, one := hsmproto.NewKey{Set: map[string]bool{"sign": true}}, hsmproto.Lifetime{MinHsms: 1}
	add := func(q hsmproto.Addition) uint64 {
		keys, err := k.clients[0].AddKeys(b.Context(), q)
		if err != nil {
			b.Fatal(err)
		}
		return keys[0].Reference
	}
	k.rsa = add(&hsmproto.GeneratePairRequest{Bits: 2048, Private: signs, Lifetime: one})
	k.ec = add(&hsmproto.GeneratePairRequest{Curve: string(ecc.P256), Private: signs, Lifetime: one})
	k.aes = add(&hsmproto.GenerateSecretRequest{
		Type: hsmproto.TypeAES, Length: 32, Key: hsmproto.NewKey{Set: map[string]bool{"encrypt": true}}, Lifetime: one,
	})
	return k
}

func (k *keyward) sign(key uint64, m hsmproto.Mechanism, parameter, digest []byte) work {
	return func(caller int) error {
		_, err := k.clients[caller].Sign(k.b.Context(), hsmproto.CryptRequest{Reference: key, Mechanism: m, AAD: parameter, Data: digest})
		return err
	}
}

func (k *keyward) encrypt(data []byte) work {
	return func(caller int) error {
		_, err := k.clients[caller].Encrypt(k.b.Context(), hsmproto.CryptRequest{Reference: k.aes, Mechanism: hsmproto.MechanismAESGCM, Data: data})
		return err
	}
}

const (
	library    = "/usr/lib/softhsm/libsofthsm2.so" // of Debian's package softhsm2
	softHSMPin = "1234"
)

// initSoftHSM initialises a token. It skips the test if SoftHSM2 is not installed.
func initSoftHSM(t testing.TB) {
	t.Helper()
	if _, err := os.Stat(library); err != nil {
		t.Skip("the package softhsm2 is not installed")
	}
	dir := t.TempDir()
	tokens, config := filepath.Join(dir, "tokens"), filepath.Join(dir, "softhsm2.conf")
	must.Do(t, os.Mkdir(tokens, 0o700))
	must.Do(t, os.WriteFile(config, []byte("directories.tokendir = "+tokens+"\nlog.level = ERROR\n"), 0o600))
	t.Setenv("SOFTHSM2_CONF", config)
	init := exec.Command("softhsm2-util", "--init-token", "--free", "--label", "bench", "--so-pin", softHSMPin, "--pin", softHSMPin)
	if out, err := init.CombinedOutput(); err != nil {
		t.Fatalf("softhsm2-util: %v %s", err, out)
	}
}

// token is the first one of a PKCS #11 module, with a session for each caller.
type token struct {
	*pkcs11.Ctx
	sessions     []pkcs11.SessionHandle
	rsa, ec, aes pkcs11.ObjectHandle
}

func newToken(b *testing.B, path, pin string) *token {
	b.Helper()
	module := pkcs11.New(path)
	if module == nil {
		b.Fatalf("%s cannot be loaded", path)
	}
	must.Do(b, module.Initialize())
	b.Cleanup(func() { _ = module.Finalize(); module.Destroy() }) // the process ends soon
	slots, err := module.GetSlotList(true)
	must.Do(b, err)
	s := &token{Ctx: module}
	for range callers {
		session, err := module.OpenSession(slots[0], pkcs11.CKF_SERIAL_SESSION|pkcs11.CKF_RW_SESSION)
		must.Do(b, err)
		s.sessions = append(s.sessions, session)
	}
	must.Do(b, module.Login(s.sessions[0], pkcs11.CKU_USER, pin))
	yes := func(types ...uint) (template []*pkcs11.Attribute) {
		for _, t := range types {
			template = append(template, pkcs11.NewAttribute(t, true))
		}
		return template
	}
	signs := yes(pkcs11.CKA_SIGN)
	_, s.rsa, err = module.GenerateKeyPair(s.sessions[0], []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_RSA_PKCS_KEY_PAIR_GEN, nil)}, []*pkcs11.Attribute{
		pkcs11.NewAttribute(pkcs11.CKA_MODULUS_BITS, 2048), pkcs11.NewAttribute(pkcs11.CKA_PUBLIC_EXPONENT, []byte{1, 0, 1}),
	}, signs)
	must.Do(b, err)
	p256 := []byte{6, 8, 0x2a, 0x86, 0x48, 0xce, 0x3d, 3, 1, 7}
	_, s.ec, err = module.GenerateKeyPair(s.sessions[0], []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_EC_KEY_PAIR_GEN, nil)},
		[]*pkcs11.Attribute{pkcs11.NewAttribute(pkcs11.CKA_EC_PARAMS, p256)}, signs)
	must.Do(b, err)
	s.aes, err = module.GenerateKey(s.sessions[0], []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_KEY_GEN, nil)},
		append(yes(pkcs11.CKA_ENCRYPT), pkcs11.NewAttribute(pkcs11.CKA_VALUE_LEN, 32)))
	must.Do(b, err)
	return s
}

var digest = sha256.Sum256([]byte("message"))

func (s *token) signRSA() work {
	pss := pkcs11.NewPSSParams(pkcs11.CKM_SHA256, pkcs11.CKG_MGF1_SHA256, 32)
	return s.sign(pkcs11.NewMechanism(pkcs11.CKM_RSA_PKCS_PSS, pss), s.rsa)
}

func (s *token) signEC() work { return s.sign(pkcs11.NewMechanism(pkcs11.CKM_ECDSA, nil), s.ec) }

func (s *token) sign(m *pkcs11.Mechanism, key pkcs11.ObjectHandle) work {
	return func(caller int) error {
		if err := s.SignInit(s.sessions[caller], []*pkcs11.Mechanism{m}, key); err != nil {
			return err
		}
		_, err := s.Sign(s.sessions[caller], digest[:])
		return err
	}
}

func (s *token) encrypt(data []byte) work {
	return func(caller int) error {
		iv := make([]byte, 12)
		_, _ = rand.Read(iv) // never fails
		parameters := pkcs11.NewGCMParams(iv, nil, 128)
		defer parameters.Free()
		err := s.EncryptInit(s.sessions[caller], []*pkcs11.Mechanism{pkcs11.NewMechanism(pkcs11.CKM_AES_GCM, parameters)}, s.aes)
		if err != nil {
			return err
		}
		_, err = s.Encrypt(s.sessions[caller], data)
		return err
	}
}
