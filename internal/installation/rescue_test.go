package installation

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"

	"keyward/internal/keywardtest/must"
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

// The command asks first whether a rescue is needed, but the server must not rely on that.
func TestRescueNeedsAFailedSeal(t *testing.T) {
	c := Config{Data: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	i := must.Value(Open(t.Context(), c, Options{Mode: Start, Temporary: true}))(t)
	defer func() { must.Do(t, i.Close()) }()

	sealsAfterRescue := func() int {
		must.Value(i.rescue(t.Context(), rescueRequest{Key: bytes.Repeat([]byte{0xab}, 32)}))(t)
		return len(must.Value(i.CurrentSeals(t.Context()))(t).List())
	}

	if sealsAfterRescue() != 1 {
		t.Fatal("a server whose seal works has added a seal")
	}

	must.Do(t, os.Remove(i.Dir.Path(SealKeyFile)))
	if sealsAfterRescue() != 2 {
		t.Error("a server whose seal is lost has not added a seal")
	}
}
