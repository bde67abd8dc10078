package hsmstate

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"keyward/internal/hsm/hsmproto"
)

func TestCheckPassword(t *testing.T) {
	tests := []struct {
		password string
		detail   string
	}{
		{"abcdef", "Password must be 7 to 32 characters"},
		{"abcdefg", ""},
		{strings.Repeat("x", 32), ""},
		{strings.Repeat("x", 33), "Password must be 7 to 32 characters"},
		{"with:colon", "Password contains an invalid character: ':'"},
		{"with space ~!\"", ""},
		{"with\ttab", "Password contains an invalid character"},
		{"umlautäöü", "Password contains an invalid character"},
	}
	for _, test := range tests {
		err := CheckPassword([]byte(test.password))
		switch {
		case test.detail == "" && err != nil:
			t.Errorf("%q: %v", test.password, err)
		case test.detail != "" && (err == nil || err.Detail != test.detail):
			t.Errorf("%q: %v, want %s", test.password, err, test.detail)
		}
	}
}

// activatedMachine returns a machine with an admin's session "a" and a crypto user's session "c".
func activatedMachine(t testing.TB) *Machine {
	t.Helper()
	m := New()
	for _, c := range []Command{
		&Activate{},
		&OpenSession{Session: Session{ID: "a", IncarnationID: "n1", User: "admin", Role: hsmproto.RoleAdmin, Client: client("a")}, PasswordVersion: 3},
		&CreateUser{Session: "a", User: "cu", Role: hsmproto.RoleCryptoUser},
		&OpenSession{Session: Session{ID: "c", IncarnationID: "n1", User: "cu", Role: hsmproto.RoleCryptoUser, Client: client("c")}, PasswordVersion: 4},
	} {
		if r := m.Apply(c); r.Refusal != nil {
			t.Fatalf("%T: %v", c, r.Refusal)
		}
	}
	return m
}

func generate(id string) *GenerateKey {
	return &GenerateKey{Session: "c", ID: []byte(id), Length: 32, CheckValue: []byte("chk"), Wrapped: []byte("w"), MinHsms: 1, Hsms: 1}
}

func TestCapacity(t *testing.T) {
	m := activatedMachine(t)
	for i := range MaxKeys {
		if r := m.Apply(generate(fmt.Sprint(i))); r.Refusal != nil {
			t.Fatalf("key %d: %v", i, r.Refusal)
		}
	}
	if r := m.Apply(generate("more")); r.Refusal == nil || r.Refusal.Code != hsmproto.CodeCapacity {
		t.Errorf("one key too many: %v", r.Refusal)
	}
	for i := len(m.users); i < MaxUsers; i++ {
		if r := m.Apply(&CreateUser{Session: "a", User: fmt.Sprint("u", i), Role: hsmproto.RoleCryptoUser}); r.Refusal != nil {
			t.Fatalf("user %d: %v", i, r.Refusal)
		}
	}
	if r := m.Apply(&CreateUser{Session: "a", User: "more", Role: hsmproto.RoleAdmin}); r.Refusal == nil ||
		r.Refusal.Code != hsmproto.CodeTooManyUsers {
		t.Errorf("one user too many: %v", r.Refusal)
	}
	full := restart(t, m) // the decoder's limits must allow a full machine
	if users, sessions, keys := full.Counts(); users != MaxUsers || sessions != 2 || keys != MaxKeys {
		t.Errorf("restored %d users, %d sessions, %d keys", users, sessions, keys)
	}
}

