//go:build long

package repairs

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/aws/aws-sdk-go-v2/service/kms"
)

// job is some work for a subcommand.
type job struct {
	args []string
	done func(stdout string) bool
}

// procedure describes a subcommand.
type procedure struct {
	command string
	secured bool        // the cluster requires MFA and a quorum
	fail    func(*site) // a failure that the subcommand can handle
	keeps   []state     // the states that it leaves unchanged; it connects in all others
	prepare func(*site) (next func() job)
	// harm returns the arguments with which the subcommand makes a key unusable, if it can.
	harm func(j job, key string) []string
}

func always(args ...string) func(*site) func() job {
	return func(*site) func() job {
		return func() job { return job{args: args} }
	}
}

func listings(*site) func() job {
	found := func(stdout string) bool { return strings.Contains(stdout, `"total_key_count": 1`) }
	return func() job { return job{[]string{"--", "key", "list"}, found} }
}

func deletions(s *site) func() job {
	orphans := s.createOrphans(50)
	return func() job {
		key := orphans[0]
		orphans = orphans[1:]
		return job{[]string{"--key", key}, func(string) bool { return !s.hasMaterial(key) }}
	}
}

// moves alternates between the original cluster and a restored one.
func moves(s *site) func() job {
	original := *s.cluster().ClusterId
	s.succeed(keyStore("move", "--backup", s.backUp()))
	return movesBack(s, original)
}

func movesBack(s *site, original string) func() job {
	restored := *s.cluster().ClusterId

	return func() job {
		target := original
		if *s.cluster().ClusterId == original {
			target = restored
		}
		return job{[]string{"--cluster", target}, func(string) bool { return *s.cluster().ClusterId == target }}
	}
}

func deleteKey(_ job, key string) []string {
	return []string{"--", "key", "delete", "--filter", "attr.label=" + key}
}

func leaveKey(j job, _ string) []string { return append(j.args, "--allow-missing-keys") }

var procedures = []procedure{
	{"move", false, (*site).failWithWrongPassword, nil, moves, leaveKey},
	{"exec", false, (*site).failWithWrongPassword, []state{disconnected}, listings, deleteKey},
	{"reset-password", false, (*site).failWithWrongPassword, nil, always("--force"), nil},
	{"move", true, (*site).failWithWrongPassword, nil, moves, leaveKey},
	{"exec", true, (*site).failWithWrongPassword, []state{disconnected}, listings, deleteKey},
	{"reset-password", true, (*site).failWithWrongPassword, nil, always("--force"), nil},
	{"connect", false, (*site).failTemporarily, nil, always(), nil},
	{"delete-orphans", false, (*site).failTemporarily, []state{disconnected, failed}, deletions, nil},
}

// TestProcedures runs each subcommand twice from each connection state, and interrupts it at each
// step. A command waits until a transitional state has ended, so those states have no steps of their own.
// Then it varies the caller, the keys and the faults (endangerKeys).
func TestProcedures(t *testing.T) {
	t.Parallel()

	for _, p := range procedures {
		t.Run(fmt.Sprintf("%s,secured=%v", p.command, p.secured), func(t *testing.T) {
			t.Parallel()
			s := newSite(t)
			if p.secured {
				s.secure()
			}
			r := &trial{site: s, procedure: p, next: p.prepare(s)}

			for _, from := range []state{connected, disconnected, failed} {
				steps := 0
				s.subtest(string(from), func() { steps = r.run(from, interruption{}) })

				if from == connected || !p.secured {
					r.interruptEachStep(from, steps)
				}
			}
			for _, from := range []state{connecting, disconnecting} {
				s.subtest(string(from), func() { r.run(from, interruption{}) })
			}
			if !p.secured {
				r.endangerKeys()
			}
		})
	}
}

type trial struct {
	*site
	procedure
	next    func() job
	signals int
}

func (r *trial) interruptEachStep(from state, steps int) {
	for step := 1; step <= steps; step++ {
		r.signals++
		polite := []syscall.Signal{syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP}[r.signals%3]

		for name, i := range map[string]interruption{
			"killed before": {step: step, signal: syscall.SIGKILL, before: true},
			"killed after":  {step: step, signal: syscall.SIGKILL},
			"response lost": {step: step},
			polite.String(): {step: step, signal: polite},
		} {
			r.subtest(fmt.Sprintf("%s,step %d,%s", from, step, name), func() { r.run(from, i) })
		}
	}
}

// run does a job twice, and returns the first run's number of steps. It starts and ends with a
// working key store.
func (r *trial) run(from state, i interruption) (steps int) {
	job := r.next()
	first := keyStore(r.command, job.args...)
	first.interruption = i

	want := connected
	if settled := r.enter(from, first); slices.Contains(r.keeps, settled) {
		want = settled
	}

	if i.step == 0 && first.onDescribed == nil {
		r.changeNothing(keyStore(r.command, append([]string{"--dry-run"}, job.args...)...))
	}
	if succeeded := r.try(first); !succeeded && i.step == 0 || !first.interrupted() {
		r.t.Fatalf("got success %v after the calls %v", succeeded, first.changes)
	}
	if i.signal != syscall.SIGKILL {
		r.expect(want)
	}

	second := r.succeed(keyStore(r.command, job.args...))
	r.expect(want)
	if job.done != nil && !job.done(second.stdout.String()) {
		r.t.Fatal("the job was not done")
	}

	if want != connected { // KMS must still have the right password
		r.succeed(keyStore("connect"))
		r.expect(connected)
	}
	return len(first.changes)
}

// enter brings a working key store into a state, and returns the state in which it will settle.
func (r *trial) enter(from state, v *invocation) state {
	switch from {
	case disconnected:
		r.disconnect()
	case failed:
		r.fail(r.site)

	case connecting:
		r.disconnect()
		r.holdUntilSeen(from, v)
		r.connect(connecting)
		return connected

	case disconnecting:
		r.holdUntilSeen(from, v)
		in := &kms.DisconnectCustomKeyStoreInput{CustomKeyStoreId: r.id}
		ctx := r.t.Context()
		client := r.KMS()
		go func() { _, _ = client.DisconnectCustomKeyStore(ctx, in) }() // it waits for the logout
		r.await(disconnecting)
		return disconnected
	}
	return from
}

func (r *trial) holdUntilSeen(transitional state, v *invocation) {
	resume := r.pauseHSMs()
	v.onDescribed = func(response string) {
		if !strings.Contains(response, `"`+string(transitional)+`"`) {
			r.t.Errorf("the command started too late to see %s", transitional)
		}
		v.onDescribed = nil
		resume()
	}
}
