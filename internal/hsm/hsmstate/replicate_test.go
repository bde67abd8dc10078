package hsmstate

import (
	"testing"

	"keyward/internal/hsm/hsmproto"
)

// FuzzInsertKey checks that no record leads to a state that cannot be restored, and that a repetition changes nothing.
func FuzzInsertKey(f *testing.F) {
	for _, k := range []key{
		{ID: []byte("id"), Owner: "alice", Wrapped: []byte{1}},
		{Owner: "alice", SharedWith: []string{"bob"}, Class: hsmproto.ClassPrivate, Wrapped: []byte{1}, Public: []byte{2}},
		{Owner: "alice", Attributes: allAttributes + 1},
		{Owner: adminName},
	} {
		record, err := encoder.Marshal(k)
		if err != nil {
			f.Fatal(err)
		}
		f.Add(record)
	}
	f.Fuzz(func(t *testing.T, record []byte) {
		m := New()
		m.addUser("alice", hsmproto.RoleCryptoUser, PasswordHash{})
		m.sessions["s"] = &Session{ID: "s", User: adminName, Role: hsmproto.RoleAdmin, Client: make([]byte, ClientSize)}
		for range 2 {
			m.Apply(&InsertKey{Session: "s", Record: record, Hsms: defaultCopies})
			m = restart(t, m)
		}
		if _, _, keys := m.Counts(); keys > 1 {
			t.Errorf("a repetition added a key")
		}
	})
}