// TestPairCapacity checks that a pair for which there is no space leaves nothing.
func TestPairCapacity(t *testing.T) {
	m := activatedMachine(t)
	pair := &AddKeys{Session: "c", Hsms: 2, Keys: []NewKey{
		{Class: hsmproto.ClassPrivate, Public: []byte("p"), Wrapped: []byte("w")}, {Class: hsmproto.ClassPublic, Public: []byte("p")},
	}}
	for range MaxAsymmetric / 2 {
		if r := m.Apply(pair); r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	r := m.Apply(pair)
	if _, _, keys := m.Counts(); r.Refusal == nil || r.Refusal.Code != hsmproto.CodeCapacity || keys != MaxAsymmetric-1 {
		t.Errorf("one pair too many: %v, and %d keys", r.Refusal, keys)
	}
	if r := m.Apply(generate("")); r.Refusal != nil {
		t.Errorf("a secret key: %v", r.Refusal)
	}
	restart(t, m)
}

func TestBackupHasNoSessionKeys(t *testing.T) {
	m := activatedMachine(t)
	m.Apply(generate("stays"))
	m.Apply(&AddKeys{Session: "c", Temporary: true, Keys: []NewKey{{Class: hsmproto.ClassSecret, Wrapped: []byte("w")}}})
	backup, err := m.Backup()
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(backup)
	if err != nil {
		t.Fatal(err)
	}
	_, _, before := m.Counts()
	if _, _, keys := restored.Counts(); before != 2 || keys != 1 {
		t.Errorf("%d of %d keys are in the backup", keys, before)
	}
}

func TestLimitsOfKeys(t *testing.T) {
	m := activatedMachine(t)
	tests := map[string]func(*GenerateKey){
		"label":          func(g *GenerateKey) { g.Label = strings.Repeat("ä", MaxLabel+1) },
		"id":             func(g *GenerateKey) { g.ID = make([]byte, MaxID+1) },
		"no material":    func(g *GenerateKey) { g.Wrapped = nil },
		"much material":  func(g *GenerateKey) { g.Wrapped = make([]byte, maxWrapped+1) },
		"no check value": func(g *GenerateKey) { g.CheckValue = nil },
	}
	for name, change := range tests {
		g := generate("")
		change(g)
		if r := m.Apply(g); r.Refusal == nil || r.Refusal.Code != hsmproto.CodeBadRequest {
			t.Errorf("%s: %v", name, r.Refusal)
		}
	}
	g := generate("")
	g.Label, g.ID = strings.Repeat("ä", MaxLabel), make([]byte, MaxID)
	if r := m.Apply(g); r.Refusal != nil {
		t.Errorf("the longest names: %v", r.Refusal)
	}
}

// TestPagesFitFrames checks that a page of the largest keys fits into a frame, and that Offset leads to all keys.
func TestPagesFitFrames(t *testing.T) {
	m := activatedMachine(t)
	var users []string
	for i := range 64 {
		users = append(users, fmt.Sprintf("%031d", i))
		if r := m.Apply(&CreateUser{Session: "a", User: users[i], Role: hsmproto.RoleCryptoUser}); r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	const keys = 1500
	for i := range keys {
		k := NewKey{
			Class: hsmproto.ClassSecret, Wrapped: []byte("w"), ID: fmt.Appendf(nil, "%0*d", MaxID, i),
			Label: strings.Repeat("\U0001F511", MaxLabel), SharedWith: users,
		}
		if r := m.Apply(&AddKeys{Session: "c", Keys: []NewKey{k}, Hsms: 2}); r.Refusal != nil {
			t.Fatal(r.Refusal)
		}
	}
	for seen := 0; seen < keys; {
		page, refusal := m.FindKeys("c", &hsmproto.FindKeysRequest{Offset: seen})
		if refusal != nil || page.Total != keys || len(page.Keys) == 0 {
			t.Fatalf("page at %d: %v", seen, refusal)
		}
		body, err := hsmproto.Marshal(page)
		if err != nil || len(body) > hsmproto.MaxFrame*7/8 { // leaves space for CoveredHsms, which the HSM adds
			t.Fatalf("a page has %d bytes, %v", len(body), err)
		}
		seen += len(page.Keys)
	}
}

func TestMaterial(t *testing.T) {
	m := activatedMachine(t)
	m.Apply(generate("id"))
	for _, test := range []struct {
		session   string
		id        string
		reference uint64
		code      hsmproto.Code
	}{
		{"c", "id", 0, ""},
		{"c", "", 1, ""},
		{"c", "other", 1, hsmproto.CodeKeyNotFound},
		{"c", "", 2, hsmproto.CodeKeyNotFound},
		{"a", "id", 0, hsmproto.CodePermission},
		{"x", "id", 0, hsmproto.CodeNotLoggedIn},
	} {
		material, refusal := m.Material(test.session, []byte(test.id), test.reference)
		switch {
		case test.code == "" && (refusal != nil || string(material.Wrapped) != "w"):
			t.Errorf("%+v: %+v, %v", test, material, refusal)
		case test.code != "" && (refusal == nil || refusal.Code != test.code):
			t.Errorf("%+v: %v", test, refusal)
		}
	}
}

// arbitrary draws a random command. It has few names to choose from, so that commands often conflict.
func arbitrary(t *rapid.T, m *Machine) Command {
	pick := func(label string, from ...string) string { return rapid.SampledFrom(from).Draw(t, label) }
	verb := pick("verb", "activate", "login", "login", "login", "wrong-password", "wrong-password", "logout", "restarted",
		"forget", "follow-hsms", "create-user", "delete-user", "change-password", "generate", "generate", "delete-key", "initialize", "follow",
		"pair", "pair", "change-key", "share", "unshare")
	return command(m, verb, arguments{
		"user": pick("user", "admin", "alice", "BOB"), "session": pick("session", "s1", "s2", "s3", "s4"),
		"role": pick("role", "admin", "crypto-user"), "client": pick("client", "x", "y"), "on": pick("on", "n1", "n2"),
		"exclusive": pick("exclusive", "yes", "no"), "id": pick("id", "", "k1", "k2"), "reference": pick("reference", "1", "2", "3"),
		"certificate": pick("certificate", "one", "two"), "hsms": pick("hsms", "1", "2"), "epoch": pick("epoch", "1", "2"),
		"hsm": pick("hsm", "", "h1", "h2"), "members": pick("members", "n1:h1", "n2:h2", "n1:h1,n2:h2"), "absent": pick("absent", "", "h2"),
		"seen": pick("seen", "0", "3", "5", "9"), "temporary": pick("temporary", "yes", "no"), "share": pick("share", "", "alice"),
		"set": pick("set", "", "!modifiable", "sign", "token"),
	})
}

// TestDeterminismAndInvariants applies random commands to two machines, one of which is restored from its snapshots.
// Both must stay equal, and the invariants must hold.
func TestDeterminismAndInvariants(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		one, two := New(), New()
		for range rapid.IntRange(1, 60).Draw(t, "commands") {
			c := arbitrary(t, one)
			locked := lockedLogin(one, c)
			first := one.Apply(c)
			if locked && first.Refusal == nil {
				t.Fatalf("%+v succeeds although the user is locked", c)
			}
			second := two.Apply(encoded(t, c))
			if fmt.Sprint(first.Refusal) != fmt.Sprint(second.Refusal) {
				t.Fatalf("%T: %v and %v", c, first.Refusal, second.Refusal)
			}
			if rapid.Bool().Draw(t, "restart") {
				two = restored(t, two)
			}
			if follow, ok := c.(*FollowHsms); ok && follow.Changes(one) {
				t.Fatalf("%+v would change the machine again", follow)
			}
			checkInvariants(t, one)
		}
		if !bytes.Equal(snapshot(t, one), snapshot(t, two)) {
			t.Fatal("the machines differ")
		}
	})
}

