package httpserver_test

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"keyward/internal/api/wire/httpserver"
	"keyward/internal/keywardtest/must"
	"keyward/internal/keywardtest/wait"
)

// chunked is a call of unknown length.
const chunked = "POST / HTTP/1.1\r\nHost: kms.test\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nx\r\n0\r\n\r\n"

// TestStrangersReplaceEachOther opens many more connections than allowed. None may replace that of a client that had a successful call or has
// a request in progress, and new clients must be served all the same.
func TestStrangersReplaceEachOther(t *testing.T) {
	const clients, limit, strangers = 40, 50, 200
	for name, begun := range map[string]string{
		"silent":      "",
		"slow head":   "POST / HTTP/1.1\r\nX-",
		"slow body":   post("0123456789")[:60],
		"slow chunks": strings.TrimSuffix(chunked, "0\r\n\r\n"),
	} {
		t.Run(name, func(t *testing.T) {
			h := hold()
			calls := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if r.Header.Get("Hold") != "" {
					h.serve(w, r)
					return
				}
				echo(w, r)
			})
			s := serveLimited(t, limit, listen(t), &http.Server{Handler: calls, ReadHeaderTimeout: time.Minute})
			kinds := []string{post("x"), chunked}
			var known []*client
			for n := range clients {
				known = append(known, s.dial(t))
				known[n].send(kinds[n%2])
				known[n].read()
			}
			busy := s.dial(t)
			busy.send(post("slow", "Hold: 1"))
			<-h.begun
			ended := make(chan struct{}, strangers)
			for range strangers {
				c := s.dial(t)
				c.send(begun)
				go func() {
					_, _ = io.Copy(io.Discard, c) // until it is closed, by an error or not
					ended <- struct{}{}
				}()
			}
			for n := range strangers - (limit - clients - 1) {
				wait.Receive(t, 10*time.Second, fmt.Sprintf("more than %d connections of strangers to be closed", n), ended)
			}
			for n, c := range append(known, s.dial(t)) {
				c.send(kinds[n%2])
				c.read()
			}
			close(h.release)
			busy.read()
			if open, replaced := s.Conns(); open != limit || replaced != strangers+clients+2-limit {
				t.Errorf("%d connections are open, %d were replaced", open, replaced)
			}
			if text := s.log.String(); strings.Count(text, "\n") != 1 || !strings.Contains(text, "50 connections are open, and the limit is 50; closed 1 idle ones") {
				t.Errorf("the log is %q", text)
			}
		})
	}
}

// TestRequestsAreNotReplaced has a request in progress on each allowed connection.
func TestRequestsAreNotReplaced(t *testing.T) {
	for kind, text := range kinds {
		t.Run(kind, func(t *testing.T) {
			begun, release := make(chan struct{}), make(chan struct{})
			calls := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				echo(w, r) // first, because a stranger can be replaced while its answer is written
				begun <- struct{}{}
				<-release
			})
			s := serveLimited(t, 2, listen(t), &http.Server{Handler: calls})
			var all []*client
			for n := range 3 {
				all = append(all, s.dial(t))
				all[n].send(text)
				if n < 2 {
					<-begun
				}
			}
			if open, replaced := s.Conns(); open != 2 || replaced != 0 {
				t.Errorf("%d connections are open, %d were replaced", open, replaced)
			}
			go func() { <-begun }()
			close(release)
			for _, c := range all {
				c.read()
			}
		})
	}
}

// TestNewConnectionsGetAChance has room for one connection, and two arrive together.
func TestNewConnectionsGetAChance(t *testing.T) {
	s := serveLimited(t, 1, listen(t), &http.Server{Handler: http.HandlerFunc(echo)})
	began := time.Now()
	s.dial(t)
	next := s.dial(t)
	next.send(post("x"))
	next.read()
	if took := time.Since(began); took < 50*time.Millisecond {
		t.Errorf("the first connection was replaced within %v", took)
	}
}

// TestBusyStrangersAreReplaced has room for one connection, on which a stranger is refused again and again.
func TestBusyStrangersAreReplaced(t *testing.T) {
	calls := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(http.StatusForbidden) })
	s := serveLimited(t, 1, listen(t), &http.Server{Handler: calls})
	stranger, replaced := s.dial(t), make(chan struct{}, 1)
	go func() {
		for err := error(nil); err == nil; {
			if _, err = io.WriteString(stranger, post("x")); err == nil {
				_, err = stranger.Read(make([]byte, 4096))
			}
		}
		replaced <- struct{}{}
	}()
	s.dial(t)
	wait.Receive(t, 10*time.Second, "the stranger's connection to be closed", replaced)
}

// TestClientsReplaceEachOther has more clients than allowed. New ones must be able to make their first call.
func TestClientsReplaceEachOther(t *testing.T) {
	const limit = 16
	s := serveLimited(t, limit, listen(t), &http.Server{Handler: http.HandlerFunc(echo)})
	var all []*client
	for n := range 2 * limit {
		all = append(all, s.dial(t))
		all[n].send(post("x"))
		all[n].read()
	}
	slow, fresh := s.dial(t), s.dial(t)
	for _, c := range append(all[len(all)-limit/2:], fresh, slow) {
		c.send(post("x"))
		c.read()
	}
}

// TestStreamsAreReplaced has a stream without an end on each allowed connection.
func TestStreamsAreReplaced(t *testing.T) {
	stream := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && http.NewResponseController(w).Flush() == nil {
			<-r.Context().Done()
		}
	})
	s := serveLimited(t, 2, listen(t), &http.Server{Handler: stream})
	for range 2 {
		c := s.dial(t)
		c.send("GET /changes HTTP/1.1\r\nHost: kms.test\r\n\r\n")
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Fatal(err)
		}
	}
	c := s.dial(t)
	c.send(post("x"))
	c.read()
}

// TestUnfinishedExchangesAreReplaced has a stranger for whom net/http waits after the handler has returned.
func TestUnfinishedExchangesAreReplaced(t *testing.T) {
	for name, text := range map[string]string{"the body never ends": post("0123456789")[:60], "the answer is not read": post("x")} {
		t.Run(name, func(t *testing.T) {
			d, refused := newDoor(), make(chan struct{}, 1)
			s := serveLimited(t, 1, d, &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(http.StatusForbidden)
				refused <- struct{}{}
			})})
			stranger, server := net.Pipe() // has no buffer: each write waits for its reader
			d.conns <- server
			must.Get(io.WriteString(stranger, text))
			<-refused
			_, server = net.Pipe()
			d.conns <- server
			wait.For(t, "the stranger to be replaced", func() bool { _, replaced := s.Conns(); return replaced == 1 })
		})
	}
}

// TestSharedConnectionsAreReplaced has a stranger's slow body on each allowed connection, after another client's successful call.
func TestSharedConnectionsAreReplaced(t *testing.T) {
	for _, slow := range []string{strings.TrimSuffix(post("slow"), "w"), strings.TrimSuffix(chunked, "0\r\n\r\n")} {
		const limit = 2
		begun := make(chan struct{}, 2*limit+1)
		calls := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			begun <- struct{}{}
			echo(w, r)
		})
		s := serveLimited(t, limit, listen(t), &http.Server{Handler: calls}, func(s *httpserver.Server) {
			s.ShareConns(func(net.Addr) bool { return true })
		})
		for range limit {
			s.dial(t).send(post("x") + slow)
			<-begun
			<-begun
		}
		next := s.dial(t)
		if err := next.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		next.send(post("x"))
		next.read()
	}
}
