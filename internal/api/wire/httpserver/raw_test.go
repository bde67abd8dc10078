package httpserver_test

import (
	"io"
	"net/http"
	"strings"
	"testing"
)

// These tests check that the wrappers of request and answer hide nothing from net/http.

func TestUnreadBodiesAreSkipped(t *testing.T) {
	for name, h := range map[string]http.HandlerFunc{
		"left":     func(http.ResponseWriter, *http.Request) {},
		"closed":   func(_ http.ResponseWriter, r *http.Request) { _ = r.Body.Close() },
		"replaced": func(_ http.ResponseWriter, r *http.Request) { r.Body = http.NoBody },
		"partly":   func(_ http.ResponseWriter, r *http.Request) { _, _ = r.Body.Read(make([]byte, 3)) },
	} {
		t.Run(name, func(t *testing.T) {
			c := serve(t, h).dial(t)
			smuggled := post("x", "X-Smuggled: yes", "Padding: "+strings.Repeat("x", 30<<10))
			for range 3 {
				c.send(post(smuggled) + post(smuggled))
				for range 2 {
					if r := c.read(); r.StatusCode != http.StatusOK {
						t.Fatal(r.Status)
					}
				}
			}
			if err := c.CloseWrite(); err != nil {
				t.Fatal(err)
			}
			c.ended()
		})
	}
}

// TestNoRequestAfterABrokenBody sends a request in place of a chunked body's trailer. A proxy may take it for part of the body.
func TestNoRequestAfterABrokenBody(t *testing.T) {
	c := serve(t, echo).dial(t)
	c.send("POST / HTTP/1.1\r\nHost: kms.test\r\nTransfer-Encoding: chunked\r\n\r\n2\r\n{}\r\n0\r\nbroken\r\n" + post("smuggled"))
	if r := c.read(); !r.Close {
		t.Fatalf("the connection stays open after %q, and the next answer is %q", r.body, c.read().body)
	}
	c.ended()
}

// TestTruncatedBodies ends the connection in the middle of a body. Whatever the handler does then, the server must not
// read another request.
func TestTruncatedBodies(t *testing.T) {
	for name, h := range map[string]http.HandlerFunc{
		"read":            echo,
		"read and closed": func(_ http.ResponseWriter, r *http.Request) { _, _ = io.ReadAll(r.Body); _ = r.Body.Close() },
		"closed":          func(_ http.ResponseWriter, r *http.Request) { _ = r.Body.Close() },
		"left":            func(http.ResponseWriter, *http.Request) {},
	} {
		t.Run(name, func(t *testing.T) {
			c := serve(t, h).dial(t)
			whole := post("0123456789")
			c.send(whole[:len(whole)-5])
			if err := c.CloseWrite(); err != nil {
				t.Fatal(err)
			}
			if r := c.read(); r.StatusCode != http.StatusOK {
				t.Error(r.Status)
			}
			c.ended()
		})
	}
}

func TestPanicsCloseTheirConnectionOnly(t *testing.T) {
	s := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, "not to be seen")
		switch r.Header.Get("X-Panic") {
		case "abort":
			panic(http.ErrAbortHandler)
		case "other":
			panic("out of order")
		}
	})
	for _, how := range []string{"abort", "other"} {
		c := s.dial(t)
		c.send(post("x", "X-Panic: "+how))
		c.ended()
		if logged := strings.Contains(s.log.String(), "out of order"); logged != (how == "other") {
			t.Errorf("after %s the log is %q", how, s.log)
		}
	}
	if text := s.log.String(); !strings.HasPrefix(text, "http: panic serving 127.0.0.1:") || !strings.Contains(text, "raw_test.go") {
		t.Errorf("the log is %q", text)
	}
	c := s.dial(t)
	c.send(post("x"))
	if r := c.read(); r.StatusCode != http.StatusOK {
		t.Errorf("afterwards: %s", r.Status)
	}
}

func TestRequestsCarryTheirClient(t *testing.T) {
	seen := make(chan string, 1)
	c := serve(t, func(_ http.ResponseWriter, r *http.Request) { seen <- r.RemoteAddr }).dial(t)
	for _, text := range []string{post("x"), "GET / HTTP/1.1\r\nHost: kms.test\r\n\r\n"} {
		c.send(text)
		if from := <-seen; from != c.LocalAddr().String() {
			t.Errorf("the client is %s, not %s", from, c.LocalAddr())
		}
		c.read()
	}
}

func TestExpectedContinue(t *testing.T) {
	c := serve(t, echo).dial(t)
	c.send("POST / HTTP/1.1\r\nHost: kms.test\r\nContent-Length: 4\r\nExpect: 100-continue\r\n\r\n")
	if r := c.read(); r.StatusCode != http.StatusContinue {
		t.Fatalf("first came %s", r.Status)
	}
	c.send("body")
	if r := c.read(); !strings.HasSuffix(r.body, `"body" <nil> map[]`) {
		t.Errorf("then came %q", r.body)
	}
}

// TestRefusalOfALongHeadArrives checks that the client can read the refusal while it is still sending.
func TestRefusalOfALongHeadArrives(t *testing.T) {
	c := serve(t, echo).dial(t)
	sent := make(chan error, 1)
	go func() {
		_, err := io.WriteString(c, "POST / HTTP/1.1\r\nHost: kms.test\r\n"+strings.Repeat("X-A: "+strings.Repeat("a", 4000)+"\r\n", 600))
		sent <- err
	}()
	if r := c.read(); r.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("%s", r.Status)
	}
	_ = c.Close() // ends the goroutine
	<-sent
}
