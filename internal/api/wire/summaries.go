package wire

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/google/uuid"

	"keyward/internal/api/audit"
	"keyward/internal/api/operation"
	"keyward/internal/api/policy"
	"keyward/internal/base/delay"
)

const (
	maxSummarized = 1000 // owners at a time; the calls of others keep their events
	maxTallied    = 16   // names in a tally
	// summaryInterval is the time between two summaries of an owner in a Region. A crash loses newer counts.
	summaryInterval = time.Second
)

// tally counts calls by a name.
type tally map[string]int

func (t tally) add(name string) {
	if t[name] == 0 && len(t) >= maxTallied {
		name = other
	}
	t[name]++
}

// summary stands for the throttled calls of an owner in a Region.
type summary struct {
	first            audit.Event // without the parts that can be large
	last             time.Time
	calls            int
	operations, keys tally
}

// summaries counts the calls that are throttled for one reason, in place of their events.
type summaries struct {
	member string     // of additionalEventData, for the number of calls
	due    []*summary // complete, but not stored yet; only record uses it

	mu       sync.Mutex                              // guards counting
	counting map[operation.Owner]map[string]*summary // by Region
}

func newSummaries(member string) *summaries {
	return &summaries{member: member, counting: map[operation.Owner]map[string]*summary{}}
}

// count adds a throttled call to its summary. It returns false if there are too many owners.
func (s *summaries) count(x *exchange) bool {
	e, who, throttled := x.event, operation.OwnerOf(&x.event.Caller), x.throttled()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.counting[who] == nil {
		if len(s.counting) >= maxSummarized {
			return false
		}
		s.counting[who] = map[string]*summary{}
	}
	sum := s.counting[who][e.Region]
	if sum == nil {
		sum = &summary{operations: tally{}, keys: tally{}, first: audit.Event{
			RequestID: e.RequestID, Time: e.Time, Region: e.Region, Caller: e.Caller, SourceIP: e.SourceIP, UserAgent: e.UserAgent, TLS: e.TLS,
			Source: e.Source, Name: e.Name, ReadOnly: e.ReadOnly, ErrorCode: loggedCode(e.Source, throttled.Code), ErrorMessage: throttled.Message,
		}}
		s.counting[who][e.Region] = sum
	}
	sum.calls, sum.last = sum.calls+1, e.Time
	sum.operations.add(x.row.action)
	sum.keys.add(cmp.Or(e.Caller.AccessKeyID, other))
	return true
}

// has reports whether a call of c's owner was counted since the last summary.
func (s *summaries) has(c *policy.Caller) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.counting[operation.OwnerOf(c)] != nil
}

// SummarizeFloods records the numbers of throttled calls until ctx ends, and then once more.
func (h *Handler) SummarizeFloods(ctx context.Context) {
	for running := true; running; {
		running = delay.Sleep(ctx, summaryInterval)
		for _, s := range []*summaries{h.floods, h.overloads} {
			if err := s.record(context.WithoutCancel(ctx), h.config.Recorder, h.config.Now()); err != nil {
				h.config.Log.Error("recording the numbers of throttled calls failed", "error", err)
			}
		}
	}
}

// record stores an event for each summary. While earlier ones cannot be stored, the present ones go on counting.
func (s *summaries) record(ctx context.Context, r audit.Recorder, now time.Time) error {
	if err := s.storeDue(ctx, r, now); err != nil {
		return err
	}
	s.mu.Lock()
	for _, regions := range s.counting {
		s.due = slices.AppendSeq(s.due, maps.Values(regions))
	}
	clear(s.counting)
	s.mu.Unlock()
	return s.storeDue(ctx, r, now)
}

// storeDue stores the summaries concurrently, so that the recorder can write them together. Those that fail stay due.
func (s *summaries) storeDue(ctx context.Context, r audit.Recorder, now time.Time) error {
	errs := make([]error, len(s.due))
	var all sync.WaitGroup
	for i, sum := range s.due {
		e := sum.first
		e.ID, e.Time = audit.NewID(now, uuid.NewString()), now
		e.Additional.Add("firstCallTime", sum.first.Time.UTC().Format(time.RFC3339))
		e.Additional.Add("lastCallTime", sum.last.UTC().Format(time.RFC3339))
		e.Additional.Add("callsByOperation", sum.operations)
		e.Additional.Add("callsByAccessKey", sum.keys)
		e.Additional.Add(s.member, sum.calls)
		all.Go(func() {
			if errs[i] = r.Record(ctx, &e); errs[i] == nil {
				s.due[i] = nil
			}
		})
	}
	all.Wait()
	s.due = slices.DeleteFunc(s.due, func(sum *summary) bool { return sum == nil })
	return cmp.Or(errs...)
}
