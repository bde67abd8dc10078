package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"keyward/internal/api/audit"
	"keyward/internal/base/delay"
	"keyward/internal/base/fault"
	"keyward/internal/installation"
	"keyward/internal/nodes/follow"
)

// An installation is closed before the backup with which it moves. It then serves no calls, also after a restart, until it is reopened. So the
// new installation has everything that the old one has answered.

// closedFormat is the format of installation.ClosedSetting. It is exact enough to distinguish two closings.
const closedFormat = "2006-01-02T15:04:05.000Z"

// ErrClosed is returned by Run and Serve for a closed installation. Its text is also the answer to health checks while one runs.
var ErrClosed = errors.New("the installation is closed, because it is being moved to another host or database")

// requireOpen returns ErrClosed if the installation is closed.
func (i *core) requireOpen(ctx context.Context) error {
	since, err := i.data.ClosedSince(ctx)
	if err == nil && since != "" {
		err = fmt.Errorf("%w (closed at %s)", ErrClosed, since)
	}
	return err
}

// isClosed reports whether the installation is closed.
func (i *core) isClosed(ctx context.Context) (bool, error) {
	since, err := i.data.ClosedSince(ctx)
	return since != "", err
}

// closeTimeout limits how long the installation waits for calls that began before it was closed. Those that wait for HSMs may take half a minute.
const closeTimeout = time.Minute

// closing implements operator.Closing.
type closing struct{ *core }

// Close implements operator.Closing. It can be repeated.
func (c closing) Close(ctx context.Context, event *audit.Event) error {
	since, err := c.data.ClosedSince(ctx)
	if err != nil {
		return err
	}
	if since == "" { // otherwise all other nodes would refuse calls while the closing waits for the end of a grace
		if err := c.kind.requireNoSilentNode(ctx, "The installation was not closed"); err != nil {
			return err
		}
	}
	since = cmp.Or(since, time.Now().UTC().Format(closedFormat))
	if err := c.data.DB.ChangeSetting(ctx, event, installation.ClosedSetting, []byte(since)); err != nil {
		return err
	}
	limited, cancel := context.WithTimeout(ctx, closeTimeout)
	defer cancel()
	err = c.kind.awaitClosed(limited, since)
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		if err := c.kind.requireNoSilentNode(ctx, "The installation is closed, but not on all nodes"); err != nil {
			return err
		}
		return fault.New("InvalidStateException", "The installation is closed, but earlier requests are still in "+
			"progress, or a node has not sent the events in its --outage-dir: "+
			"stop those nodes, and try again.")
	}
	return err
}

// AbandonedJournals implements operator.Closing.
func (c closing) AbandonedJournals(ctx context.Context) ([]string, error) {
	return c.kind.abandonedJournals(ctx)
}

// requireNoSilentNode returns an exception that begins with outcome if a node may answer calls in its grace.
func (n *node) requireNoSilentNode(ctx context.Context, outcome string) error {
	silent, err := n.data.Node.SilentNodes(ctx)
	if err != nil || len(silent) == 0 {
		return err
	}
	last := slices.MaxFunc(silent, func(a, b follow.SilentNode) int { return a.Until.Compare(b.Until) })
	return fault.New("InvalidStateException", "%s: node %s cannot reach the database, and may serve requests until %s. "+
		"Reconnect it, or try again after that time. Unless it is reconnected, "+
		"the backup will not contain the events in its --outage-dir.", outcome, last.Name, last.End())
}

// closeHere refuses calls to this process, and waits until those in progress have ended. Then it ends the work that would change keys or the
// audit trail, and makes the HSMs refuse changes of users and keys. When it returns, the calls' events and the last uses of access keys are in
// the database.
//
// All other work goes on, because the new installation lacks nothing without its results. Key stores may get new passwords: the backup
// begins again if that happens before it has their clusters, and later only the old HSMs have the password. HSMs are replaced and backed up, which
// the backup needs; the new installation has other HSMs. Records that are too old are deleted in both installations.
func (i *core) closeHere(ctx context.Context) error {
	if !i.calls.IsClosed() {
		i.common.Log.Warn("closing the installation, because it moves; keyward admin reopen opens it again")
	}
	if err := i.calls.Close(ctx); err != nil {
		return err
	}
	if err := i.work.Close(ctx); err != nil {
		return err
	}
	if err := i.clusters.FollowClosing(ctx); err != nil {
		return err
	}
	if err := i.kind.awaitJournal(ctx); err != nil {
		return err
	}
	return i.trail.CatchUp(ctx)
}

// reopenTimeout limits how long calls wait for HSMs to accept changes again. An HSM that misses it follows by itself.
const reopenTimeout = 3 * time.Second

// openHere serves calls again.
func (i *core) openHere() {
	if i.calls.IsClosed() {
		ctx, cancel := context.WithTimeout(context.Background(), reopenTimeout)
		defer cancel()
		if err := i.clusters.FollowClosing(ctx); err != nil {
			i.common.Log.Warn("an HSM does not accept changes again yet", "error", err)
		}
		i.common.Log.Info("the installation is open again")
	}
	i.work.Open()
	i.calls.Open()
}

// awaitClosed waits until all nodes have closed, also this one.
func (n *node) awaitClosed(ctx context.Context, closing string) error {
	for {
		left, err := n.data.Node.Unconfirmed(ctx, closing)
		if err != nil || left == 0 {
			return err
		}
		if !delay.Sleep(ctx, closePollInterval) {
			return ctx.Err()
		}
	}
}

const (
	// closePollInterval is the time between two checks for nodes that have not closed yet.
	closePollInterval = 100 * time.Millisecond
	// closeRetryDelay is the time after which a node that could not close or open tries again.
	closeRetryDelay = time.Second
)

// followClosing closes and opens this node whenever the installation is closed or opened.
func (n *node) followClosing(ctx context.Context, changed <-chan struct{}) {
	var retry <-chan time.Time
	for {
		select {
		case <-changed:
		case <-retry:
		case <-ctx.Done():
			return
		}
		retry = nil
		if err := n.applyClosing(ctx); err != nil && ctx.Err() == nil {
			n.config.Log.Error("closing or opening this node failed", "error", err)
			retry = time.After(closeRetryDelay)
		}
	}
}

func (n *node) applyClosing(ctx context.Context) error {
	since, err := n.data.ClosedSince(ctx)
	if err != nil {
		return err
	}
	if since == "" {
		n.openHere()
		return nil
	}
	if err := n.closeHere(ctx); err != nil {
		return err
	}
	return n.data.Node.ConfirmClosed(ctx, since)
}
