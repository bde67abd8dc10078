package console

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"keyward/internal/base/quota"
)

const (
	maxStreams = 100
	// heartbeat is shorter than the time after which many proxies close a quiet connection (HTML Standard, "Server-sent events").
	heartbeat = 15 * time.Second
	// minMessageInterval is the shortest time between two messages. It bounds how often browsers read a busy installation.
	minMessageInterval = 100 * time.Millisecond
	writeTime          = 10 * time.Second
)

// Kind is a kind of things that change. web/live.js knows which answers of the API each kind can change.
type Kind string

// Kinds of things.
const (
	Keys      Kind = "keys" // also their aliases
	Grants    Kind = "grants"
	KeyStores Kind = "keyStores"
	Clusters  Kind = "clusters" // also their HSMs and backups
	HSMs      Kind = "hsms"     // users, keys and logins in HSMs
	Network   Kind = "network"
	Identity  Kind = "identity" // users, roles, policies and access keys, but no sessions
	Settings  Kind = "settings"
	Exposure  Kind = "exposure" // the changes that are in no backup
	Anything  Kind = "anything"
)

// Changes is a stream of server-sent events. It reports how many things of each kind changed in the installation, never which: browsers then
// reload their data, with the permissions of their users. So the stream needs no credentials.
type Changes struct {
	now func() time.Time

	mu      sync.Mutex // guards the following fields
	counts  map[Kind]int64
	last    time.Time     // of the newest change, or of the start
	next    chan struct{} // closed by the next change
	streams []*stream     // oldest first

	stop    chan struct{} // closed by Close
	closing sync.Once
}

// stream is an open stream.
type stream struct {
	address string // quota.Source of the client
	end     context.CancelFunc
}

// NewChanges makes a stream that also reports the installation's time.
func NewChanges(now func() time.Time) *Changes {
	return &Changes{now: now, counts: make(map[Kind]int64), last: time.Now(), next: make(chan struct{}), stop: make(chan struct{})}
}

// Note reports a change.
func (c *Changes) Note(k Kind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[k]++
	c.last = time.Now()
	close(c.next)
	c.next = make(chan struct{})
}

// Close ends all streams, for which a shutdown of the server would wait.
func (c *Changes) Close() { c.closing.Do(func() { close(c.stop) }) }

// message is what browsers get. A browser whose first request is younger than Quiet has missed no change.
type message struct {
	Changes map[Kind]int64 `json:"changes"` // since the start
	Now     int64          `json:"now"`     // the installation's time, in milliseconds since 1970
	Quiet   int64          `json:"quiet"`   // milliseconds since the last change
}

// newest returns the current message, and a channel that the next change closes.
func (c *Changes) newest() (message, <-chan struct{}) {
	c.mu.Lock()
	defer c.mu.Unlock()
	m := message{Changes: maps.Clone(c.counts), Now: c.now().UnixMilli(), Quiet: time.Since(c.last).Milliseconds()}
	return m, c.next
}

// enter adds a stream. If there are too many, it ends the oldest one of the address that has the most: a stranger could keep all of them
// open.
func (c *Changes) enter(one *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.streams) == maxStreams {
		of := make(map[string]int)
		for _, s := range c.streams {
			of[s.address]++
		}
		oldest := slices.MaxFunc(c.streams, func(a, b *stream) int { return of[a.address] - of[b.address] })
		oldest.end()
		c.removeLocked(oldest)
	}
	c.streams = append(c.streams, one)
}

func (c *Changes) leave(one *stream) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.removeLocked(one)
}

func (c *Changes) removeLocked(one *stream) {
	c.streams = slices.DeleteFunc(c.streams, func(s *stream) bool { return s == one })
}

// ServeHTTP sends a message at once, after changes, and every 15 seconds.
func (c *Changes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	ctx, end := context.WithCancel(r.Context())
	defer end()
	address, _, _ := net.SplitHostPort(r.RemoteAddr) // net/http sets it
	one := &stream{quota.Source(address), end}
	c.enter(one)
	defer c.leave(one)
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("X-Accel-Buffering", "no") // otherwise nginx keeps the messages until it has several kilobytes
	control := http.NewResponseController(w)
	// After the time limit for reading requests, the server would take the client for gone.
	if err := control.SetReadDeadline(time.Time{}); err != nil {
		return
	}
	for {
		m, next := c.newest()
		if send(w, control, m) != nil || !c.wait(ctx, time.After(minMessageInterval), nil) || !c.wait(ctx, time.After(heartbeat), next) {
			return
		}
	}
}

func send(w http.ResponseWriter, control *http.ResponseController, m message) error {
	if err := control.SetWriteDeadline(time.Now().Add(writeTime)); err != nil {
		return err
	}
	text, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if _, err := fmt.Fprintf(w, "data: %s\n\n", text); err != nil {
		return err
	}
	return control.Flush()
}

// wait waits for one of the channels. It reports false if the stream must end.
func (c *Changes) wait(ctx context.Context, elapsed <-chan time.Time, changed <-chan struct{}) bool {
	select {
	case <-elapsed:
	case <-changed:
	case <-ctx.Done():
		return false
	case <-c.stop:
		return false
	}
	return true
}
