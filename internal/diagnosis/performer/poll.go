package performer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws/retry"

	"keyward/internal/base/delay"
)

const (
	// requestTimeout limits one poll, so that a hung connection does not use up the whole wait.
	requestTimeout = 30 * time.Second
	// staleReadTime is how long an eventually consistent API may report the state before a change.
	staleReadTime = 3 * time.Second
)

// observation is the result of one poll.
type observation struct {
	state   string
	reached bool
	// failure is set if the resource is not on its way to the goal. It ends the wait once it has
	// lasted for gracePeriod.
	failure     error
	gracePeriod time.Duration
}

// stalled returns the observation of a state that does not lead to the goal.
func stalled(state string, failure error) observation {
	return observation{state: state, failure: failure, gracePeriod: staleReadTime}
}

type observer func(context.Context) (observation, error)

// await polls until a goal is reached, and returns the final state. goal completes "waiting for".
//
// Transient errors are retried once the endpoint has responded. A wait therefore survives a
// restart, but fails immediately with the wrong endpoint.
func (p Performer) await(ctx context.Context, goal string, observe observer) (string, error) {
	if p.Announce != nil {
		p.Announce(goal)
	}

	ctx, cancel := context.WithTimeoutCause(ctx, p.Limit, fmt.Errorf("%w after %v", ErrLate, p.Limit))
	defer cancel()

	last := "no response"
	responded := false
	lastProgress := time.Now()
	for {
		seen, err := observeOnce(ctx, observe)
		switch {
		case err == nil && seen.reached:
			return seen.state, nil
		case err == nil:
			responded = true
			last = "last state: " + seen.state
			if seen.failure == nil {
				lastProgress = time.Now()
			} else if time.Since(lastProgress) >= seen.gracePeriod {
				return "", fmt.Errorf("waiting for %s: %w", goal, seen.failure)
			}
		case ctx.Err() != nil: // reported below
		case responded && IsTransient(err), isCutOff(err):
			responded = true
			last = "last error: " + err.Error()
			lastProgress = time.Now()
		default:
			return "", fmt.Errorf("waiting for %s: %w", goal, err)
		}

		if !delay.Sleep(ctx, p.Interval) {
			return "", fmt.Errorf("waiting for %s: %w (%s)", goal, context.Cause(ctx), last)
		}
	}
}

func observeOnce(ctx context.Context, observe observer) (observation, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	return observe(ctx)
}

// IsTransient reports whether a call may succeed if it is repeated.
func IsTransient(err error) bool {
	retryable := retry.IsErrorRetryables(retry.DefaultRetryables).IsErrorRetryable(err)
	return retryable.Bool() || isCutOff(err) || errors.Is(err, context.DeadlineExceeded)
}

// isCutOff reports whether a response began but did not finish. The SDK does not retry that.
func isCutOff(err error) bool { return errors.Is(err, io.ErrUnexpectedEOF) }

// ErrLate is returned if a state is not reached in time.
var ErrLate = errors.New("gave up waiting")

// Poll calls reached until it returns true or an error. goal completes "waiting ".
func Poll(ctx context.Context, goal string, interval, limit time.Duration, reached func() (bool, error)) error {
	for end := time.Now().Add(limit); ; {
		if ok, err := reached(); ok || err != nil {
			return err
		}
		if time.Now().After(end) {
			return fmt.Errorf("waiting %s: %w after %v", goal, ErrLate, limit)
		}
		if !delay.Sleep(ctx, interval) {
			return fmt.Errorf("waiting %s: %w", goal, ctx.Err())
		}
	}
}
