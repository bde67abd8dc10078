// Package keywardtest runs complete installations for tests: the keyward binary with its HSM processes, in a temporary folder.
package keywardtest

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/api/operatorclient"
	"keyward/internal/keywardtest/logs"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/shell"
	"keyward/internal/keywardtest/wait"
	"keyward/internal/operator"
)

// startTime limits the time until an installation is ready, including the example key store on the first start.
const startTime = 2 * time.Minute

var errSlowStart = fmt.Errorf("keyward up is not ready after %v", startTime)

// Options of Start.
type Options struct {
	Args []string // further arguments of `keyward up`
	Race bool     // build the binary with the race detector in runs that look for races
	Env  []string // additional environment variables, NAME=value
	Data string   // the data folder; a temporary one if empty
	Log  string   // the file for standard error; a temporary one if empty

	Binary string // the program of another version; this one is built if empty

	Group uint32 // the ID of the processes' group, by which a firewall can tell them from others; only root can set it

	Seal string // the file with the seal key of Nodes; a new one if empty

	// Trails is a folder in which each node of Nodes gets a folder for the audit trail's files. Their names are numbers from 0 on.
	Trails string
	// Machines is a folder in which each node of Nodes gets a folder for HSMs, like Trails.
	Machines string
	// Outages is a folder in which each node of Nodes gets its --outage-dir, like Trails.
	Outages string

	command []string // the command and its first arguments; `keyward up` on Data if empty
}

// Installation is a running `keyward up`.
type Installation struct {
	T          testing.TB
	Binary     string
	Data       string
	Endpoint   string
	HTTPClient aws.HTTPClient // used by Config if set, for example to trust a certificate
	options    Options
	process    *exec.Cmd
	ready      chan string   // receives the endpoint
	isReady    bool          // Ready has received it
	killed     bool          // by Kill or KillUp
	exited     chan struct{} // closed while there is no process
	log        *os.File
	env        map[string]string
}

// Start runs `keyward up` and waits until it is ready. When the test ends, it stops the process and checks the logs for data
// races.
func Start(t testing.TB, o Options) *Installation {
	t.Helper()
	i := Prepare(t, o)
	i.Up()
	return i
}

// Prepare is Start without starting the process; Up or Launch does that.
func Prepare(t testing.TB, o Options) *Installation {
	t.Helper()
	if o.Data == "" {
		o.Data = filepath.Join(t.TempDir(), "data")
	}
	if o.Log == "" {
		o.Log = filepath.Join(t.TempDir(), "up.log")
	}
	log, err := os.Create(o.Log)
	must.Do(t, err)
	if o.Binary == "" {
		o.Binary = build(t, o.Race, binaryTags(t))
	}
	i := &Installation{
		T: t, Binary: o.Binary, Data: o.Data, options: o, log: log, exited: make(chan struct{}),
	}
	close(i.exited)
	logs.Files(t, i.hsmDirectory(), "hsms/*/hsm.log")
	logs.File(t, "keyward up", o.Log)
	t.Cleanup(i.finish)
	return i
}

// Up starts the process and waits until it is ready. After Kill or Stop, the endpoint may get another port.
func (i *Installation) Up() {
	i.T.Helper()
	i.Launch()
	i.AwaitReady()
}

// Launch starts the process without waiting until it is ready.
func (i *Installation) Launch() {
	i.T.Helper()
	args := i.options.command
	if args == nil {
		args = []string{"up", "--data", i.Data}
	}
	process := exec.Command(i.Binary, slices.Concat(args, []string{"--listen", "127.0.0.1:0"}, i.options.Args)...)
	process.Env = append(os.Environ(), i.options.Env...)
	process.Stderr = i.log
	process.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if i.options.Group != 0 {
		process.SysProcAttr.Credential = &syscall.Credential{Gid: i.options.Group}
	}
	stdout, err := process.StdoutPipe()
	must.Do(i.T, err)
	must.Do(i.T, process.Start())
	ready, exited := make(chan string, 1), make(chan struct{})
	i.process, i.ready, i.isReady, i.exited = process, ready, false, exited
	i.killed = false
	go func() {
		scanner := bufio.NewScanner(stdout)
		for scanner.Scan() {
			if rest, ok := strings.CutPrefix(scanner.Text(), "keyward is ready: "); ok {
				endpoint, _, _ := strings.Cut(rest, " ")
				ready <- endpoint
			}
		}
		_ = process.Wait() // fails for killed processes; Stop checks the exit status
		close(exited)
	}()
}

