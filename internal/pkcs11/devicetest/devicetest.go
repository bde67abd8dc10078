// Package devicetest imitates the PKCS #11 libraries of vendors, by the rules in their manuals. A fake's "library" is a JSON file with its
// rules and its state.
package devicetest

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"keyward/internal/keywardtest/must"
	"keyward/internal/pkcs11/ck"
	"keyward/internal/pkcs11/driver"
)

// The token's PIN, the label of its key, and the number of wrong PINs that lock it.
const (
	PIN   = "pin-of-the-fake"
	Label = "keyward"
	Tries = 3
)

// Hang is a plaintext whose encryption never returns.
const Hang = "a plaintext that hangs"

// IVRule says where the IVs of AES-GCM come from.
type IVRule int

// Rules for IVs. From KeepsZeros on, they are faults.
const (
	NoGCM         IVRule = iota
	CallersIV            // SoftHSM2
	OverwritesIV         // whatever the caller passes
	ReplacesZeros        // AWS CloudHSM
	AppendsIV            // Luna in FIPS mode
	KeepsZeros           // accepts only zeros, and uses them
	RepeatsIV            // writes a counter that wraps after Period encryptions
)

// Fake is a token with one key.
type Fake struct {
	IV          IVRule
	Period      int
	IgnoresAAD  bool
	Block       ck.MechanismType // CKM_AES_ECB, CKM_AES_CBC or none
	OAEP        crypto.Hash      // if set, the key is an RSA key
	Extractable bool
	Forbids     ck.AttributeType // CKA_ENCRYPT, CKA_DECRYPT or none; only the attribute says so
	Generic     bool             // the AES key is shown as a generic secret of length 0, as by NetHSM
	Silent      bool             // the key has no CKA_EXTRACTABLE
	Token       string           // the token's label, if it is not "fake"
	// LoginError is the result of C_Login, which then does not examine the PIN.
	LoginError ck.Error
	// DecryptErrors are the results of the next decryptions in each process. Zero lets one work.
	DecryptErrors []ck.Error
	// LoginSignal is sent to the process in C_Login: SIGSTOP for a hang, SIGKILL for a crash.
	LoginSignal syscall.Signal

	Key           []byte // AES or PKCS #1; Install generates a missing one
	Logins, Wrong int    // all logins, and the wrong PINs since the last right one
	PID           int    // of the last login

	path        string
	encryptions int
}

// Main is the main function of a keyward-device that loads fakes.
func Main() {
	os.Exit(driver.Main(func(path string) (driver.Library, error) { return Read(path) }))
}

// Install writes the fake and a file with its PIN into a new directory. It returns the key's URI and the paths of the two files.
func (f Fake) Install(t testing.TB) (uri, library, pinFile string) {
	t.Helper()
	if f.Key == nil && f.OAEP != 0 {
		key, err := rsa.GenerateKey(rand.Reader, 2048)
		must.Do(t, err)
		f.Key = x509.MarshalPKCS1PrivateKey(key)
	} else if f.Key == nil {
		f.Key = random(32)
	}
	dir := t.TempDir()
	f.path, pinFile = filepath.Join(dir, "library"), filepath.Join(dir, "pin")
	must.Do(t, f.save())
	must.Do(t, os.WriteFile(pinFile, []byte(PIN+"\n"), 0o600))
	return "pkcs11:token=fake;object=" + Label + "?module-path=" + f.path + "&pin-source=" + pinFile, f.path, pinFile
}

// Read returns the present state of a fake.
func Read(library string) (*Fake, error) {
	content, err := os.ReadFile(library)
	if err != nil {
		return nil, err
	}
	f := &Fake{path: library}
	return f, json.Unmarshal(content, f)
}

// Change changes a fake for the processes that load it from now on.
func Change(t testing.TB, library string, change func(*Fake)) {
	t.Helper()
	f, err := Read(library)
	must.Do(t, err)
	change(f)
	must.Do(t, f.save())
}

// Calls returns the number of searches, reads of attributes, encryptions and decryptions so far. Each is a round trip to a network HSM.
func (f *Fake) Calls() int {
	content, _ := os.ReadFile(f.path + ".calls") // missing before the first one
	return len(content)
}

