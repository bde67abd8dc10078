//go:build long

package patroni

import (
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
)

// machine is a container with systemd, in which Debian's services run as they do on a server.
type machine struct {
	t       *testing.T
	number  string // the end of its name and of its address
	dir     string
	script  *exec.Cmd      // boot.sh; nil while the machine is off
	power   io.WriteCloser // closing it kills all processes
	systemd string         // the process ID
}

// bootMachines connects db1 to db3 to the test's network, which must be its own.
func bootMachines(t *testing.T) (all []*machine) {
	// Without an address of its own, a bridge changes it when a machine leaves.
	run(t, "sh", "-ec", "ip link add name lan address 02:00:00:00:00:fe type bridge; ip address add 10.0.2.254/24 dev lan; ip link set lan up")
	for n := range 3 {
		m := &machine{t: t, number: strconv.Itoa(n + 1), dir: t.TempDir()}
		logs.File(t, m.name(), filepath.Join(m.dir, "log")) // has the journal, with the lines of etcd and Patroni
		t.Cleanup(m.powerOff)
		m.boot()
		all = append(all, m)
	}
	return all
}

func (m *machine) name() string    { return "db" + m.number }
func (m *machine) address() string { return "10.0.2." + m.number }

// boot starts the machine, and waits until its systemd accepts commands.
func (m *machine) boot() {
	log, err := os.OpenFile(filepath.Join(m.dir, "log"), os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o600)
	check(m.t, err)
	script := exec.Command("unshare", "--mount", "--net", "bash", "boot.sh", m.dir, m.number)
	script.Stdout, script.Stderr = log, log
	m.power, err = script.StdinPipe()
	check(m.t, err)
	check(m.t, script.Start())
	m.script = script
	check(m.t, log.Close())
	wait.Within(m.t, patience, m.name()+" to boot", func() bool {
		m.systemd = strconv.Itoa(script.Process.Pid)
		for _, program := range []string{"unshare", "sh", "systemd-nspawn", "systemd"} {
			child, _ := exec.Command("pgrep", "--parent", m.systemd, "--exact", program).Output() // fails until there is one
			m.systemd = strings.TrimSpace(string(child))
		}
		return m.systemd != "" && m.command("systemctl is-active basic.target").Run() == nil
	})
}

// powerOff removes the machine's cable before it kills the processes, so that no peer learns of their end.
func (m *machine) powerOff() {
	if script := m.script; script != nil {
		m.script = nil
		unplugged := exec.Command("ip", "link", "delete", m.name()).Run()
		check(m.t, m.power.Close())
		check(m.t, script.Wait())
		check(m.t, unplugged)
	}
}

// sudo stands for the program, which need not be installed.
const sudo = `sudo() { if [[ $1 == -iu ]]; then (cd /; runuser -u "$2" -- "${@:3}"); else "$@"; fi; }` + "\n"

// command returns a command that runs a script in root's home directory.
func (m *machine) command(script string) *exec.Cmd {
	c := exec.Command("nsenter", "--target="+m.systemd, "--all", "bash", "-c", shell.Prelude+sudo+"cd /root\n"+script)
	c.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "LANG=C.UTF-8"}
	c.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // without a terminal, prompts read standard input
	return c
}

// run runs a script on the machine, and returns its output.
func (m *machine) run(script string) string {
	m.t.Helper()
	return output(m.t, m.command(script))
}

func run(t *testing.T, program string, args ...string) string {
	t.Helper()
	return output(t, exec.Command(program, args...))
}

func output(t *testing.T, c *exec.Cmd) string {
	t.Helper()
	out, err := c.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", c, err, out)
	}
	return string(out)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// patience is the limit of all waits. It leaves time for several elections on a busy machine.
const patience = 4 * time.Minute
