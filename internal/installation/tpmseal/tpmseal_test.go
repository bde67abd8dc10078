//go:build long

package tpmseal_test

import (
	"bytes"
	"crypto/rand"
	"encoding/json"
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-tpm/tpm2"
	"github.com/google/go-tpm/tpm2/transport"

	"keyward/internal/base/rootkey"
	"keyward/internal/installation/tpmseal"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/tpmtest"
)

func sealerOf(t *testing.T, m *tpmtest.TPM) rootkey.Sealer {
	t.Helper()
	s, err := tpmseal.New(t.Context(), m.Seal)
	must.Do(t, err)
	return s
}

func wantFailure(t *testing.T, err error, cause string) {
	t.Helper()
	if !errors.Is(err, tpmseal.ErrTPM) || !strings.Contains(err.Error(), cause) {
		t.Errorf("got %v, want a failure of the TPM with %q", err, cause)
	}
}

func TestOnlyTheSameTPMOpens(t *testing.T) {
	t.Parallel()
	m := tpmtest.Start(t)
	before := sealerOf(t, m)
	sealed, err := rootkey.Generate(before)
	must.Do(t, err)
	for range 10 {
		m.Off()
		m.On()
		_, err = rootkey.Unseal(sealed, sealerOf(t, m))
		must.Do(t, err)
	}
	if _, err := rootkey.Unseal(sealed, sealerOf(t, tpmtest.Start(t))); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("another TPM: %v", err)
	}
	m.Clear()
	if _, err := rootkey.Unseal(sealed, sealerOf(t, m)); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("the cleared TPM: %v", err)
	}
	_, err = rootkey.Generate(before)
	wantFailure(t, err, "cleared or replaced")
}

func TestMessagesDoNotRevealTheKey(t *testing.T) {
	t.Parallel()
	m := tpmtest.Start(t)
	s, salt := sealerOf(t, m), []byte(rand.Text())
	key, stored, err := s.NewKey(nil, salt, false)
	must.Do(t, err)
	var object struct{ Private []byte }
	must.Do(t, json.Unmarshal(stored, &object))
	messages := m.Messages()
	if bytes.Count(messages, object.Private) != 2 {
		t.Fatal("the recording lacks the sealed object, in one direction or both")
	}
	if bytes.Contains(messages, key.Expose()) {
		t.Error("a message has the key")
	}
	for range 10 { // failures must neither fill nor lock the TPM
		_, err = s.ExistingKey([]byte(rand.Text()), stored)
		wantFailure(t, err, "TPM_RC_BAD_AUTH")
	}
	again, err := s.ExistingKey(salt, stored)
	if err != nil || !again.Equal(key) {
		t.Errorf("the key does not return: %v", err)
	}
}

// asOwner calls do with the owner's authorization.
func asOwner(t *testing.T, m *tpmtest.TPM, password string, do func(transport.TPM, tpm2.AuthHandle) error) {
	t.Helper()
	conn, err := net.Dial("unix", m.Socket)
	must.Do(t, err)
	must.Do(t, do(transport.FromReadWriter(conn), tpm2.AuthHandle{Handle: tpm2.TPMRHOwner, Auth: tpm2.PasswordAuth([]byte(password))}))
	must.Do(t, conn.Close())
}

func changePassword(t *testing.T, m *tpmtest.TPM, from, to string) {
	t.Helper()
	asOwner(t, m, from, func(tpm transport.TPM, owner tpm2.AuthHandle) error {
		_, err := tpm2.HierarchyChangeAuth{AuthHandle: owner, NewAuth: tpm2.TPM2BAuth{Buffer: []byte(to)}}.Execute(tpm)
		return err
	})
}

// TestOwnersPassword sets, changes and removes the password, with a seal from before it and one from its time.
func TestOwnersPassword(t *testing.T) {
	t.Parallel()
	m := tpmtest.Start(t)
	opens := func(sealed []byte, by rootkey.Sealer) {
		t.Helper()
		_, err := rootkey.Unseal(sealed, by)
		must.Do(t, err)
	}
	early := sealerOf(t, m)
	before, err := rootkey.Generate(early)
	must.Do(t, err)

	changePassword(t, m, "", "first")
	_, err = tpmseal.New(t.Context(), m.Seal)
	wantFailure(t, err, "must store a storage key at 0x81000001")
	_, err = rootkey.Unseal(before, early)
	wantFailure(t, err, "seals created before the password was set cannot be used until it is removed")
	asOwner(t, m, "first", func(tpm transport.TPM, owner tpm2.AuthHandle) error {
		key, err := tpm2.CreatePrimary{PrimaryHandle: owner, InPublic: tpm2.New2B(tpm2.RSASRKTemplate)}.Execute(tpm)
		must.Do(t, err)
		_, err = tpm2.EvictControl{Auth: owner, ObjectHandle: tpm2.NamedHandle{Handle: key.ObjectHandle, Name: key.Name}, PersistentHandle: 0x81000001}.Execute(tpm)
		return err
	})
	late := sealerOf(t, m)
	during, err := rootkey.Generate(late)
	must.Do(t, err)
	if _, err := rootkey.Unseal(before, late); !errors.Is(err, rootkey.ErrWrongSeal) {
		t.Errorf("the seal from before the password: %v", err)
	}

	changePassword(t, m, "first", "second")
	for range 10 {
		m.Off()
		m.On()
		opens(during, sealerOf(t, m))
	}

	changePassword(t, m, "second", "")
	opens(before, sealerOf(t, m))
	opens(during, sealerOf(t, m))
	opens(during, late)
}

func TestHangingTPM(t *testing.T) {
	t.Parallel()
	m := tpmtest.Start(t)
	resume := m.Hang()
	_, err := tpmseal.New(t.Context(), m.Seal)
	wantFailure(t, err, "no response within 10s")
	resume()
	_, err = rootkey.Generate(sealerOf(t, m))
	must.Do(t, err)
}

func TestPathsOfNoTPM(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "root.key")
	_, err := tpmseal.New(t.Context(), "tpm:"+file)
	wantFailure(t, err, "there is no such device")

	must.Do(t, os.WriteFile(file, []byte("content"), 0o600))
	_, err = tpmseal.New(t.Context(), "tpm:"+file)
	wantFailure(t, err, "neither a character device nor a socket")
	if content, err := os.ReadFile(file); string(content) != "content" {
		t.Errorf("the file has %q: %v", content, err)
	}
}
