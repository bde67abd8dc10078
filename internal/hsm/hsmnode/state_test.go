package hsmnode

import (
	"bytes"
	"context"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"keyward/internal/base/secret"
	"keyward/internal/hsm/hsmproto"
	"keyward/internal/hsm/hsmstate"
)

func newTestSecret() secret.Bytes { return secret.New(random(masterSize)) }

// loggedInClient returns a client without a network. Its user cu is logged in and owns a key with the id "key".
func loggedInClient(t testing.TB, keys *keyring) (*client, *group) {
	t.Helper()
	s := newState(keys)
	wrapped := keys.wrap.seal(random(32), []byte("key"))
	session := func(id, user string, role hsmproto.Role, version uint64) *hsmstate.OpenSession {
		return &hsmstate.OpenSession{
			Session:         hsmstate.Session{ID: id, IncarnationID: "n", User: user, Role: role, Client: random(hsmstate.ClientSize)},
			PasswordVersion: version,
		}
	}
	for i, command := range []hsmstate.Command{
		&hsmstate.Activate{},
		session("admin", "admin", hsmproto.RoleAdmin, 3),
		&hsmstate.CreateUser{Session: "admin", User: "cu", Role: hsmproto.RoleCryptoUser},
		session("cu", "cu", hsmproto.RoleCryptoUser, 4),
		&hsmstate.GenerateKey{
			Session: "cu", ID: []byte("key"), Length: 32, Set: map[string]bool{"encrypt": true, "decrypt": true},
			CheckValue: make([]byte, 3), Wrapped: wrapped, MinHsms: 1, Hsms: 1,
		},
	} {
		if r := s.Apply(entry(t, keys, uint64(i+1), command)).(hsmstate.Result); r.Refusal != nil {
			t.Fatalf("%T: %v", command, r.Refusal)
		}
	}
	g := &group{state: s, keys: keys}
	n := &node{}
	n.group.Store(g)
	c := &client{node: n}
	id := "cu"
	c.session.Store(&id)
	return c, g
}

func entry(t testing.TB, keys *keyring, index uint64, command hsmstate.Command) *raft.Log {
	t.Helper()
	data, err := hsmstate.EncodeCommand(command)
	if err != nil {
		t.Fatal(err)
	}
	return &raft.Log{Index: index, Data: keys.log.seal(data, nil)}
}

// TestSnapshot checks that a snapshot can be restored with the same keyring only.
func TestSnapshot(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	c, g := loggedInClient(t, keys)
	g.state.StoreConfiguration(9, raft.Configuration{Servers: []raft.Server{{ID: "b"}, {ID: "a"}, {ID: "c", Suffrage: raft.Nonvoter}}})
	snapshot, err := g.state.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	sealed := snapshot.(sealedSnapshot)
	other := newState(keys)
	if err := other.Restore(io.NopCloser(bytes.NewReader(sealed))); err != nil {
		t.Fatal(err)
	}
	index, voters := other.progress()
	if index != 9 || len(voters) != 2 || voters[0] != "a" {
		t.Errorf("restored index %d, voters %v", index, voters)
	}
	sealedText := mustEncrypt(t, c, g)
	opened, err := c.decrypt(&group{state: other}, sealedText)
	if err != nil || string(opened.(*hsmproto.CryptReply).Data) != "text" {
		t.Errorf("the restored HSM decrypts %v, %v", opened, err)
	}
	stranger, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	if err := newState(stranger).Restore(io.NopCloser(bytes.NewReader(sealed))); err == nil {
		t.Error("a snapshot was opened with another masking key")
	}
	sealed[len(sealed)/2] ^= 1
	if err := newState(keys).Restore(io.NopCloser(bytes.NewReader(sealed))); err == nil {
		t.Error("a damaged snapshot was opened")
	}
}

// mustEncrypt encrypts a text and returns the body of the request that decrypts it.
func mustEncrypt(t *testing.T, c *client, g *group) []byte {
	t.Helper()
	q := hsmproto.CryptRequest{ID: []byte("key"), Mechanism: hsmproto.MechanismAESGCM, Data: []byte("text")}
	body, err := hsmproto.Marshal(q)
	if err != nil {
		t.Fatal(err)
	}
	reply, err := c.encrypt(g, body)
	if err != nil {
		t.Fatal(err)
	}
	q.Data = reply.(*hsmproto.CryptReply).Data
	if body, err = hsmproto.Marshal(q); err != nil {
		t.Fatal(err)
	}
	return body
}

// TestDeletedKeyIsForgotten checks that the cipher of a deleted key is dropped.
func TestDeletedKeyIsForgotten(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	c, g := loggedInClient(t, keys)
	mustEncrypt(t, c, g)
	if g.state.ciphers.lookup(1) == nil {
		t.Fatal("the key was not cached")
	}
	g.state.Apply(entry(t, keys, 20, &hsmstate.DeleteKey{Session: "cu", Reference: 1}))
	if g.state.ciphers.lookup(1) != nil {
		t.Error("the deleted key is still cached")
	}
}

// TestEntryAfterItsDeadline checks that a command has no effect if a leader that was hanging appends it after its
// deadline. The deadline is authenticated.
func TestEntryAfterItsDeadline(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	_, g := loggedInClient(t, keys)
	deadline := time.Now()
	ctx, cancel := context.WithDeadline(t.Context(), deadline)
	defer cancel()
	command, err := hsmstate.EncodeCommand(&hsmstate.DeleteKey{Session: "cu", Reference: 1})
	if err != nil {
		t.Fatal(err)
	}
	late := &raft.Log{Index: 20, Extensions: expiryOf(ctx), AppendedAt: deadline.Add(time.Millisecond)}
	late.Data = keys.log.seal(command, late.Extensions)
	if r := g.state.Apply(late).(hsmstate.Result); r.Refusal != errExpired {
		t.Errorf("a late command: %+v", r)
	}
	if index, _ := g.state.progress(); index != 20 {
		t.Errorf("applied up to %d", index)
	}
	inTime := *late
	inTime.Index, inTime.AppendedAt = 21, deadline
	if r := g.state.Apply(&inTime).(hsmstate.Result); r.Refusal != nil {
		t.Errorf("a command in time: %v", r.Refusal)
	}
	late.Extensions = nil
	if _, err := openCommand(keys, late); !errors.Is(err, errUnseal) {
		t.Errorf("without its deadline: %v", err)
	}
}

// TestForeignEntry checks that an entry of another cluster ends the process, because the state would differ from other
// HSMs'.
func TestForeignEntry(t *testing.T) {
	t.Parallel()
	keys, err := newKeyring(newTestSecret())
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if recover() == nil {
			t.Error("an entry of another cluster was ignored")
		}
	}()
	newState(keys).Apply(&raft.Log{Index: 1, Data: random(64)})
}

func TestSealer(t *testing.T) {
	t.Parallel()
	s, err := newSealer(newTestSecret(), nil, purposeWrap)
	if err != nil {
		t.Fatal(err)
	}
	sealed := s.seal([]byte("text"), []byte("context"))
	if plain, err := s.open(sealed, []byte("context")); err != nil || string(plain) != "text" {
		t.Errorf("open = %q, %v", plain, err)
	}
	for name, bad := range map[string][]byte{"short": sealed[:10], "empty": nil, "cut": sealed[:len(sealed)-1]} {
		if _, err := s.open(bad, []byte("context")); err == nil {
			t.Errorf("%s data was opened", name)
		}
	}
	if _, err := s.open(sealed, []byte("other")); err == nil {
		t.Error("sealed data was opened with another context")
	}
}
