// Package selfcheck lets each process check whether its next start would succeed. The doctor, the warnings and the metrics show the results.
package selfcheck

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"keyward/internal/api/traffic"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/diagnosis"
	"keyward/internal/installation"
)

// Times of checks.
const (
	// Interval separates two checks. Each costs a login to a device, a call of another KMS, or half a second of a CPU.
	Interval      = 5 * time.Minute
	retryInterval = time.Minute // after a check that unlocked nothing
	// roundTimeout limits the wait for all processes. One may have to finish a check that hangs before it begins the next one.
	roundTimeout = 45 * time.Second
	roundPoll    = 20 * time.Millisecond // at first
)

// Config configures a Checker.
type Config struct {
	Data    *installation.Installation
	Records *BadRecords
	Traffic *traffic.Counter
	// Describe adds the facts that only the server has.
	Describe func(context.Context, *diagnosis.Process)
	Stopping func() bool // reports whether the process is about to end
	Log      *slog.Logger
}

// Checker tries this process's seal: regularly, after each change of the stored root key, and on request. It implements operator.SelfChecks.
//
// A request begins a round with the next number, and waits until each process has the result of a check that began after that. Nodes have
// the number in installation.CheckRoundSetting, and their results in their rows.
type Checker struct {
	Config
	Readers
	ExportStatus
	Changed chan struct{} // wakes Run; capacity 1

	round       atomic.Int64 // of `keyward up`
	state       string       // installation.Installation.SealsState before the first check
	last        atomic.Pointer[result]
	login       loginState
	sealsBeside []string // found at the start, because a seal's file system may hang later
}

// result is the result of a process for a round.
type result struct {
	Round int64 `json:"round"`
	diagnosis.Process
}

// Open publishes the result of the start itself.
func Open(ctx context.Context, config Config) (*Checker, error) {
	c := &Checker{Config: config, Changed: make(chan struct{}, 1), sealsBeside: config.Data.SealsBeside()}
	round, err := c.currentRound(ctx)
	if err != nil {
		return nil, err
	}
	c.state, c.login.due = c.Data.SealsState(ctx), time.Now().Add(loginInterval)
	return c, c.publish(ctx, round, c.Data.FirstSealCheck(ctx))
}

// Own returns the last result of this process.
func (c *Checker) Own() diagnosis.Process { return c.last.Load().Process }

// Refresh publishes the last check of the seal again, with the present facts of the process.
func (c *Checker) Refresh(ctx context.Context) error {
	last := c.last.Load()
	return c.publish(ctx, last.Round, last.SealCheck)
}

// Run makes further checks until ctx ends.
func (c *Checker) Run(ctx context.Context) {
	round, state := c.last.Load().Round, c.state
	for due := time.Now().Add(Interval); ; {
		select {
		case <-c.Changed:
		case <-time.After(installation.RootKeyInterval):
		case <-ctx.Done():
			return
		}
		overloaded := c.Own().Overload != nil || c.Traffic.Overload(time.Now()) != nil // or just recovered
		if !slices.Equal(c.Records.review(ctx), c.Own().BadRecords) || c.ExportPaused() != c.Own().ExportPaused || overloaded {
			_ = c.Refresh(ctx) // the next check repeats it
		}
		newRound, err := c.currentRound(ctx)
		if err == nil {
			c.tryLogin(ctx, newRound != round)
		}
		newState := c.Data.SealsState(ctx)
		upToDate := newRound == round && newState == state && time.Now().Before(due)
		if err != nil || upToDate {
			continue // a node without its database has nothing to unlock, and other metrics report that
		}
		round, state, due = newRound, newState, time.Now().Add(Interval)
		check := c.Data.TryStart(ctx)
		if ctx.Err() != nil {
			return
		}
		if c.publish(ctx, round, check) != nil || check.Seal == "" {
			due = time.Now().Add(retryInterval)
		}
	}
}

