package console

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"keyward/internal/api/wire/forwarded"
)

func newServer(t *testing.T, changes *Changes, readTimeout time.Duration) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(Handler(changes))
	s.Config.ReadTimeout = readTimeout
	s.Start()
	t.Cleanup(s.Close)
	return s
}

func newChanges() *Changes {
	return NewChanges(func() time.Time { return time.UnixMilli(1797661270254) })
}

func get(t *testing.T, url string, header ...string) *http.Response {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	response, err := http.DefaultTransport.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = response.Body.Close() })
	return response
}

func TestFiles(t *testing.T) {
	s := newServer(t, newChanges(), 0)
	answer := get(t, s.URL+"/console/", "Accept-Encoding", "gzip")
	if answer.StatusCode != http.StatusOK || answer.Header.Get("Content-Encoding") != "gzip" || answer.Header.Get("Content-Type") != "text/html; charset=utf-8" {
		t.Errorf("the page: %s %v", answer.Status, answer.Header)
	}
	preloads := regexp.MustCompile(`  <link rel="modulepreload" href="[\w/.-]+">\n`)
	served := bytes.ReplaceAll(preloads.ReplaceAll(page().plain, nil), []byte(version()+"/"), nil)
	if plain, _ := web.ReadFile("web/index.html"); !bytes.Equal(served, plain) {
		t.Errorf("the page: %s", page().plain)
	}
	for of, kept := range map[string]string{version(): "max-age=31536000, immutable", "another": "no-cache"} {
		script := get(t, s.URL+"/console/"+of+"/kit/button.js")
		if got := script.Header.Get("Cache-Control"); script.StatusCode != http.StatusOK || got != kept {
			t.Errorf("a script of version %s: %s, %s", of, script.Status, got)
		}
	}
	if again := get(t, s.URL+"/console/", "If-None-Match", answer.Header.Get("ETag")); again.StatusCode != http.StatusNotModified {
		t.Errorf("the page that the browser has: %s", again.Status)
	}
	for _, missing := range []string{"nothing", "main.js", "index.html", version() + "/index.html", version() + "/", version() + "/vendor/preact.d.ts"} {
		response := get(t, s.URL+"/console/"+missing)
		if response.StatusCode != http.StatusNotFound || response.Header.Get("Content-Security-Policy") == "" {
			t.Errorf("%s: %s %v", missing, response.Status, response.Header)
		}
	}
}

// TestNoFileIsUnused follows all imports from the page, including dynamic imports.
func TestNoFileIsUnused(t *testing.T) {
	later := regexp.MustCompile(`import\('(.+?)'\)`)
	all := map[string]file{}
	for name, f := range files() {
		f.plain = later.ReplaceAll(f.plain, []byte("\nimport '$1'\n"))
		all[name] = f
	}
	used := needs(all)
	for _, name := range used {
		if _, ok := all[name]; !ok {
			t.Errorf("something names %s, which does not exist", name)
		}
	}
	for name := range all {
		if !slices.Contains(used, name) {
			t.Errorf("nothing uses %s", name)
		}
	}
}

// maxVisit limits what a first visit loads, in bytes.
const maxVisit = 150_000

func TestFirstVisitIsSmall(t *testing.T) {
	size := len(page().compressed)
	for _, name := range needs(files())[1:] {
		size += len(files()[name].compressed)
	}
	t.Logf("%d bytes", size)
	if size > maxVisit {
		t.Errorf("the files have %d bytes, compressed; at most %d", size, maxVisit)
	}
}

func TestChanges(t *testing.T) {
	changes := newChanges()
	began := time.Now()
	changes.Note(Keys)
	const readTimeout = 50 * time.Millisecond
	s := newServer(t, changes, readTimeout)
	stream := get(t, s.URL+"/console/changes")
	if got := stream.Header.Get("X-Accel-Buffering"); got != "no" {
		t.Errorf("nginx keeps the messages: X-Accel-Buffering is %q", got)
	}
	lines := bufio.NewScanner(stream.Body)
	next := func() string {
		for lines.Scan() {
			if lines.Text() != "" {
				return lines.Text()
			}
		}
		return "the end"
	}
	want := func(changes string, earliest time.Time) {
		t.Helper()
		var now, quiet int64
		line := next()
		_, err := fmt.Sscanf(line, `data: {"changes":`+changes+`,"now":%d,"quiet":%d}`, &now, &quiet)
		if err != nil || now != 1797661270254 || quiet < 0 || quiet > time.Since(earliest).Milliseconds() {
			t.Errorf("the message after %s: %s", changes, line)
		}
	}
	want(`{"keys":1}`, began)
	<-time.After(2 * readTimeout) // the server's limit for reading a request does not end the stream
	if m, _ := changes.newest(); m.Quiet < (2 * readTimeout).Milliseconds() {
		t.Errorf("the last change was %d ms ago", m.Quiet)
	}
	began = time.Now()
	changes.Note(Network)
	want(`{"keys":1,"network":1}`, began)
	changes.Close()
	if got := next(); got != "the end" {
		t.Errorf("after Close: %s", got)
	}
}

// streamRecorder is a ResponseRecorder that accepts deadlines.
type streamRecorder struct{ *httptest.ResponseRecorder }

func (streamRecorder) SetReadDeadline(time.Time) error  { return nil }
func (streamRecorder) SetWriteDeadline(time.Time) error { return nil }

// TestChangeIsSentAtOnce checks that an open stream does not keep a change until its next heartbeat.
func TestChangeIsSentAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		changes, w := newChanges(), streamRecorder{httptest.NewRecorder()}
		time.AfterFunc(time.Second, func() { changes.Note(Keys) })
		time.AfterFunc(time.Second+time.Millisecond, changes.Close)
		changes.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/console/changes", nil))
		if !strings.Contains(w.Body.String(), `"keys":1`) {
			t.Errorf("the stream lacks the change:\n%s", w.Body)
		}
	})
}

// TestManyStreams opens a page while a stranger keeps as many streams open as there may be, from many addresses of one
// IPv6 network. All are behind one proxy.
func TestManyStreams(t *testing.T) {
	changes := newChanges()
	proxies, err := forwarded.New([]string{"127.0.0.1"}, []string{"x-forwarded-for"}, slog.Default())
	if err != nil {
		t.Fatal(err)
	}
	s := httptest.NewServer(proxies.Handler(Handler(changes)))
	t.Cleanup(s.Close)
	defer changes.Close()
	page, endPage := context.WithCancel(t.Context())
	changes.enter(&stream{"192.0.2.1", endPage})
	open := func(n int) *http.Response {
		return get(t, s.URL+"/console/changes", "X-Forwarded-For", fmt.Sprintf("2001:db8::%x", n))
	}
	oldest := open(0)
	for n := 1; n < maxStreams; n++ {
		if response := open(n); response.StatusCode != http.StatusOK {
			t.Fatal(response.Status)
		}
	}
	if page.Err() != nil {
		t.Fatal("the page's stream was ended instead of one of the stranger's")
	}
	if _, err := io.ReadAll(oldest.Body); err != nil {
		t.Errorf("the stranger's oldest stream: %v", err)
	}
}

func TestPolicyAllowsNothingInline(t *testing.T) {
	if page := string(files()["index.html"].plain); strings.Contains(page, "<style") || regexp.MustCompile(`<script[^>]*>[^<]`).MatchString(page) {
		t.Error("index.html contains a script or style, which the content security policy blocks")
	}
}
