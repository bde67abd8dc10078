package server

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
)

// Times of trials.
const (
	trialInterval = 5 * time.Minute // each trial costs a login to a device, a call of another KMS, or half a second of a CPU
	retryInterval = time.Minute     // after a trial that unlocked nothing
	// roundTimeout limits the wait for all processes. One may have to finish a trial that hangs before it begins the next one.
	roundTimeout = 45 * time.Second
	roundPoll    = 20 * time.Millisecond // at first
)

// trials tries this process's seal: regularly, after each change of the stored root key, and on request. It implements operator.Trials.
//
// A request begins a round with the next number, and waits until each process has the result of a trial that began after that. Nodes have
// the number in installation.TrialRoundSetting, and their results in their rows.
type trials struct {
	*core
	node    string        // diagnosis.Process.Node
	state   string        // installation.Installation.SealsState before the first trial
	changed chan struct{} // capacity 1
	round   atomic.Int64  // of `keyward up`
	last    atomic.Pointer[trialResult]
	login   loginTrial

	sealsBeside             []string     // found at the start, because a seal's file system may hang later
	eventsRead, metricsRead atomic.Int64 // the last times, in Unix seconds
}

// trialResult is the result of a process for a round.
type trialResult struct {
	Round int64 `json:"round"`
	diagnosis.Process
}

// openTrials publishes the result of the start itself.
func (i *core) openTrials(ctx context.Context) error {
	t := &trials{core: i, changed: make(chan struct{}, 1), sealsBeside: i.data.SealsBeside()}
	if i.data.Node != nil {
		t.node = nodeName(i.common.Listen)
	}
	round, err := t.currentRound(ctx)
	if err != nil {
		return err
	}
	t.state = i.data.SealsState(ctx)
	if err := t.publish(ctx, round, i.data.FirstTrial(ctx)); err != nil {
		return err
	}
	i.trials = t
	i.metrics.AddTrials(func() diagnosis.Trial { return t.last.Load().Trial }, t.Last)
	if i.data.TryLogin != nil {
		t.login.due = time.Now().Add(loginInterval)
		i.metrics.AddDatabaseLogin(func() bool { return t.last.Load().LoginError != "" })
	}
	return nil
}

// start makes further trials until the process ends. The endpoint's port must be open, because it is part of a node's name.
func (t *trials) start(ctx context.Context) error {
	if t.data.Node != nil {
		host, _, _ := net.SplitHostPort(t.common.Listen) // the listener has accepted it
		t.node = nodeName(net.JoinHostPort(host, strconv.Itoa(int(t.address.Port()))))
	}
	first := t.last.Load()
	if err := t.publish(ctx, first.Round, first.Trial); err != nil {
		return err
	}
	t.background(t.logLowSpace)
	t.background(func(ctx context.Context) { t.run(ctx, first.Round, t.state) })
	return nil
}

func nodeName(address string) string {
	machine, _ := os.Hostname() // without it, the address remains
	return strings.TrimSpace(machine + " (" + address + ")")
}

// run makes the trials. round and state are those of the last one.
func (t *trials) run(ctx context.Context, round int64, state string) {
	for due := time.Now().Add(trialInterval); ; {
		select {
		case <-t.changed:
		case <-time.After(rootKeyInterval):
		case <-ctx.Done():
			return
		}
		if last := t.last.Load(); !slices.Equal(t.badRecords.review(ctx), last.BadRecords) {
			_ = t.publish(ctx, last.Round, last.Trial) // the next trial repeats it
		}
		newRound, err := t.currentRound(ctx)
		if err == nil {
			t.tryLogin(ctx, newRound != round)
		}
		newState := t.data.SealsState(ctx)
		if err != nil || newRound == round && newState == state && time.Now().Before(due) {
			continue // a node without its database has nothing to unlock, and other metrics report that
		}
		round, state, due = newRound, newState, time.Now().Add(trialInterval)
		trial := t.data.TryStart(ctx)
		if ctx.Err() != nil {
			return
		}
		if t.publish(ctx, round, trial) != nil || trial.Seal == "" {
			due = time.Now().Add(retryInterval)
		}
	}
}

