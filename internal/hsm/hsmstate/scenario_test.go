package hsmstate

import (
	"bytes"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"keyward/internal/hsm/hsmproto"
)

var update = flag.Bool("update", false, "rewrite the transcripts in testdata")

// TestScenarios plays the transcripts in testdata. A line that starts with "> " is a command or query, and the indented
// lines after it are the result. All other lines are comments. After each command the machine is restored from its
// snapshot, so that the transcripts also test restarts.
func TestScenarios(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scenarios: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			want, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := play(t, string(want))
			if *update {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(want) {
				t.Errorf("the transcript is now:\n%s", got)
			}
		})
	}
}

const answerMark = "    "

func play(t *testing.T, text string) string {
	t.Helper()
	m := New()
	var out strings.Builder
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, answerMark) {
			continue
		}
		out.WriteString(line)
		if !strings.HasPrefix(line, "> ") {
			continue
		}
		for answer := range strings.Lines(perform(t, m, strings.TrimSpace(line[2:]))) {
			out.WriteString(answerMark + answer)
		}
		m = restart(t, m)
	}
	return out.String()
}

func restart(t *testing.T, m *Machine) *Machine {
	t.Helper()
	before, err := m.Snapshot()
	if err != nil {
		t.Fatal(err)
	}
	restored, err := Restore(before)
	if err != nil {
		t.Fatal(err)
	}
	after, err := restored.Snapshot()
	if err != nil || !bytes.Equal(before, after) {
		t.Fatalf("the restored machine has another snapshot: %v", err)
	}
	return restored
}

// arguments are the name=value words of a command.
type arguments map[string]string

func (a arguments) or(name, fallback string) string {
	if v, ok := a[name]; ok {
		return v
	}
	return fallback
}

func (a arguments) number(name string, fallback int) int {
	n, err := strconv.Atoi(a.or(name, strconv.Itoa(fallback)))
	if err != nil {
		return -1
	}
	return n
}

func (a arguments) role() hsmproto.Role {
	if a["user"] == "admin" {
		return hsmproto.Role(a.or("role", "admin"))
	}
	return hsmproto.Role(a.or("role", "crypto-user"))
}

func (a arguments) flags(name string) map[string]bool {
	set := make(map[string]bool)
	for word := range strings.SplitSeq(a[name], ",") {
		if word != "" {
			set[strings.TrimPrefix(word, "!")] = !strings.HasPrefix(word, "!")
		}
	}
	return set
}

func (a arguments) list(name string) []string {
	return strings.FieldsFunc(a[name], func(r rune) bool { return r == ',' })
}

// follow parses members=incarnation:hsm,… and absent=hsm,….
func (a arguments) follow() *FollowHsms {
	c := &FollowHsms{Members: make(map[string]string), Absent: strings.Split(a["absent"], ",")}
	for member := range strings.SplitSeq(a["members"], ",") {
		incarnation, id, _ := strings.Cut(member, ":")
		c.Members[incarnation] = id
	}
	return c
}

func client(name string) []byte {
	id := make([]byte, ClientSize)
	copy(id, name)
	return id
}

func perform(t *testing.T, m *Machine, line string) string {
	t.Helper()
	words := strings.Fields(line)
	a := make(arguments)
	for _, word := range words[1:] {
		name, value, _ := strings.Cut(word, "=")
		a[name] = value
	}
	switch words[0] {
	case "users":
		return listUsers(m)
	case "sessions":
		return listSessions(m)
	case "epoch":
		return fmt.Sprintln(m.Epoch())
	case "version":
		return fmt.Sprintln(m.Version())
	case "keys":
		return listKeys(m, a)
	}
	c := command(m, words[0], a)
	if c == nil {
		t.Fatalf("unknown command %q", line)
	}
	return resultText(m.Apply(c))
}