// reach counts a call, and returns an error if the session is lost.
func (f *Fake) reach() error {
	file, err := os.OpenFile(f.path+".calls", os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(".")
	if err = errors.Join(err, file.Close()); err == nil && f.lost() {
		return ck.CKR_SESSION_HANDLE_INVALID
	}
	return err
}

func (f *Fake) save() error {
	content, err := json.Marshal(f)
	if err != nil {
		return err
	}
	next := fmt.Sprint(f.path, ".", os.Getpid()) // other processes must not read half a file
	if err := os.WriteFile(next, content, 0o600); err != nil {
		return err
	}
	return os.Rename(next, f.path)
}

// LoseSessions ends the sessions of the process that logged in last, as a restart of the device does.
func (f *Fake) LoseSessions() error { return os.WriteFile(f.lossMark(), nil, 0o600) }

func (f *Fake) lossMark() string { return fmt.Sprint(f.path, ".lost.", f.PID) }

func (f *Fake) lost() bool {
	_, err := os.Stat(f.lossMark())
	return err == nil
}

func random(size int) []byte {
	b := make([]byte, size)
	_, _ = rand.Read(b) // never returns an error
	return b
}

// Description implements driver.Library.
func (f *Fake) Description() string { return "a fake" }

// Concurrent implements driver.Library. The counter of RepeatsIV and DecryptErrors have no lock.
func (f *Fake) Concurrent() bool { return f.IV != RepeatsIV && f.DecryptErrors == nil }

// Finalize implements driver.Library.
func (f *Fake) Finalize() error { return nil }

// Tokens implements driver.Library.
func (f *Fake) Tokens() ([]driver.Token, error) {
	flags := map[int]uint64{Tries - 1: ck.CKF_USER_PIN_FINAL_TRY, Tries: ck.CKF_USER_PIN_LOCKED}
	return []driver.Token{{Label: cmp.Or(f.Token, "fake"), Serial: "1", Flags: flags[f.Wrong]}}, nil
}

// OpenSession implements driver.Library.
func (f *Fake) OpenSession(uint64, bool) (driver.Session, error) { return session{f}, nil }

type session struct{ *Fake }

func (session) Close() error { return nil }

func (session) GenerateKey(ck.Mechanism, []ck.Attribute) error { return ck.CKR_MECHANISM_INVALID }

func (s session) Login(pin []byte) error {
	if s.LoginError != 0 {
		return s.LoginError
	}
	s.Logins, s.Wrong, s.PID = s.Logins+1, s.Wrong+1, os.Getpid()
	if string(pin) == PIN {
		s.Wrong = 0
	}
	if err := s.save(); err != nil {
		return err
	}
	if s.LoginSignal != 0 {
		_ = syscall.Kill(s.PID, s.LoginSignal)
		select {} // another thread may receive the signal
	}
	if s.Wrong > 0 {
		return ck.CKR_PIN_INCORRECT
	}
	return nil
}

func (s session) Find(template []ck.Attribute, _ int) ([]uint64, error) {
	if err := s.reach(); err != nil {
		return nil, err
	}
	values := s.attributes()
	for _, wanted := range template {
		if !bytes.Equal(values[wanted.Type], wanted.Value) {
			return nil, nil
		}
	}
	return []uint64{1}, nil
}

func (s session) Attributes(_ uint64, types ...ck.AttributeType) (all []ck.Attribute, _ error) {
	values := s.attributes()
	for _, t := range types {
		all = append(all, ck.Attribute{Type: t, Value: values[t]})
	}
	return all, s.reach()
}

func (s session) attributes() map[ck.AttributeType][]byte {
	values := map[ck.AttributeType][]byte{
		ck.CKA_CLASS: ck.Number(ck.CKO_SECRET_KEY), ck.CKA_KEY_TYPE: ck.Number(ck.CKK_AES), ck.CKA_VALUE_LEN: ck.Number(uint64(len(s.Key))),
		ck.CKA_LABEL: []byte(Label), ck.CKA_EXTRACTABLE: ck.Bool(s.Extractable),
	}
	if s.Generic {
		values[ck.CKA_KEY_TYPE], values[ck.CKA_VALUE_LEN] = ck.Number(ck.CKK_GENERIC_SECRET), ck.Number(0)
	}
	if s.Silent {
		delete(values, ck.CKA_EXTRACTABLE)
	}
	if s.Forbids != 0 {
		values[s.Forbids] = ck.Bool(false)
	}
	if key, err := x509.ParsePKCS1PrivateKey(s.Key); err == nil {
		values[ck.CKA_CLASS], values[ck.CKA_KEY_TYPE], values[ck.CKA_MODULUS] = ck.Number(ck.CKO_PRIVATE_KEY), ck.Number(ck.CKK_RSA), key.N.Bytes()
	}
	return values
}

func (s session) Encrypt(m ck.Mechanism, _ uint64, plaintext []byte) ([]byte, error) {
	block, err := aes.NewCipher(s.Key)
	if bytes.Equal(plaintext, []byte(Hang)) {
		select {}
	}
	switch err := cmp.Or(s.reach(), err); {
	case err != nil:
		return nil, err
	case m.Type == s.Block:
		iv, out := make([]byte, aes.BlockSize), make([]byte, aes.BlockSize)
		if m.Type == ck.CKM_AES_CBC {
			iv = m.Bytes[0]
		}
		cipher.NewCBCEncrypter(block, iv).CryptBlocks(out, plaintext)
		return out, nil
	case m.Type != ck.CKM_AES_GCM || s.IV == NoGCM:
		return nil, ck.CKR_MECHANISM_INVALID
	}
	iv, appended := m.Bytes[0], []byte(nil)
	zeros := bytes.Equal(iv, make([]byte, 12))
	switch {
	case (s.IV == AppendsIV) != (len(iv) == 0), (s.IV == ReplacesZeros || s.IV == KeepsZeros) && !zeros:
		return nil, ck.CKR_MECHANISM_PARAM_INVALID
	case s.IV == AppendsIV:
		iv = random(16)
		appended = iv
	case s.IV == OverwritesIV, s.IV == ReplacesZeros:
		copy(iv, random(12))
	case s.IV == RepeatsIV:
		copy(iv, slices.Repeat([]byte{byte(1 + s.encryptions%s.Period)}, 12))
		s.encryptions++
	}
	gcm, err := cipher.NewGCMWithNonceSize(block, len(iv))
	if err != nil {
		return nil, err
	}
	return append(gcm.Seal(nil, iv, plaintext, s.aad(m)), appended...), nil
}

func (s session) aad(m ck.Mechanism) []byte {
	if s.IgnoresAAD {
		return nil
	}
	return m.Bytes[1]
}

func (s session) Decrypt(m ck.Mechanism, _ uint64, ciphertext []byte) ([]byte, error) {
	if err := s.reach(); err != nil {
		return nil, err
	}
	if len(s.DecryptErrors) > 0 {
		code := s.DecryptErrors[0]
		s.DecryptErrors = s.DecryptErrors[1:]
		if code != 0 {
			return nil, code
		}
	}
	hashes := map[crypto.Hash]ck.MechanismType{crypto.SHA1: ck.CKM_SHA_1, crypto.SHA256: ck.CKM_SHA256}
	if m.Type == ck.CKM_RSA_PKCS_OAEP && m.Numbers[0] == uint64(hashes[s.OAEP]) {
		key, err := x509.ParsePKCS1PrivateKey(s.Key)
		if err != nil {
			return nil, err
		}
		return rsa.DecryptOAEP(s.OAEP.New(), nil, key, ciphertext, nil)
	}
	block, err := aes.NewCipher(s.Key)
	if err != nil || m.Type != ck.CKM_AES_GCM || s.IV == NoGCM {
		return nil, ck.CKR_MECHANISM_INVALID
	}
	gcm, err := cipher.NewGCMWithNonceSize(block, len(m.Bytes[0]))
	if err != nil {
		return nil, err
	}
	plaintext, err := gcm.Open(nil, m.Bytes[0], ciphertext, s.aad(m))
	if err != nil {
		return nil, ck.CKR_GENERAL_ERROR // as SoftHSM2
	}
	return plaintext, nil
}
