package backups

import (
	"context"
	"errors"
	"fmt"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/command/target"
	"keyward/internal/installation"
	"keyward/internal/storage/bucket"
	"keyward/internal/storage/postgres"
)

const (
	outageRetryInterval = time.Second
	outageLogInterval   = 30 * time.Second
)

// retryDuringOutage repeats a check while the database or the bucket is unavailable. Both may be
// installed together with the chart, and a pipeline may never repeat a failed Job.
// As for the nodes, there is no time limit.
func retryDuringOutage(ctx context.Context, env target.Env, check func() error) error {
	var logged time.Time

	for {
		err := check()
		if !isOutage(err) {
			return err
		}

		if time.Since(logged) >= outageLogInterval {
			env.ReportWarnings([]error{fmt.Errorf("%w; retrying until it is available", err)})
			logged = time.Now()
		}
		if !delay.Sleep(ctx, outageRetryInterval) {
			return err
		}
	}
}

// isOutage reports whether an error can go away without a change to the configuration.
func isOutage(err error) bool {
	return errors.Is(err, postgres.ErrUnavailable) || postgres.Interrupted(err) ||
		errors.Is(err, bucket.ErrOutage)
}

// awaitDatabase waits until the chart's Job can use the database, and reports whether it is empty.
func awaitDatabase(ctx context.Context, env target.Env, url string) (empty bool, err error) {
	err = retryDuringOutage(ctx, env, func() error {
		probeErr := postgres.Probe(ctx, url)

		var readErr error
		empty, readErr = installation.IsUnused(ctx, url)
		return databaseError(empty, readErr, probeErr)
	})
	if err != nil {
		return false, addChartTLSHint(fmt.Errorf("reading the database: %w", err))
	}
	return empty, nil
}

// databaseError combines the results of reading the database and of a trial commit.
func databaseError(empty bool, readErr, probeErr error) error {
	switch {
	case readErr == nil && !empty: // the Job will not write
		return nil
	case errors.Is(probeErr, postgres.ErrUnavailable):
		return probeErr
	default:
		return readErr
	}
}
