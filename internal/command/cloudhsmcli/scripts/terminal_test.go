package scripts_test

import (
	"bytes"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"

	"keyward/internal/hsm/clusterconfig"
	"keyward/internal/hsm/hsmtest"
	"keyward/internal/keywardtest/wait"
)

// terminal acts as a user at the terminal of a program.
type terminal struct {
	t       *testing.T
	device  *os.File
	output  chan []byte
	pending string // output that expect has not consumed yet
	all     strings.Builder
}

func openTerminal(t *testing.T, cmd *exec.Cmd, size *pty.Winsize) *terminal {
	t.Helper()
	device, err := pty.StartWithSize(cmd, size)
	if err != nil {
		t.Fatal(err)
	}
	term := &terminal{t: t, device: device, output: make(chan []byte)}
	go func() {
		defer close(term.output)
		var held []byte // a \r whose \n may follow in the next read
		for {
			buffer := make([]byte, 4096)
			n, err := device.Read(buffer)
			if err != nil { // the program has ended
				return
			}
			read := append(held, buffer[:n]...)
			shown := bytes.TrimSuffix(read, []byte("\r"))
			held = bytes.Clone(read[len(shown):])
			term.output <- shown
		}
	}()
	return term
}

// expect waits until the program prints text.
func (m *terminal) expect(text string) {
	m.t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		if _, rest, ok := strings.Cut(m.pending, text); ok {
			m.pending = rest
			return
		}
		select {
		case shown, ok := <-m.output:
			if !ok {
				m.t.Fatalf("the program ended before it showed %q; last was %q", text, m.pending)
			}
			shown = bytes.ReplaceAll(shown, []byte("\r\n"), []byte("\n"))
			m.pending += string(shown)
			m.all.Write(shown)
		case <-deadline:
			wait.Timeout(m.t, "%q was not shown, but %q", text, m.pending)
		}
	}
}

func (m *terminal) send(keys string) {
	m.t.Helper()
	if _, err := m.device.WriteString(keys); err != nil {
		m.t.Fatal(err)
	}
}

var (
	normalSize = &pty.Winsize{Rows: 24, Cols: 80}
	noSize     = &pty.Winsize{} // some tools open terminals without a size
)

const (
	enter    = "\r"
	up       = "\x1b[A"
	tab      = "\t"
	controlC = "\x03"
)

