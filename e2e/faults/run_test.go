//go:build long

package faults

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/service/cloudhsmv2"
	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest"
	"keyward/internal/provision"
)

// run is one fault run.
type run struct {
	t        *testing.T
	seed     uint64
	schedule *schedule
	folder   string // holds the installation's data, its log and the history
	began    time.Time

	installation *keywardtest.Installation // belongs to the goroutine that injects faults
	api          atomic.Pointer[api]       // clients of the newest start
	reader       *kms.Client               // repeats calls that fail, for checks of TestNodes
	cluster      cluster
	injured      injured
	most         int    // maximum number of HSMs after a recovery
	store        string // ID of the key store, or "" if there is none
	nodes        *nodes // nil in TestFaults
	anchor       []byte // the customer's CA
	password     string // of the cluster's administrator
	// dial connects to an HSM; nil if the HSMs listen on their own addresses.
	dial func(ctx context.Context, network, address string) (net.Conn, error)

	actors     []actor
	restorer   *restorer    // one of the actors, or nil
	load       sync.RWMutex // actors hold it for reading during a call; holding it for writing pauses the load
	operations atomic.Int64
	tokens     atomic.Int64 // spent by the signer
	faults     int
	violations atomic.Int64
	history    history
}

// api holds the clients of AWS's APIs.
type api struct {
	kms *kms.Client
	hsm *cloudhsmv2.Client
}

// actor is a client that changes resources of its own and records what was acknowledged.
type actor interface {
	// act makes one or a few calls, which may fail.
	act(ctx context.Context)
	// check compares the installation with what was acknowledged, either completely or only since the last check. Its calls must
	// succeed, because the installation has recovered.
	check(ctx context.Context, all bool)
}

// pace is the minimum time between the calls of an actor. With more load, HSMs on a small machine would miss their heartbeats of
// 300 ms.
const pace = 25 * time.Millisecond

// work calls a.act repeatedly until ctx ends, or a violation.
func (r *run) work(ctx context.Context, a actor) {
	tick := time.NewTicker(pace)
	defer tick.Stop()
	for ctx.Err() == nil && !r.broken() {
		r.load.RLock()
		a.act(ctx)
		r.load.RUnlock()
		select {
		case <-tick.C:
		case <-ctx.Done():
		}
	}
}

// random returns the random source of the next actor, which depends on the seed and the actor's number.
func (r *run) random() *rand.Rand { return rand.New(rand.NewPCG(r.seed, uint64(len(r.actors)+1))) }

// judge records a call on subject and returns its outcome.
func (r *run) judge(subject, call string, err error) outcome {
	r.operations.Add(1)
	o := outcomeOf(err)
	if err == nil {
		r.history.add(subject, "%s: %s", call, o)
	} else {
		r.history.add(subject, "%s: %s: %v", call, o, err)
	}
	if retry.IsErrorThrottles(throttles).IsErrorThrottle(err).Bool() {
		r.violation(subject, "%s was throttled below the capacity: %v", call, err)
	}
	return o
}

// throttles leaves out LimitExceededException, which SDKs also take for throttling.
var throttles = []retry.IsErrorThrottle{retry.ThrottleErrorCode{Codes: map[string]struct{}{"ThrottlingException": {}, "Throttling": {}}}}

func outcomeOf(err error) outcome {
	var answer *awshttp.ResponseError
	switch {
	case err == nil:
		return done
	case errors.As(err, &answer) && answer.HTTPStatusCode() >= 400 && answer.HTTPStatusCode() < 500:
		return refused
	case refusedByHSM(err):
		return refused
	}
	return ambiguous
}

// violation reports wrong behaviour, with the latest faults and calls on the subject. The run ends after the first violation, so
// that the folder can be analysed.
func (r *run) violation(subject, format string, args ...any) {
	if r.violations.Add(1) > 1 {
		r.t.Errorf("and %s: %s", subject, fmt.Sprintf(format, args...))
		return
	}
	var b strings.Builder
	fmt.Fprintf(&b, "VIOLATION (seed %d, %v): %s: %s\n", r.seed, r.elapsed(), subject, fmt.Sprintf(format, args...))
	fmt.Fprintf(&b, "last faults:\n%s", r.history.last(faultSubject, 12))
	if subject != faultSubject {
		fmt.Fprintf(&b, "last calls on %s:\n%s", subject, r.history.last(subject, 20))
	}
	fmt.Fprintf(&b, "everything is in %s", r.folder)
	r.history.add(subject, "violation: "+format, args...)
	r.t.Error(b.String())
}

