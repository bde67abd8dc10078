package repair

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/diagnosis"
)

// ErrUntested is returned if it is unknown whether a key store works.
var ErrUntested = errors.New("the key store could not be tested")

// maxNamed limits a list of keys in a warning.
const maxNamed = 10

// verify tests a key store that a procedure has connected, and reports the result.
func (r *Runner) verify(ctx context.Context, id string) error {
	result, err := r.awaitService(ctx, id)
	r.warnOfKeys(id, result)
	return err
}

// awaitService repeats a failed test, because other nodes log in a moment after the first.
func (r *Runner) awaitService(ctx context.Context, id string) (diagnosis.StoreTest, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), retryTime)
	defer cancel()

	for start := time.Now(); ; {
		var result diagnosis.StoreTest
		s, err := r.inspect(ctx, id)
		if err == nil {
			result, err = r.test(ctx, s)
		}

		untestable := s.clusterID() == "" || s.Use.Missing != nil && s.Use.Missing.Denied

		switch {
		case err == nil:
			r.reportSuccess(s)
			return result, nil
		case untestable && errors.Is(err, errUnsupported): // connecting was the only possible test
			r.report("%s is CONNECTED. No test request was made.", s.name())
			return result, nil
		case time.Since(start) > checkTime || !delay.Sleep(ctx, time.Second):
			return result, err
		}
	}
}

// conclude is verify for a key store that needed no change.
func (r *Runner) conclude(ctx context.Context, s store) error {
	result, err := r.test(ctx, s)
	if err != nil {
		return err
	}

	r.reportSuccess(s)
	r.warnOfKeys(s.id(), result)
	return nil
}

// Test returns an error unless a key store works, and warns of keys that do not.
func (r *Runner) Test(ctx context.Context, name string) error {
	s, err := r.inspect(ctx, name)
	if err != nil {
		return fmt.Errorf("%w: %w", ErrUntested, err)
	}

	result, err := r.test(ctx, s)
	if s.clusterID() == "" && errors.Is(err, errUnsupported) {
		return nil // on AWS, only the doctor can test a proxy, by using a key
	}

	r.warnOfKeys(s.id(), result)
	return err
}

// test returns an error unless a key store has served a request.
func (r *Runner) test(ctx context.Context, s store) (diagnosis.StoreTest, error) {
	if !s.is(connected) {
		return diagnosis.StoreTest{}, fmt.Errorf("the key store is %s", s.status())
	}
	if s.Use.Value != nil {
		return diagnosis.StoreTest{}, s.failure(s.Use.Value)
	}

	result, err := r.testStore(ctx, s.id())
	if unavailable := errors.Is(err, errUnsupported) || hasCode(err, accessDenied); unavailable {
		result.Incomplete = true
		if s.Use.Known() {
			err = nil
		} else if s.clusterID() == "" {
			result.Failure, err = r.askProxy(ctx, s, err)
		}
	}

	switch {
	case err != nil:
		return diagnosis.StoreTest{}, fmt.Errorf("%w: %w", ErrUntested, err)
	case result.Failure != nil:
		return diagnosis.StoreTest{}, s.failure(result.Failure)
	default:
		return result, nil
	}
}

func (r *Runner) testStore(ctx context.Context, id string) (out diagnosis.StoreTest, err error) {
	err = r.call(ctx, "TestKeyStore", &struct{ CustomKeyStoreId string }{id}, &out)
	return out, err
}

// askProxy makes the doctor's health check. If that is denied, it returns the error of testStore.
func (r *Runner) askProxy(ctx context.Context, s store, untested error) (*diagnosis.Failure, error) {
	var out struct{ ErrorCode, ErrorMessage string }

	switch err := r.call(ctx, "GetProxyHealth", &struct{ CustomKeyStoreId string }{s.id()}, &out); {
	case hasCode(err, accessDenied):
		return nil, untested
	case err != nil || out.ErrorCode == "":
		return nil, err
	default:
		return &diagnosis.Failure{Code: out.ErrorCode, Message: out.ErrorMessage}, nil
	}
}

func (s store) failure(f *diagnosis.Failure) error {
	if len(s.Obstacles) > 0 {
		return refuse("the key store is CONNECTED, but does not work", s.Obstacles)
	}
	return fmt.Errorf("the key store is CONNECTED, but a test request failed: %s", f.Message)
}

func (r *Runner) reportSuccess(s store) {
	r.report("%s is CONNECTED, and a test request succeeded.", s.name())
}

func (r *Runner) warnOfKeys(id string, result diagnosis.StoreTest) {
	if result.Incomplete {
		r.say("Warning: not all of its keys could be tested.")
	}

	names := keyNames(result.Unusable)
	for _, name := range names[:min(len(names), maxNamed)] {
		r.say("Warning: %s does not work.", name)
	}
	if len(names) > maxNamed {
		r.say("Warning: %d more keys do not work.", len(names)-maxNamed)
	}

	if keys := result.Unusable.Keys; len(keys) > 0 {
		r.say("To find the cause: keyward doctor --key %s", keys[0].KeyArn)
	} else if result.Unusable.Hidden {
		r.say("To find the cause, ask its owner to run: keyward doctor --key-store %s", id)
	}
}