// publish stores the result of a check, and logs the beginning and the end of a failure.
func (c *Checker) publish(ctx context.Context, round int64, check diagnosis.SealCheck) error {
	r := &result{round, diagnosis.Process{SealCheck: check, NewSealFlag: c.Data.NewSealFlag(), LoginError: c.login.refusal}}
	r.SealFlags = c.Data.SealFlags()
	c.Describe(ctx, &r.Process)
	r.BadRecords = c.Records.review(ctx)
	r.ExportPaused = c.ExportPaused()
	r.Overload = c.Traffic.Overload(time.Now())
	c.addReaders(&r.Setup)
	for _, file := range c.sealsBeside {
		if there, _ := installation.Exists(file); there {
			r.Setup.SealBeside = file
		}
	}
	before := c.last.Swap(r)
	switch failed := before != nil && before.Failed(); {
	case check.Failed() && !failed:
		c.Log.Error("do not stop keyward: the next start would not unlock the root key; keyward doctor prints the repair",
			"error", check.RootKeyError+check.SealError)
	case failed && check.Seal != "":
		c.Log.Info("the seal unlocks the root key again")
	}
	if c.Data.Node == nil {
		return nil
	}
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return c.Data.Node.NoteSelfCheck(ctx, text)
}

func (c *Checker) currentRound(ctx context.Context) (int64, error) {
	if c.Data.Node == nil {
		return c.round.Load(), nil
	}
	text, err := c.Data.DB.InitSetting(ctx, installation.CheckRoundSetting, []byte("0"))
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(string(text), 10, 64)
}

// beginRound asks all processes for a check, and returns the number of the round.
func (c *Checker) beginRound(ctx context.Context) (int64, error) {
	if c.Data.Node == nil {
		defer delay.Wake(c.Changed)
		return c.round.Add(1), nil
	}
	round, err := c.currentRound(ctx)
	if err != nil {
		return 0, err
	}
	err = c.Data.DB.ReplaceSetting(ctx, installation.CheckRoundSetting, strconv.AppendInt(nil, round, 10), strconv.AppendInt(nil, round+1, 10))
	if errors.Is(err, fault.ErrConflict) { // another request has begun this round meanwhile
		err = nil
	}
	return round + 1, err
}

// processes returns the results of all processes. Those from before the round are late.
func (c *Checker) processes(ctx context.Context, round int64) (all []diagnosis.Process, err error) {
	results := []result{*c.last.Load()}
	if c.Data.Node != nil {
		text, err := c.Data.Node.SelfChecks(ctx)
		if results = nil; err == nil {
			err = json.Unmarshal(text, &results)
		}
		if err != nil {
			return nil, err
		}
	}
	for _, r := range results {
		switch {
		case r.Round < round:
			all = append(all, diagnosis.Process{Node: r.Node, Late: true})
		default:
			all = append(all, r.Process)
		}
	}
	slices.SortStableFunc(all, func(a, b diagnosis.Process) int { return strings.Compare(a.Node, b.Node) })
	return all, nil
}

// Production implements operator.SelfChecks.
func (c *Checker) Production(ctx context.Context) (diagnosis.ProductionFacts, error) {
	return c.Data.ProductionFacts(ctx)
}

// Last implements operator.SelfChecks.
func (c *Checker) Last(ctx context.Context) (diagnosis.InstallationFacts, error) {
	all, err := c.processes(ctx, 0)
	if err != nil {
		return diagnosis.InstallationFacts{}, err
	}
	return c.Data.Facts(ctx, all)
}

// Repeat implements operator.SelfChecks.
func (c *Checker) Repeat(ctx context.Context) (f diagnosis.InstallationFacts, err error) {
	round, err := c.beginRound(ctx)
	if err != nil {
		return f, err
	}
	end := time.Now().Add(roundTimeout)
	for pause := roundPoll; delay.Sleep(ctx, pause); pause = min(2*pause, 20*roundPoll) {
		all, err := c.processes(ctx, round)
		if err != nil {
			return f, err
		}
		if time.Now().After(end) || c.Stopping() || !slices.ContainsFunc(all, func(p diagnosis.Process) bool { return p.Late }) {
			return c.Data.Facts(ctx, all)
		}
	}
	return f, ctx.Err()
}