// AwaitReady fails the test unless the launched process becomes ready.
func (i *Installation) AwaitReady() {
	i.T.Helper()
	err := i.Ready()
	if errors.Is(err, errSlowStart) {
		wait.Timeout(i.T, "%v:\n%s", err, i.Log())
	}
	if err != nil {
		i.T.Fatalf("%v:\n%s", err, i.Log())
	}
}

// Ready waits until the launched process serves requests. It returns an error if the process ends before, or after startTime.
func (i *Installation) Ready() error {
	i.T.Helper()
	select {
	case i.Endpoint = <-i.ready:
		i.isReady = true
	case <-i.exited:
		return errors.New("keyward up ended before it was ready")
	case <-time.After(startTime):
		return errSlowStart
	}
	if i.options.command == nil {
		i.readEnv()
	} else {
		i.env["AWS_ENDPOINT_URL"] = i.Endpoint
	}
	return nil
}

// AwaitHSMs waits until the process's HSMs accept logins. After a restart, keyward is ready earlier: KMS calls wait for the HSMs, but
// direct clients do not.
func (i *Installation) AwaitHSMs() {
	i.T.Helper()
	i.Shell("", "keyward admin ready --hsms --wait 2m", "")
}

// Starting reports whether Launch was called and Ready was not, or the process has ended.
func (i *Installation) Starting() bool {
	select {
	case <-i.exited:
		return true
	default:
		return !i.isReady
	}
}

// Kill kills `keyward up` and all its HSMs with SIGKILL.
func (i *Installation) Kill() {
	i.T.Helper()
	i.killed = true
	hsms := i.HSMs()
	pids := []int{i.process.Process.Pid}
	for _, h := range hsms {
		pids = append(pids, h.PID)
	}
	for _, pid := range pids {
		if err := syscall.Kill(pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			i.T.Fatal(err)
		}
	}
	<-i.exited
}

// Pause stops the process, but not its HSMs, until resume is called.
func (i *Installation) Pause() (resume func()) { return i.pause(nil) }

// Freeze stops the process and its HSMs until thaw is called. Like a machine without power, they answer nothing and close no connection.
func (i *Installation) Freeze() (thaw func()) { return i.pause(i.HSMs()) }

func (i *Installation) pause(hsms []HSM) (resume func()) {
	i.T.Helper()
	pids := []int{i.PID()}
	for _, h := range hsms {
		pids = append(pids, h.PID)
	}
	send := func(s syscall.Signal) {
		for _, pid := range pids {
			if err := syscall.Kill(pid, s); err != nil && !errors.Is(err, syscall.ESRCH) {
				i.T.Error(err)
			}
		}
	}
	send(syscall.SIGSTOP)
	resume = sync.OnceFunc(func() { send(syscall.SIGCONT) })
	i.T.Cleanup(resume) // else they would not end
	i.Await("all threads to stop", func() bool { return !slices.ContainsFunc(pids, runs) })
	return resume
}

// runs reports whether a process has a thread that is neither stopped nor dead. Threads go on until one of them has handled SIGSTOP.
func runs(pid int) bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid)) // the pattern is valid
	return slices.ContainsFunc(threads, func(path string) bool {
		stat, err := os.ReadFile(path)
		return err == nil && !strings.Contains(string(stat), ") T ") && !strings.Contains(string(stat), ") Z ")
	})
}

