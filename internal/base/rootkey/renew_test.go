package rootkey_test

import (
	"bytes"
	"crypto/rand"
	"errors"
	"iter"
	"testing"

	"keyward/internal/base/rootkey"
	"keyward/internal/base/secret"
	"keyward/internal/keywardtest/must"
)

// memoryDevice stores seal keys by their salts. A faulty one loses each new key.
type memoryDevice struct {
	keys   map[string]string
	faulty bool
}

func (*memoryDevice) Kind() string { return "device" }

func (d *memoryDevice) NewKey(_ rootkey.Key, salt []byte, _ bool) (secret.Bytes, []byte, error) {
	key := (rand.Text() + rand.Text())[:32]
	if !d.faulty {
		d.keys[string(salt)] = key
	}
	return secret.FromString(key), salt, nil
}

func (d *memoryDevice) ExistingKey(_, stored []byte) (secret.Bytes, error) {
	key, ok := d.keys[string(stored)]
	if !ok {
		return secret.Bytes{}, rootkey.ErrWrongSeal
	}
	return secret.FromString(key), nil
}

func (*memoryDevice) FormerKeys([]byte) iter.Seq2[secret.Bytes, error] {
	return func(func(secret.Bytes, error) bool) {}
}

func TestRenew(t *testing.T) {
	device := &memoryDevice{keys: map[string]string{}}
	keyFile := must.Get(rootkey.KeyOfFile(secret.FromString("the seal of a root key for tests")))
	seals := must.Get(rootkey.OpenSeals(must.Get(rootkey.Generate(device)), device))
	_, _, err := seals.Add(keyFile)
	must.Do(t, err, seals.Rotate())

	before := must.Get(seals.Content())
	running := must.Get(rootkey.Unseal(before, device))
	seals = must.Get(rootkey.OpenSeals(before, device))

	if _, _, err := seals.Renew(keyFile); !errors.Is(err, rootkey.ErrNotRenewable) {
		t.Errorf("renewing a key file: got %v, want ErrNotRenewable", err)
	}

	device.faulty = true
	if _, _, err := seals.Renew(device); err == nil || !bytes.Equal(must.Get(seals.Content()), before) {
		t.Fatalf("a seal that does not work has replaced the old one: %v", err)
	}

	device.faulty = false
	old, renewed, err := seals.Renew(device)
	if err != nil || old.ID != 1 || renewed.ID != 3 || len(seals.List()) != 2 {
		t.Fatalf("replaced %v with %v in %v: %v", old, renewed, seals.List(), err)
	}
	must.Value(running.Reopen(must.Get(seals.Content())))(t)

	must.Do(t, seals.Rotate())
	after := must.Get(seals.Content())
	must.Value(rootkey.Unseal(after, device))(t)
	must.Value(rootkey.Unseal(after, keyFile))(t)
	if _, err := running.Reopen(after); !errors.Is(err, rootkey.ErrSealRemoved) {
		t.Errorf("reading the new secret with the old seal key: got %v, want ErrSealRemoved", err)
	}
}
