package selfcheck

import (
	"net/http"
	"sync/atomic"
	"time"

	"keyward/internal/diagnosis"
)

// Readers notes whether anybody reads the events and the metrics of this process.
type Readers struct {
	events, metrics atomic.Int64 // the last times, in Unix seconds
}

// NoteEventsRead implements operator.SelfChecks.
func (r *Readers) NoteEventsRead() { r.events.Store(time.Now().Unix()) }

// NotingMetricsRead wraps the handler of the metrics.
func (r *Readers) NotingMetricsRead(metrics http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, request *http.Request) {
		r.metrics.Store(time.Now().Unix())
		metrics.ServeHTTP(w, request)
	})
}

func (r *Readers) addReaders(s *diagnosis.Setup) {
	s.NoteReaders(time.Unix(r.events.Load(), 0), time.Unix(r.metrics.Load(), 0))
}