func encoded(t *rapid.T, c Command) Command {
	data, err := EncodeCommand(c)
	if err != nil {
		t.Fatal(err)
	}
	if c, err = DecodeCommand(data); err != nil {
		t.Fatal(err)
	}
	return c
}

func snapshot(t *rapid.T, m *Machine) []byte {
	data, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	return data
}

func restored(t *rapid.T, m *Machine) *Machine {
	m, err := Restore(snapshot(t, m))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// lockedLogin reports whether c is a login by a user with a lock-out on that HSM.
func lockedLogin(m *Machine, c Command) bool {
	open, ok := c.(*OpenSession)
	if !ok {
		return false
	}
	u := m.users[NormalName(open.User)]
	return u != nil && (u.lockedOn(open.IncarnationID) || u.lockedOn(open.Hsm))
}

func checkInvariants(t *rapid.T, m *Machine) {
	if m.Activated() && m.admins() == 0 {
		t.Fatal("no admin is left")
	}
	for _, u := range m.users {
		for incarnation, n := range u.Failures {
			if n > hsmproto.MaxWrongPasswords {
				t.Fatalf("%s has %d failures on %s", u.Name, n, incarnation)
			}
		}
	}
	for _, a := range m.sessions {
		for _, b := range m.sessions {
			if a.User == b.User && a.Exclusive && !bytes.Equal(a.Client, b.Client) {
				t.Fatalf("%s has an exclusive session beside another client's: %+v, %+v", a.User, a, b)
			}
			if a != b && a.IncarnationID == b.IncarnationID && bytes.Equal(a.Client, b.Client) {
				t.Fatalf("one client has two sessions on %s", a.IncarnationID)
			}
		}
	}
	for _, k := range m.keys {
		if m.users[k.Owner] == nil {
			t.Fatalf("key %d has no owner", k.Reference)
		}
		if len(k.ID) > 0 && !slices.Contains(m.ids[string(k.ID)], k.Reference) {
			t.Fatalf("id %q does not refer to its key", k.ID)
		}
	}
	for reference, k := range m.temporary {
		if m.keys[reference] != k || !slices.ContainsFunc(slices.Collect(maps.Values(m.sessions)), func(s *Session) bool { return bytes.Equal(s.Client, k.Client) }) {
			t.Fatalf("session key %d has no session", reference)
		}
	}
	if len(m.order) != len(m.keys) {
		t.Fatal("the list of references is incomplete")
	}
}

func FuzzRestore(f *testing.F) {
	m := activatedMachine(f)
	m.Apply(generate("id"))
	for _, m := range []*Machine{New(), m} {
		data, err := m.Snapshot()
		if err != nil {
			f.Fatal(err)
		}
		f.Add(data)
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		m, err := Restore(data)
		if err != nil {
			return
		}
		for _, c := range allCommands() {
			m.Apply(c) // commands must not break a restored machine
		}
		restart(t, m)
	})
}