// publish stores the result of a trial, and logs the beginning and the end of a failure.
func (t *trials) publish(ctx context.Context, round int64, trial diagnosis.Trial) error {
	r := &trialResult{round, diagnosis.Process{Node: t.node, Trial: trial, NewSealFlag: t.data.NewSealFlag(), LoginError: t.login.refusal}}
	r.LowSpace, r.Callers = t.lowSpace(ctx)
	r.BadRecords, r.AcceptsOlderData = t.badRecords.review(ctx), t.data.Node != nil && t.data.Root.Adopted() && !t.common.RequireProofs
	r.CertificateEnd, r.CertificateDue = t.certificateTimes()
	r.Setup = t.setup()
	before := t.last.Swap(r)
	switch failed := before != nil && before.Failed(); {
	case trial.Failed() && !failed:
		t.common.Log.Error("do not stop keyward: the next start would not unlock the root key; keyward doctor prints the repair",
			"error", trial.RootKeyError+trial.SealError)
	case failed && trial.Seal != "":
		t.common.Log.Info("the seal unlocks the root key again")
	}
	if t.data.Node == nil {
		return nil
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return t.data.Node.NoteTrial(ctx, text)
}

func (t *trials) setup() diagnosis.Setup {
	s := diagnosis.Setup{Dev: t.common.Dev, Proxied: len(t.common.TrustedProxies) > 0}
	s.NoteReaders(time.Unix(t.eventsRead.Load(), 0), time.Unix(t.metricsRead.Load(), 0))
	for _, file := range t.sealsBeside {
		if there, _ := installation.Exists(file); there {
			s.SealBeside = file
		}
	}
	return s
}

// certificateWarning is the time before the end of the endpoint's certificate from which on it is at risk. docs/alerts.yml has the same rule.
const certificateWarning = 14 * 24 * time.Hour

// certificateTimes returns diagnosis.Process.CertificateEnd and CertificateDue.
func (i *core) certificateTimes() (end, due time.Time) {
	switch {
	case i.acme != nil:
		if c := i.acme.Current(); c != nil { // it may last only a day, and is renewed when a third is left
			return c.Leaf.NotAfter, c.Leaf.NotAfter.Add(-min(certificateWarning, c.Leaf.NotAfter.Sub(c.Leaf.NotBefore)/4))
		}
	case i.common.tlsFiles != nil:
		c, _ := i.common.tlsFiles.Certificate(nil) // never returns an error
		return c.Leaf.NotAfter, c.Leaf.NotAfter.Add(-certificateWarning)
	case i.selfSigned.Load() != nil:
		end = i.selfSigned.Load().authority.Load().End()
		return end, end.Add(-certificateWarning)
	}
	return end, due
}

func (t *trials) currentRound(ctx context.Context) (int64, error) {
	if t.data.Node == nil {
		return t.round.Load(), nil
	}
	text, err := t.data.DB.InitSetting(ctx, installation.TrialRoundSetting, []byte("0"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(text), 10, 64)
}

// beginRound asks all processes for a trial, and returns the number of the round.
func (t *trials) beginRound(ctx context.Context) (int64, error) {
	if t.data.Node == nil {
		defer settingCache{changed: t.changed}.ForgetAll()
		return t.round.Add(1), nil
	}
	round, err := t.currentRound(ctx)
	if err != nil {
		return 0, err
	}
	err = t.data.DB.ReplaceSetting(ctx, installation.TrialRoundSetting, strconv.AppendInt(nil, round, 10), strconv.AppendInt(nil, round+1, 10))
	if errors.Is(err, fault.ErrConflict) { // another request has begun this round meanwhile
		err = nil
	}
	return round + 1, err
}

// processes returns the results of all processes. Those from before the round are late.
func (t *trials) processes(ctx context.Context, round int64) (all []diagnosis.Process, err error) {
	results := []*trialResult{t.last.Load()}
	if t.data.Node != nil {
		text, err := t.data.Node.Trials(ctx)
		if results = nil; err == nil {
			err = json.Unmarshal(text, &results)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, r := range results {
		switch {
		case r == nil:
			all = append(all, diagnosis.Process{Node: "of an earlier release", Trial: diagnosis.Trial{Untried: "upgrade the node"}})
		case r.Round < round:
			all = append(all, diagnosis.Process{Node: r.Node, Late: true})
		default:
			all = append(all, r.Process)
		}
	}
	slices.SortStableFunc(all, func(a, b diagnosis.Process) int { return strings.Compare(a.Node, b.Node) })
	return all, nil
}

// FirstKeys implements operator.Trials.
func (t *trials) FirstKeys(ctx context.Context) ([]string, error) { return t.data.FirstKeys(ctx) }

// NoteEventsRead implements operator.Trials.
func (t *trials) NoteEventsRead() { t.eventsRead.Store(time.Now().Unix()) }

// notingMetricsRead wraps the handler of the metrics.
func (t *trials) notingMetricsRead(metrics http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		t.metricsRead.Store(time.Now().Unix())
		metrics.ServeHTTP(w, r)
	})
}

// Last implements operator.Trials.
func (t *trials) Last(ctx context.Context) (diagnosis.InstallationFacts, error) {
	all, err := t.processes(ctx, 0)
	if err != nil {
		return diagnosis.InstallationFacts{}, err
	}
	return t.data.Facts(ctx, all)
}

// Repeat implements operator.Trials.
func (t *trials) Repeat(ctx context.Context) (f diagnosis.InstallationFacts, err error) {
	round, err := t.beginRound(ctx)
	if err != nil {
		return f, err
	}
	end := time.Now().Add(roundTimeout)
	for pause := roundPoll; delay.Sleep(ctx, pause); pause = min(2*pause, 20*roundPoll) {
		all, err := t.processes(ctx, round)
		if err != nil {
			return f, err
		}
		if time.Now().After(end) || t.stopping.Load() || !slices.ContainsFunc(all, func(p diagnosis.Process) bool { return p.Late }) {
			return t.data.Facts(ctx, all)
		}
	}
	return f, ctx.Err()
}
