package server

import (
	"context"
	"errors"
	"net"
	"time"

	"keyward/internal/base/delay"
	"keyward/internal/installation"
)

// acceptRetryDelay is the pause after an error of the socket, such as too many open files.
const acceptRetryDelay = time.Second

// openSocket starts answering the requests that package installation sends through a socket.
func (i *core) openSocket(listen func() (*net.UnixListener, error)) error {
	l, err := listen()
	if err != nil {
		return err
	}
	i.background(func(ctx context.Context) { i.serveSocket(ctx, l) })
	i.onClose(l.Close) // before the background work ends, which waits for a connection
	return nil
}

// serveSocket handles one request at a time, until l is closed.
func (i *core) serveSocket(ctx context.Context, l *net.UnixListener) {
	server := installation.Server{Accounts: i.identity, Log: i.common.Log, Reopened: i.openHere, Repaired: i.keys.ForgetRepaired, Changed: i.forgetRecords}
	for {
		c, err := l.AcceptUnix()
		switch {
		case errors.Is(err, net.ErrClosed):
			return
		case err == nil:
			err = errors.Join(i.data.Answer(ctx, c, server), c.Close())
		default:
			delay.Sleep(ctx, acceptRetryDelay)
		}
		if err != nil {
			i.common.Log.Warn("recovering access, reopening or adding a seal failed", "error", err)
		}
	}
}

// forgetRecords makes `keyward up` read all records again, after a command has accepted or removed some.
func (i *core) forgetRecords(ctx context.Context) error {
	i.identity.ForgetAll()
	i.keys.ForgetAll()
	i.enclaves.ForgetAll()
	i.exposureScanner.Invalidate()
	i.clusters.Wake()
	return i.stores.ReadRecords(ctx)
}
