//go:build long

package hostile

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"slices"
	"sync"
	"testing"
	"time"
)

// target has the addresses of an installation.
type target struct {
	API          string   // host and port
	HSMAddresses []string // IP addresses
	Supervisor   string   // of the HSMs (hsmproto.Protocol)
	Issuer       string   // of an identity provider
	AccessKeyID  string   // of a proxy
	Insider      insider
}

// address returns the address for the nth connection to a port. Connections alternate between the HSMs.
func (t target) address(port string, n int) string {
	if port == api[0] {
		return t.API
	}
	return net.JoinHostPort(t.HSMAddresses[n%len(t.HSMAddresses)], port)
}

// outcome is the report of an attacker process.
type outcome struct {
	Connections int64
	Successes   []string
}

// niceness is the nice value of attacker processes. A real attacker has its own machine, so this one must not slow the
// installation down by using the processors itself.
const niceness = 10

// beAttacker, as the first argument of the test binary, makes it an attacker process.
const beAttacker = "attack"

// attacker is a running attacker process.
type attacker struct {
	t       *testing.T
	process *exec.Cmd
	stdin   io.Closer // standard input; closing it ends the process
	report  printed
}

// printed holds what an attacker prints: an empty line with its first connection, and its outcome as JSON.
type printed struct {
	text      bytes.Buffer
	first     sync.Once
	connected chan struct{} // closed by the first Write
}

func (p *printed) Write(b []byte) (int, error) {
	p.first.Do(func() { close(p.connected) })
	return p.text.Write(b)
}

// begin starts an attack. The caller must call end.
func begin(t *testing.T, v *victim, attack string, d time.Duration) *attacker {
	t.Helper()
	target, err := json.Marshal(v.target)
	if err != nil {
		t.Fatal(err)
	}
	a := &attacker{t: t, report: printed{connected: make(chan struct{})}}
	a.process = exec.Command("nice", "-n", fmt.Sprint(niceness), os.Args[0], beAttacker, attack, d.String(), string(target))
	a.process.Stdout, a.process.Stderr = &a.report, os.Stderr
	if a.stdin, err = a.process.StdinPipe(); err != nil {
		t.Fatal(err)
	}
	if err := a.process.Start(); err != nil {
		t.Fatal(err)
	}
	return a
}

// stop ends the attack early.
func (a *attacker) stop() { _ = a.stdin.Close() } // the process may have ended

// end waits until the attack ends. It returns the number of connections and the attacker's CPU time.
func (a *attacker) end() (connections int64, cpu time.Duration) {
	a.t.Helper()
	if err := a.process.Wait(); err != nil {
		a.t.Fatal("the attacker failed:", err)
	}
	var o outcome
	if err := json.Unmarshal(a.report.text.Bytes(), &o); err != nil {
		a.t.Fatal(err)
	}
	for _, success := range o.Successes {
		a.t.Error(success)
	}
	if o.Connections == 0 {
		a.t.Error("the attack opened no connection")
	}
	return o.Connections, a.process.ProcessState.UserTime() + a.process.ProcessState.SystemTime()
}

// attackerMain is the main function of an attacker process. Its arguments are the attack's name, its duration and the target.
func attackerMain(args []string) error {
	d, err := time.ParseDuration(args[1])
	if err != nil {
		return err
	}
	var target target
	if err := json.Unmarshal([]byte(args[2]), &target); err != nil {
		return err
	}
	all := slices.Concat(attacks, []attack{browserAttack, insiderAttack}, proxyAttacks, balancerAttacks)
	k := slices.IndexFunc(all, func(a attack) bool { return a.name == args[0] })
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin) // until stop, or the end of the test
		cancel()
	}()
	return json.NewEncoder(os.Stdout).Encode(all[k].carryOut(ctx, target, d))
}