func command(m *Machine, verb string, a arguments) Command {
	_, version, _ := m.Password(a["user"], a.role())
	version = uint64(a.number("version", int(version)))
	fresh := PasswordHash{Algorithm: "none", Hash: []byte("hash")}
	seen := uint64(a.number("seen", 0))
	switch verb {
	case "activate":
		return &Activate{Password: fresh}
	case "login":
		return &OpenSession{
			Session: Session{
				ID: a["session"], IncarnationID: a.or("on", "hsm-1"), User: a["user"], Role: a.role(), Client: client(a.or("client", a["session"])),
				Exclusive: a["exclusive"] == "yes",
			},
			PasswordVersion: version, Replaces: a["replaces"], Hsm: a["hsm"],
		}
	case "wrong-password":
		return &LoginFailed{User: a["user"], IncarnationID: a.or("on", "hsm-1"), PasswordVersion: version, Hsm: a["hsm"]}
	case "logout":
		return &CloseSession{Session: a["session"]}
	case "restarted":
		return &CloseSessionsOf{IncarnationID: a["on"]}
	case "forget":
		return &ForgetHsm{IncarnationID: a["on"]}
	case "follow-hsms":
		return a.follow()
	case "create-user":
		return &CreateUser{Session: a["session"], User: a["user"], Role: a.role(), Password: fresh, Seen: seen}
	case "delete-user":
		return &DeleteUser{Session: a["session"], User: a["user"], Role: a.role(), Seen: seen}
	case "change-password":
		return &ChangePassword{Session: a["session"], User: a["user"], Role: a.role(), Password: fresh, Seen: seen}
	case "generate":
		return &GenerateKey{
			Session: a["session"], Label: a["label"], ID: []byte(a["id"]), Length: a.number("length", 32), Set: a.flags("set"),
			CheckValue: []byte("chk"), Wrapped: []byte("wrapped"), MinHsms: a.number("min", 0), Hsms: a.number("hsms", 2),
			Imported: a["imported"] == "yes",
		}
	case "pair":
		names := func(class string) NewKey {
			return NewKey{Class: class, Type: hsmproto.TypeEC, Label: a["label"], ID: []byte(a["id"]), CheckValue: []byte("chk"), Public: []byte("public")}
		}
		private, public := names(hsmproto.ClassPrivate), names(hsmproto.ClassPublic)
		private.Wrapped, private.Set, public.Set, private.SharedWith = []byte("wrapped"), a.flags("set"), a.flags("public"), a.list("share")
		return &AddKeys{Session: a["session"], Keys: []NewKey{private, public}, Temporary: a["temporary"] == "yes", Hsms: a.number("hsms", 2)}
	case "change-key":
		c := &ChangeKey{Session: a["session"], Reference: uint64(a.number("reference", 0)), Set: a.flags("set")}
		if label, ok := a["label"]; ok {
			c.Label = &label
		}
		if id, ok := a["id"]; ok {
			raw := []byte(id)
			c.ID = &raw
		}
		return c
	case "share", "unshare":
		return &ShareKey{Session: a["session"], Reference: uint64(a.number("reference", 0)), User: a["user"], Shared: verb == "share"}
	case "delete-key":
		return &DeleteKey{Session: a["session"], Reference: uint64(a.number("reference", 0))}
	case "follow":
		return &FollowMembership{Epoch: uint64(a.number("epoch", 0))}
	case "initialize":
		return &Initialize{Certificate: a["certificate"], TrustAnchor: "anchor"}
	default:
		return nil
	}
}

func resultText(r Result) string {
	switch {
	case r.Refusal != nil && r.Refusal.Detail != "":
		return fmt.Sprintf("refused %s: %s\n", r.Refusal.Code, r.Refusal.Detail)
	case r.Refusal != nil:
		return fmt.Sprintf("refused %s\n", r.Refusal.Code)
	case r.User != nil:
		return fmt.Sprintf("ok %s (%s)\n", r.User.User, r.User.Role)
	case r.Key != nil:
		return "ok " + keyLine(*r.Key)
	case len(r.Keys) > 0:
		var out strings.Builder
		for _, k := range r.Keys {
			out.WriteString("ok " + keyLine(k))
		}
		return out.String()
	case len(r.Gone) > 0:
		return fmt.Sprintln("ok, gone:", r.Gone)
	default:
		return "ok\n"
	}
}

func keyLine(k hsmproto.Key) string {
	var on []string
	for name, value := range k.Attributes {
		if value {
			on = append(on, name)
		}
	}
	slices.Sort(on)
	class := ""
	if k.Class != hsmproto.ClassSecret && k.Class != "" {
		class = k.Class + " "
	}
	if len(k.SharedWith) > 0 {
		class += fmt.Sprintf("shared with %v ", k.SharedWith)
	}
	return fmt.Sprintf("key %d owner=%s label=%q id=%q %s%d bytes: %s\n", k.Reference, k.Owner, k.Label, k.ID, class, k.Length,
		strings.Join(on, " "))
}

func listUsers(m *Machine) string {
	var out strings.Builder
	for _, u := range m.Users() {
		fmt.Fprintf(&out, "%s (%s) locked on %v\n", u.Name, u.Role, u.LockedOn)
	}
	return out.String()
}

func listSessions(m *Machine) string {
	return fmt.Sprintf("%v\n", slices.Sorted(maps.Keys(m.sessions)))
}

func listKeys(m *Machine, a arguments) string {
	q := &hsmproto.FindKeysRequest{Offset: a.number("offset", 0), Max: a.number("max", 0), Attributes: a.flags("where")}
	if label, ok := a["label"]; ok {
		q.Label = &label
	}
	if id, ok := a["id"]; ok {
		raw := []byte(id)
		q.ID = &raw
	}
	if length := a.number("length", 0); length != 0 {
		q.Length = &length
	}
	page, refusal := m.FindKeys(a["session"], q)
	if refusal != nil {
		return resultText(Result{Refusal: refusal})
	}
	var out strings.Builder
	fmt.Fprintf(&out, "%d of %d\n", len(page.Keys), page.Total)
	for _, k := range page.Keys {
		out.WriteString(keyLine(k))
	}
	return out.String()
}