func (r *run) broken() bool { return r.violations.Load() > 0 }

func (r *run) elapsed() time.Duration { return time.Since(r.began).Round(time.Millisecond) }

func (r *run) String() string {
	return fmt.Sprintf("seed %d: %d operations, %d spent tokens, %d faults, %d violations in %v",
		r.seed, r.operations.Load(), r.tokens.Load(), r.faults, r.violations.Load(), r.elapsed().Round(time.Second))
}

// history records faults and calls by subject.
type history struct {
	began time.Time
	file  io.WriteCloser
	echo  bool // print faults as they happen

	mu      sync.Mutex // guards entries and file
	entries []entry
}

type entry struct{ subject, text string }

// faultSubject is the subject of faults and repairs.
const faultSubject = "faults"

func openHistory(folder string, began time.Time) (history, error) {
	file, err := os.Create(filepath.Join(folder, "history.log"))
	return history{began: began, file: file, echo: testing.Verbose()}, err
}

func (h *history) add(subject, format string, args ...any) {
	text := fmt.Sprintf("%9.3f %s: %s\n", time.Since(h.began).Seconds(), subject, fmt.Sprintf(format, args...))
	h.mu.Lock()
	defer h.mu.Unlock()
	h.entries = append(h.entries, entry{subject, text})
	_, _ = io.WriteString(h.file, text) // reports use h.entries, so they work without the file
	if h.echo && subject == faultSubject {
		fmt.Print(text)
	}
}

// last returns the last n lines on a subject.
func (h *history) last(subject string, n int) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	text := ""
	for i := len(h.entries) - 1; i >= 0 && n > 0; i-- {
		if h.entries[i].subject == subject {
			text = h.entries[i].text + text
			n--
		}
	}
	return text
}

// start starts a run on a new installation.
func start(t *testing.T, seed uint64) *run {
	keywardtest.Binary(t) // the build must not use up the time for faults
	r := newRun(t, seed)
	r.installation = keywardtest.Prepare(t, keywardtest.Options{
		Data: filepath.Join(r.folder, "data"), Log: filepath.Join(r.folder, "up.log"),
	})
	r.up(r.schedule.cuts())
	r.installation.Kill()
	r.copyFolder(r.installation.Data, r.path("older"))
	r.up(nil)
	password, err := provision.ReadAdminPassword(r.installation.Data)
	if err != nil {
		t.Fatal(err)
	}
	r.password = string(password.Expose())
	if r.anchor, err = os.ReadFile(filepath.Join(r.installation.Data, provision.ExampleName, provision.CAFile)); err != nil {
		t.Fatal(err)
	}
	r.createActors()
	return r
}

// newRun returns a run without an installation.
func newRun(t *testing.T, seed uint64) *run {
	folder, err := os.MkdirTemp("", fmt.Sprintf("keyward-faults-%d-", seed))
	if err != nil {
		t.Fatal(err)
	}
	r := &run{t: t, seed: seed, schedule: newSchedule(seed), folder: folder, began: time.Now()}
	r.injured = injured{touched: make(map[string]time.Time), lost: make(map[string]bool)}
	current = r
	t.Cleanup(r.tidy)
	if r.history, err = openHistory(folder, r.began); err != nil {
		t.Fatal(err)
	}
	return r
}

// tidy removes the folder, unless the test failed.
func (r *run) tidy() {
	if err := r.history.file.Close(); err != nil {
		r.t.Error(err)
	}
	if r.t.Failed() {
		return
	}
	if err := os.RemoveAll(r.folder); err != nil {
		r.t.Error(err)
	}
}

// up starts the installation. The first starts are killed after the given times.
func (r *run) up(cuts []time.Duration) {
	for _, after := range cuts {
		r.installation.Launch()
		<-time.After(after) // not a wait for anything
		r.installation.Kill()
		r.history.add(faultSubject, "killed a start after %v", after)
	}
	r.installation.Launch()
	if err := r.installation.Ready(); err != nil {
		r.violation("start", "%v; see up.log", err)
		r.t.FailNow()
	}
	r.newClients()
	r.history.add(faultSubject, "the installation is ready")
}

// newClients creates clients for the endpoint, whose port changes with each start.
func (r *run) newClients() { r.api.Store(&api{r.installation.KMS(), r.installation.CloudHSM()}) }