func command(t *testing.T, clusters []*hsmtest.Cluster, args ...string) *exec.Cmd {
	t.Helper()
	data := t.TempDir()
	for _, cluster := range clusters {
		err := clusterconfig.Save(clusterconfig.DirIn(data), clusterconfig.Config{
			ClusterID: cluster.ID, Addresses: cluster.Addresses(), TrustAnchor: string(cluster.CA),
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.Command("cloudhsm-cli", args...) // testscript.Main adds it to PATH
	cmd.Env = append(os.Environ(), "KEYWARD_DATA="+data, "TERM=xterm")
	return cmd
}

// TestShellAtATerminal checks that a terminal does not show passwords, that completion and history work, and that the
// history contains no password.
func TestShellAtATerminal(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	cmd := command(t, []*hsmtest.Cluster{cluster}, "interactive")
	m := openTerminal(t, cmd, normalSize)
	const login = "login --username alice --role crypto-user"
	m.expect("aws-cloudhsm > ")
	m.send(login + enter)
	m.expect("Enter password:")
	m.send(hsmtest.UserPassword + enter)
	m.expect(`"role": "crypto-user"`)
	m.expect("aws-cloudhsm > ")
	if strings.Contains(m.all.String(), hsmtest.UserPassword) {
		t.Error("the password was shown")
	}
	m.send("user cr" + tab)
	m.expect("user create ")
	m.send(controlC)
	m.expect("aws-cloudhsm > ")
	m.send("logout" + enter)
	m.expect("Logout successful")
	m.expect("aws-cloudhsm > ")
	m.send(login + " --pasword=" + hsmtest.UserPassword + enter) // mistyped option
	m.expect("unknown flag --pasword")
	m.expect("aws-cloudhsm > ")
	m.send(hsmtest.UserPassword + enter) // password at the wrong prompt
	m.expect("there is no such command")
	m.expect("aws-cloudhsm > ")
	m.send(up)
	m.expect("aws-cloudhsm > logout")
	m.send(up)
	m.expect("aws-cloudhsm > " + login)
	m.send(controlC)
	m.expect("aws-cloudhsm > ")
	m.send("quit" + enter)
	if err := cmd.Wait(); err != nil {
		t.Errorf("quit: %v", err)
	}
}

// TestShellAtAPlainTerminal checks that the shell works on a terminal without line editing, and does not show
// passwords.
func TestShellAtAPlainTerminal(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	cmd := command(t, []*hsmtest.Cluster{cluster}, "interactive")
	m := openTerminal(t, cmd, noSize)
	m.expect("aws-cloudhsm > ")
	m.send("login --username alice --role crypto-user" + enter)
	m.expect("Enter password:")
	m.send(hsmtest.UserPassword + enter)
	m.expect(`"role": "crypto-user"`)
	if strings.Contains(m.all.String(), hsmtest.UserPassword) {
		t.Error("the password was shown")
	}
	m.expect("aws-cloudhsm > ")
	m.send("quit" + enter)
	if err := cmd.Wait(); err != nil {
		t.Errorf("quit: %v", err)
	}
}

// TestPasswordAtATerminal checks that a single command asks for the password without showing it.
func TestPasswordAtATerminal(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("alice")
	cmd := command(t, []*hsmtest.Cluster{cluster}, "login", "--username", "alice", "--role", "crypto-user")
	m := openTerminal(t, cmd, normalSize)
	m.expect("Enter password:")
	m.send(hsmtest.UserPassword + enter)
	m.expect(`"username": "alice"`)
	if strings.Contains(m.all.String(), hsmtest.UserPassword) {
		t.Error("the password was shown")
	}
	if err := cmd.Wait(); err != nil {
		t.Error(err)
	}
}

// TestExclusiveUser checks that a login as kmsuser fails while a key store is connected.
func TestExclusiveUser(t *testing.T) {
	t.Parallel()
	cluster := hsmtest.Start(t, 1)
	cluster.Activate("kmsuser")
	connector := cluster.Client()
	credentials := hsmtest.User("kmsuser")
	credentials.Exclusive = true
	if _, err := connector.Login(t.Context(), credentials); err != nil {
		t.Fatal(err)
	}
	cmd := command(t, []*hsmtest.Cluster{cluster}, "login", "--username", "kmsuser", "--role", "crypto-user", "--password", hsmtest.UserPassword)
	out, err := cmd.Output()
	want := "{\n  \"error_code\": 1,\n  \"data\": \"User is in exclusive use\"\n}\n"
	if err == nil || string(out) != want {
		t.Errorf("%s, %v", out, err)
	}
}

// TestShellOnTwoClusters checks that a shell can be logged in on two clusters and names the current one in its prompt.
func TestShellOnTwoClusters(t *testing.T) {
	t.Parallel()
	one, two := hsmtest.Start(t, 1), hsmtest.Start(t, 1)
	one.Activate("alice")
	two.Activate("bob")
	cmd := command(t, []*hsmtest.Cluster{one, two}, "interactive")
	cmd.Stdin = strings.NewReader(`user list
login --cluster-id ` + one.ID + ` --username alice --role crypto-user --password ` + hsmtest.UserPassword + `
login --cluster-id ` + two.ID + ` --username bob --role crypto-user --password ` + hsmtest.UserPassword + `
logout --cluster-id ` + one.ID + `
logout --cluster-id ` + one.ID + `
key list --cluster-id ` + two.ID + `
`)
	var prompts strings.Builder
	cmd.Stderr = &prompts
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	ids := []string{one.ID, two.ID}
	slices.Sort(ids)
	if got := dataOf(t, out); !slices.Equal(got, []string{
		`"There are several clusters: add --cluster-id ` + ids[0] + ` or --cluster-id ` + ids[1] + `"`,
		`{"username":"alice","role":"crypto-user"}`,
		`{"username":"bob","role":"crypto-user"}`,
		`"Logout successful"`,
		`"User is not logged in"`,
		`{"matched_keys":[],"total_key_count":0,"returned_key_count":0}`,
	}) {
		t.Errorf("answers: %s", got)
	}
	introduction := "Several clusters are configured. Add --cluster-id to each command, or start the shell for one of them:\n" +
		"  keyward cloudhsm-cli --cluster-id " + ids[0] + " interactive\n  keyward cloudhsm-cli --cluster-id " + ids[1] + " interactive\n"
	want := introduction + "aws-cloudhsm > aws-cloudhsm > alice@" + one.ID + " > bob@" + two.ID +
		" > aws-cloudhsm > aws-cloudhsm > bob@" + two.ID + " > "
	if prompts.String() != want {
		t.Errorf("prompts: %s", &prompts)
	}
}

// dataOf returns the "data" of each JSON document in out.
func dataOf(t *testing.T, out []byte) []string {
	t.Helper()
	var list []string
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var answer struct{ Data json.RawMessage }
		if err := decoder.Decode(&answer); err != nil {
			t.Fatal(err)
		}
		var compact bytes.Buffer
		if err := json.Compact(&compact, answer.Data); err != nil {
			t.Fatal(err)
		}
		list = append(list, compact.String())
	}
	return list
}
