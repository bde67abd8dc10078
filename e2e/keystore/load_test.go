//go:build long

package keystore

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/kms/types"

	"keyward/internal/keywardtest"
	"keyward/internal/keywardtest/apitest"
	"keyward/internal/keywardtest/exampletest"
)

// documented are the exceptions that AWS documents for the failures in TestCausesUnderLoad.
var documented = map[string]bool{"KMSInvalidStateException": true, "KMSInternalException": true, "DependencyTimeoutException": true}

// threeSeconds matches three successive lines of `keyward load` in whose seconds calls have ended.
var threeSeconds = regexp.MustCompile(`(.* p50 .*\n){3}`)

// TestCausesUnderLoad causes and repairs failures while clients use a key store: an HSM dies, sessions run out, the network is
// cut and kmsuser is locked. Clients may get only documented errors, none after the repair, and never a wrong plaintext.
func TestCausesUnderLoad(t *testing.T) {
	t.Parallel()
	keywardtest.NeedTools(t)
	i := keywardtest.Start(t, keywardtest.Options{})
	key := *exampletest.CreateKey(t, i)
	load := exec.Command(i.Binary, "load", "--key-id", key, "--duration", "20m")
	load.Env = i.Env()
	output, err := os.Create(filepath.Join(t.TempDir(), "load.txt"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = output.Close() }() // only read here
	load.Stdout = output
	report := func() string {
		t.Helper()
		text, err := os.ReadFile(output.Name())
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	if err := load.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() { ended <- load.Wait() }()
	began := time.Now()
	use := func() error { return apitest.RoundTrip(t.Context(), i.KMS(), key, []byte("recovered")) }

	if err := syscall.Kill(i.HSMs()[0].PID, syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	if err := use(); err != nil {
		t.Fatalf("the first call after the death of an HSM: %v", err)
	}
	i.Await("both HSMs", func() bool { return len(i.HSMs()) == 2 && canCreate(t, i) })
	exhaustSessions(t, i, key)
	for deadline := time.Now().Add(15 * time.Second); use() != nil; {
		if time.Now().After(deadline) {
			t.Fatal("no session is free 15 seconds after the clients have left")
		}
	}
	t.Logf("HSM loss and exhausted sessions are over after %v", time.Since(began))

	cluster := exampletest.Cluster(t, i)
	rule := " --group-id " + aws.ToString(cluster.SecurityGroup) + " --protocol tcp --port 2223-2225 --source-group " + aws.ToString(cluster.SecurityGroup)
	i.Shell(t.TempDir(), "aws ec2 revoke-security-group-ingress"+rule, "")
	i.Await("the network to be cut", func() bool { return use() != nil })
	var guesses strings.Builder
	for range 6 {
		guesses.WriteString("login --username kmsuser --role crypto-user --password notThePassword\n")
	}
	i.Shell(t.TempDir(), "keyward cloudhsm-cli interactive", guesses.String())
	i.Shell(t.TempDir(), "aws ec2 authorize-security-group-ingress"+rule, "")
	t.Logf("network cut and kmsuser locked on an HSM after %v", time.Since(began))

	owner, s := exampletest.NewOwner(t, i), exampletest.NewOperator(t, i).Open()
	owner.Disconnect()
	s.Want(exampletest.AdminIn, "login --username admin --role admin", exampletest.NewOperator(t, i).AdminPassword)
	s.Want(exampletest.KmsuserIs, "user change-password --username kmsuser --role crypto-user", "repaired1", "repaired1")
	s.Want(exampletest.LoggedOut, "logout")
	s.Quit()
	owner.Update("repaired1")
	owner.Connect(types.ConnectionStateTypeConnected, "")
	if err := use(); err != nil {
		t.Fatalf("the first call after the repair: %v", err)
	}
	t.Logf("repaired after %v", time.Since(began))

	// The first line after the repair may still report earlier errors. A line has no percentiles if no call has ended in its second.
	earlier, later := strings.Count(report(), "\n")+1, ""
	i.Await("three seconds in a row with calls after the repair", func() bool {
		lines := strings.SplitAfter(report(), "\n")
		later = strings.Join(lines[min(earlier, len(lines)):], "")
		return threeSeconds.MatchString(later)
	})
	if without := strings.Count(later, "\n") - strings.Count(later, "p50"); without > 10 {
		t.Errorf("%d seconds without calls after the repair:\n%s", without, later)
	}
	if strings.Contains(later, "Exception") || strings.Contains(later, "no answer") {
		t.Errorf("after the repair:\n%s", later)
	}
	if err := load.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if err := <-ended; err != nil {
		t.Fatalf("%v\n%s", err, report())
	}
	checkLoad(t, report())
}

// exhaustSessions stops the HSMs while more clients use the key store than it has sessions. On a busy machine, it takes several
// attempts until enough requests arrive meanwhile.
func exhaustSessions(t *testing.T, i *keywardtest.Installation, key string) {
	t.Helper()
	out := i.Shell(t.TempDir(), `
keyward load --key-id `+key+` --clients 1500 --duration 1m > load.txt &
until grep -q ok/s load.txt; do sleep 0.1; done
while jobs %1 > jobs.txt && ! grep -q KMSInternalException load.txt; do
  kill -STOP `+pids(i)+`
  sleep 1.5
  kill -CONT `+pids(i)+`
  sleep 1.5
done
kill %1
wait
cat load.txt`, "")
	if !strings.Contains(out, "KMSInternalException") {
		t.Errorf("sessions did not run out:\n%s", out)
	}
	if strings.Contains(out, "WRONG") {
		t.Errorf("wrong answers:\n%s", out)
	}
}

func pids(i *keywardtest.Installation) string {
	var list []string
	for _, h := range i.HSMs() {
		list = append(list, strconv.Itoa(h.PID))
	}
	return strings.Join(list, " ")
}

// checkLoad checks the output of `keyward load`.
func checkLoad(t *testing.T, output string) {
	t.Helper()
	for _, refused := range regexp.MustCompile(`  ([A-Z]\w+|no answer) \d+`).FindAllStringSubmatch(output, -1) {
		if !documented[refused[1]] {
			t.Errorf("clients got %s, which AWS does not document for these failures", refused[1])
		}
	}
	t.Logf("output of keyward load:\n%s", output)
}
