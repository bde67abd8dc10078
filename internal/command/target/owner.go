package target

import (
	"context"
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/installation"
	"keyward/internal/storage/postgres"
)

// OwnerCredentials returns credentials that are created and renewed with the seal.
func OwnerCredentials(config installation.Config) *installation.OwnerCredentials {
	return &installation.OwnerCredentials{Open: func(ctx context.Context) (aws.Credentials, error) {
		session, err := installation.OwnerSession(ctx, config)
		config.Progress = func(string, time.Duration) {} // renewals must not hide the command's progress
		return session, err
	}}
}

// IsOutage reports whether a session could not be opened because the server or its database is down.
func IsOutage(err error) bool {
	return errors.Is(err, installation.ErrNoListener) ||
		errors.Is(err, postgres.ErrUnavailable) || postgres.Interrupted(err)
}