// KillUp kills `keyward up` with SIGKILL, but not its HSMs. It may have ended.
func (i *Installation) KillUp() {
	i.T.Helper()
	i.killed = true
	if err := i.process.Process.Kill(); err != nil && !errors.Is(err, os.ErrProcessDone) {
		i.T.Fatal(err)
	}
	<-i.exited
}

// Stop sends SIGTERM to the process and waits for its end.
func (i *Installation) Stop() {
	i.T.Helper()
	i.Terminate()
	i.Wait()
}

// Terminate sends SIGTERM to the process.
func (i *Installation) Terminate() {
	i.T.Helper()
	must.Do(i.T, i.process.Process.Signal(syscall.SIGTERM))
}

// Wait fails the test unless the process exits with status 0 within 30 seconds.
func (i *Installation) Wait() {
	i.T.Helper()
	wait.Receive(i.T, 30*time.Second, "keyward up to end after SIGTERM", i.exited)
	if code := i.process.ProcessState.ExitCode(); code != 0 {
		i.T.Errorf("keyward up ended with status %d:\n%s", code, i.Log())
	}
}

func (i *Installation) finish() {
	select {
	case <-i.exited:
		// After this message, the gate does not repeat a test that has waited for the process in vain.
		if i.T.Failed() && i.process != nil && !i.killed && !i.process.ProcessState.Success() {
			i.T.Logf("keyward had ended: %v", i.process.ProcessState)
		}
	default:
		i.Stop()
	}
	log, searched := i.Log(), i.Data
	if i.options.Race {
		searched = i.hsmDirectory()
	}
	i.requireNoRefusal(log)
	if strings.Contains(log, "DATA RACE") {
		i.T.Errorf("data race:\n%s", log)
	} else if racy := InFiles(i.T, searched, []byte("DATA RACE")); racy != nil {
		i.T.Errorf("data race in an HSM: see %v", racy)
	}
	if err := i.log.Close(); err != nil {
		i.T.Error(err)
	}
}

// hsmDirectory returns the directory that contains the logs of the process's HSMs.
func (i *Installation) hsmDirectory() string {
	if at := slices.Index(i.options.Args, "--hsms"); at >= 0 {
		return i.options.Args[at+1]
	}
	return i.Data
}

// Log returns the standard error of `keyward up`.
func (i *Installation) Log() string {
	text, err := os.ReadFile(i.log.Name())
	if err != nil {
		i.T.Error(err)
	}
	return string(text)
}

// PID returns the process ID of `keyward up`.
func (i *Installation) PID() int { return i.process.Process.Pid }

// HSM is a running HSM process.
type HSM struct {
	ID  string
	PID int
}

// HSMs returns the HSM processes of the installation. They are children of `keyward up`, and their second argument is the HSM's
// ID.
func (i *Installation) HSMs() []HSM {
	i.T.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	must.Do(i.T, err)
	var found []HSM
	for _, path := range stats {
		stat, err := os.ReadFile(path)
		if err != nil {
			continue // ended meanwhile
		}
		// The format is "pid (name) state ppid …". The name can contain spaces and parentheses.
		fields := strings.Fields(string(stat[strings.LastIndexByte(string(stat), ')')+1:]))
		if len(fields) < 2 || fields[0] == "Z" || fields[1] != strconv.Itoa(i.PID()) {
			continue
		}
		dir := filepath.Dir(path)
		line, err := os.ReadFile(filepath.Join(dir, "cmdline"))
		if err != nil {
			continue
		}
		args := strings.Split(strings.TrimRight(string(line), "\x00"), "\x00")
		pid, err := strconv.Atoi(filepath.Base(dir))
		must.Do(i.T, err)
		if len(args) > 2 && strings.HasPrefix(args[2], "hsm-") {
			found = append(found, HSM{args[2], pid})
		}
	}
	return found
}

