package installation

import (
	"context"
	"crypto/rand"
	"errors"
	"net"
	"strings"
	"testing"

	"keyward/internal/storage/postgres"
)

// TestRescueNeedsTheDatabase asks a node as a process of the same user that knows only the name of its socket.
func TestRescueNeedsTheDatabase(t *testing.T) {
	i := &Installation{Node: &postgres.Node{ID: rand.Text()}}
	l, err := i.ListenAsNode()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }() // the test is over
	name := l.Addr().String()
	answered := make(chan error, 1)
	go func() {
		c, err := l.AcceptUnix()
		if err == nil {
			err = errors.Join(i.Answer(t.Context(), c, Server{}), c.Close())
		}
		answered <- err
	}()
	dial := func(ctx context.Context) (net.Conn, error) { return new(net.Dialer).DialContext(ctx, "unix", name) }
	if _, err := askRescue(t.Context(), dial, rescueRequest{Node: strings.TrimPrefix(name, nodeSocketPrefix)}); !errors.Is(err, errUnanswered) {
		t.Errorf("the reply is %v, want none", err)
	}
	if err := <-answered; err == nil || !strings.Contains(err.Error(), "lacks the node's ID") {
		t.Errorf("the node reports %v", err)
	}
}
