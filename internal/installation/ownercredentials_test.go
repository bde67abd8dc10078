package installation_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/installation"
	"keyward/internal/pkcs11/device"
)

func TestOwnerCredentials(t *testing.T) {
	down := installation.ErrNoListener
	wrongPIN := &device.Error{Cause: device.LoginRefused}

	synctest.Test(t, func(t *testing.T) {
		var seal error
		attempts := 0
		owner := installation.OwnerCredentials{Open: func(context.Context) (aws.Credentials, error) {
			attempts++
			return aws.Credentials{}, seal
		}}

		for _, step := range []struct {
			name       string
			minutes    time.Duration // since the previous step
			seal, want error
			attempts   int
		}{
			{"first session", 0, nil, nil, 1},
			{"reuse", 30, nil, nil, 1},
			{"early renewal", 15, nil, nil, 2},
			{"short outage", 45, down, nil, 3},
			{"pause between attempts", 0, down, nil, 3},
			{"long outage", 15, down, down, 4},
			{"recovery", 0, nil, nil, 5},
			{"rejected PIN", 45, wrongPIN, nil, 6},
			{"no second PIN", 15, nil, wrongPIN, 6},
		} {
			time.Sleep(step.minutes * time.Minute)
			seal = step.seal

			session, err := owner.Retrieve(t.Context())
			if !errors.Is(err, step.want) || attempts != step.attempts || session.Expired() {
				t.Fatalf("%s: %v after %d attempts, expiry %v", step.name, err, attempts, session.Expires)
			}
		}
	})
}
