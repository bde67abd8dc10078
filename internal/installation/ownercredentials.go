package installation

import (
	"context"
	"sync"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"

	"keyward/internal/pkcs11/device"
)

const (
	renewalWindow = 20 * time.Minute // before a session expires
	renewalPause  = time.Minute      // between attempts in that window
	clockSkew     = 5 * time.Minute  // the most that request signatures tolerate
)

// OwnerCredentials provides owner sessions, and renews them before they expire. Unlike
// aws.CredentialsCache, it keeps using a valid session while the seal is unavailable.
type OwnerCredentials struct {
	Open func(context.Context) (aws.Credentials, error) // calls OwnerSession

	mu      sync.Mutex
	session aws.Credentials
	renewAt time.Time
	err     error // of the last attempt
}

// Retrieve implements aws.CredentialsProvider.
func (c *OwnerCredentials) Retrieve(ctx context.Context) (aws.Credentials, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	due := !c.usable() || time.Now().After(c.renewAt)
	if due && device.CauseOf(c.err) != device.LoginRefused { // more attempts would lock the device
		c.renew(ctx)
	}

	if c.err != nil && !c.usable() {
		return aws.Credentials{}, c.err
	}
	return c.session, nil
}

func (c *OwnerCredentials) usable() bool { return time.Until(c.session.Expires) > clockSkew }

func (c *OwnerCredentials) renew(ctx context.Context) {
	session, err := c.Open(ctx)
	now := time.Now().Round(0) // the monotonic clock stops while the host is suspended

	c.err = err
	if err != nil {
		c.renewAt = now.Add(renewalPause)
		return
	}

	c.session = session
	c.session.CanExpire = true
	c.session.Expires = now.Add(ownerSessionLength)
	c.renewAt = c.session.Expires.Add(-renewalWindow)
}
