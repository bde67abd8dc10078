package metrics

import (
	"bytes"
	"net/http"
	"sync"
	"time"
)

// writeTimeout limits how long a client may take to read the metrics.
const writeTimeout = 10 * time.Second

// scrapes answers requests for metrics, which need no permission. Strangers who ask often or read slowly must neither keep the monitoring
// out nor keep the database busy. Therefore one scrape runs at a time, and answers all requests that arrived before it began.
type scrapes struct {
	collect http.Handler

	running sync.Mutex
	mu      sync.Mutex // guards next
	next    *scrape    // has not begun
}

// scrape is an answer that requests share. It implements http.ResponseWriter for the handler that collects the metrics.
type scrape struct {
	once   sync.Once
	header http.Header
	status int
	body   bytes.Buffer
}

// Header implements http.ResponseWriter.
func (s *scrape) Header() http.Header { return s.header }

// WriteHeader implements http.ResponseWriter.
func (s *scrape) WriteHeader(status int) { s.status = status }

// Write implements http.ResponseWriter.
func (s *scrape) Write(text []byte) (int, error) { return s.body.Write(text) }

// ServeHTTP implements http.Handler.
func (s *scrapes) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	if s.next == nil {
		s.next = &scrape{header: make(http.Header), status: http.StatusOK}
	}
	one := s.next
	s.mu.Unlock()
	one.once.Do(func() { s.run(one) })
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout)) // fails like Write if the client is gone
	w.Header().Set("Content-Type", one.header.Get("Content-Type"))
	w.WriteHeader(one.status)
	_, _ = w.Write(one.body.Bytes()) // the client is gone if this fails
}

// run collects the metrics. Requests that arrive meanwhile wait for the next scrape.
func (s *scrapes) run(one *scrape) {
	s.running.Lock()
	defer s.running.Unlock()
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	s.collect.ServeHTTP(one, &http.Request{Method: http.MethodGet})
}
