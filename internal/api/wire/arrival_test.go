package wire_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/kms"

	"keyward/internal/keywardtest/wait"
)

// slow is a client that announces 1 MiB, sends a part of it and then stalls.
type slow struct {
	*httptest.ResponseRecorder
	send     int           // bytes
	offered  int           // size of the first buffer that Read was called with
	waits    chan struct{} // closed when all bytes are sent
	timedOut chan struct{} // closed when the read deadline expires
	expire   sync.Once
}

const announced = 1 << 20

// begin sends the request to the handler. The channel receives the response's body.
func (w *world) begin(t *testing.T, send int) (*slow, <-chan string) {
	c := &slow{ResponseRecorder: httptest.NewRecorder(), send: send, waits: make(chan struct{}), timedOut: make(chan struct{})}
	r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", c)
	r.ContentLength = announced
	r.Header.Set("X-Amz-Target", "TrentService.ListKeys")
	r.Header.Set("Content-Type", "application/x-amz-json-1.1")
	answer := make(chan string, 1)
	go func() {
		w.handler.ServeHTTP(c, r)
		answer <- c.Body.String()
	}()
	<-c.waits
	return c, answer
}

func (c *slow) Read(p []byte) (int, error) {
	if c.offered == 0 {
		c.offered = len(p)
	}
	if c.send > 0 {
		n := min(len(p), c.send)
		c.send -= n
		return n, nil
	}
	close(c.waits)
	<-c.timedOut
	return 0, os.ErrDeadlineExceeded
}

func (c *slow) SetReadDeadline(t time.Time) error {
	if !t.IsZero() && t.Before(time.Now()) {
		c.giveUp()
	}
	return nil
}

func (c *slow) giveUp() { c.expire.Do(func() { close(c.timedOut) }) }

// Memory is allocated for received bytes, not for the announced length.
func TestAnnouncedBodyTakesNoMemory(t *testing.T) {
	w := newWorld(t)
	client, answer := w.begin(t, 0)
	if client.offered > 64<<10 {
		t.Errorf("%d bytes are allocated for a body of which nothing has arrived", client.offered)
	}
	client.giveUp()
	if got := <-answer; !strings.Contains(got, "SerializationException") {
		t.Errorf("a body that does not arrive is answered with %s", got)
	}
	if log := w.log.String(); log != "" {
		t.Errorf("a client without credentials can fill the log: %s", log)
	}
}

// TestArrivingBodiesAreBounded sends more requests than fit into memory. The oldest are throttled, the others served.
func TestArrivingBodiesAreBounded(t *testing.T) {
	const requests, room = 100, 8
	w := newWorld(t)
	var clients []*slow
	var answers []<-chan string
	for range requests {
		client, answer := w.begin(t, announced-1)
		clients, answers = append(clients, client), append(answers, answer)
	}
	for n, answer := range answers[:requests-room] {
		select {
		case got := <-answer:
			if got != `{"__type":"ThrottlingException","message":"Rate exceeded"}` {
				t.Errorf("request %d is answered with %s", n, got)
			}
		case <-time.After(10 * time.Second):
			wait.Timeout(t, "request %d still holds its memory after %d others", n, requests-n-1)
		}
	}
	if _, err := kms.NewFromConfig(w.config()).ListKeys(t.Context(), &kms.ListKeysInput{}); err != nil {
		t.Error(err)
	}
	for n := range room {
		clients[requests-room+n].giveUp()
		<-answers[requests-room+n]
	}
}