func (i *Installation) readEnv() {
	i.T.Helper()
	text, err := os.ReadFile(filepath.Join(i.Data, "env"))
	must.Do(i.T, err)
	i.env = variables(i.T, string(text))
}

// variables returns the variables that a script exports.
func variables(t testing.TB, script string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for line := range strings.Lines(script) {
		if strings.HasSuffix(line, ";\n") { // removes conflicting variables
			continue
		}
		name, value, ok := strings.Cut(strings.TrimSuffix(strings.TrimPrefix(line, "export "), "\n"), "=")
		if !ok {
			t.Fatalf("the environment has the line %q", line)
		}
		all[name] = strings.Trim(value, "'")
	}
	return all
}

// Env returns the environment of a shell after `source DIR/env`, with the binary's folder first in PATH.
func (i *Installation) Env() []string {
	env := append(os.Environ(), "PATH="+filepath.Dir(i.Binary)+":"+os.Getenv("PATH"), "AWS_PAGER=", "AWS_EC2_METADATA_DISABLED=true")
	for name, value := range i.env {
		env = append(env, name+"="+value)
	}
	return env
}

// Config returns a configuration for AWS SDK clients with the administrator's access key and without retries.
func (i *Installation) Config() aws.Config {
	return aws.Config{
		Region:       i.env["AWS_REGION"],
		BaseEndpoint: aws.String(i.Endpoint),
		HTTPClient:   i.HTTPClient,
		Credentials:  credentials.NewStaticCredentialsProvider(i.env["AWS_ACCESS_KEY_ID"], i.env["AWS_SECRET_ACCESS_KEY"], ""),
		Retryer:      func() aws.Retryer { return aws.NopRetryer{} },
	}
}

// DrillConfig is Config with the SDK's retries, as `keyward drill` has them.
func (i *Installation) DrillConfig() aws.Config {
	config := i.Config()
	config.Retryer = nil
	return config
}

// KMS returns a KMS client.
func (i *Installation) KMS() *kms.Client { return kms.NewFromConfig(i.Config()) }

// CloudHSM returns a CloudHSM v2 client.
func (i *Installation) CloudHSM() *cloudhsmv2.Client { return cloudhsmv2.NewFromConfig(i.Config()) }

// Supervisor returns the name of the process that clients of the HSMs can ask for (hsmproto.Protocol).
func (i *Installation) Supervisor() string {
	i.T.Helper()
	var out operator.GetHsmAddressesOutput
	err := operatorclient.New(i.Config()).Call(context.Background(), "GetHsmAddresses", &operator.GetHsmAddressesInput{}, &out)
	must.Do(i.T, err)
	return aws.ToString(out.Supervisor)
}

// Shell runs a bash script in the folder dir, with the environment of Env, and returns its standard output. It fails the test
// if the script fails. The script starts with shell.Prelude.
func (i *Installation) Shell(dir, script, stdin string) string {
	i.T.Helper()
	const scriptTime = 3 * time.Minute
	ctx, cancel := context.WithTimeout(context.Background(), scriptTime)
	defer cancel()
	bash := exec.CommandContext(ctx, "bash", "-c", shell.Prelude+script)
	bash.Dir, bash.Env, bash.Stdin = dir, i.Env(), strings.NewReader(stdin)
	var stdout, stderr strings.Builder
	bash.Stdout, bash.Stderr = &stdout, io.MultiWriter(&stderr)
	if err := bash.Run(); err != nil {
		details := fmt.Sprintf("--- script\n%s\n--- stdout\n%s\n--- stderr\n%s", script, &stdout, &stderr)
		if ctx.Err() != nil {
			wait.Timeout(i.T, "waited %v for a script:\n%s", scriptTime, details)
		}
		i.T.Fatalf("%v\n%s", err, details)
	}
	return stdout.String()
}

// Await is wait.For in the installation's test.
func (i *Installation) Await(what string, reached func() bool) {
	i.T.Helper()
	wait.For(i.T, what, reached)
}
