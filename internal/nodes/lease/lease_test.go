package lease

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

// fakeStore gives out the lease with its token, unless that is 0 or err is set.
type fakeStore struct {
	token    int64
	err      error
	asked    int
	released []Lease
}

func (s *fakeStore) Take(_ context.Context, names []string) (map[string]int64, error) {
	s.asked++
	if s.token == 0 || s.err != nil {
		return nil, s.err
	}
	return map[string]int64{names[0]: s.token}, nil
}

func (s *fakeStore) Release(_ context.Context, leases []Lease) error {
	s.released = append(s.released, leases...)
	return nil
}

// TestHolder follows one lease through time.
func TestHolder(t *testing.T) {
	store := &fakeStore{}
	running := make(chan int64, 1) // the token of the work that runs
	h := holder{store: store, log: slog.New(slog.NewTextHandler(t.Output(), nil)), held: map[string]*held{}, work: Work{
		"work": func(ctx context.Context) {
			l, _ := From(ctx)
			running <- l.Token
			<-ctx.Done()
			<-running
		},
	}}
	began := time.Now()
	for _, step := range []struct {
		at    time.Duration
		token int64
		err   error
		asks  bool
		runs  int64 // the token of the work after the step, or 0
	}{
		{0, 0, nil, true, 0},
		{1 * time.Second, 1, nil, true, 1},
		{3 * time.Second, 1, nil, false, 1}, // renewed when it is three seconds old
		{4 * time.Second, 1, nil, true, 1},
		{7 * time.Second, 1, errors.New("the database is away"), true, 1},
		{8 * time.Second, 3, nil, true, 3}, // another node had it
		{11 * time.Second, 0, nil, true, 0},
		{12 * time.Second, 5, nil, true, 5},
	} {
		store.token, store.err, store.asked = step.token, step.err, 0
		h.update(t.Context(), began.Add(step.at))
		if asks := store.asked > 0; asks != step.asks {
			t.Errorf("%v: asks %v", step.at, asks)
		}
		got := int64(0)
		if h.held["work"] != nil {
			got = <-running
			running <- got
		}
		if got != step.runs {
			t.Errorf("%v: work with token %d, want %d", step.at, got, step.runs)
		}
	}
	h.stopExpired(began.Add(12*time.Second + Duration - 1))
	if len(h.held) != 1 {
		t.Error("the work ended before its lease")
	}
	h.release([]string{"work"})
	if len(running) > 0 || len(store.released) != 1 || store.released[0] != (Lease{"work", 5}) {
		t.Errorf("released %v", store.released)
	}
}

// TestFreeLeaseIsTaken starts work within a second after another node has given its lease back.
func TestFreeLeaseIsTaken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := time.Now().Add(time.Minute + time.Millisecond)
		err := Do(t.Context(), &heldStore{fakeStore{token: 1}, free}, slog.New(slog.DiscardHandler), "work", func(context.Context) error {
			if late := time.Since(free); late < 0 || late > time.Second {
				t.Errorf("the work began %v after its lease was free", late)
			}
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// heldStore is a fakeStore whose lease another node holds for some time.
type heldStore struct {
	fakeStore
	until time.Time
}

func (s *heldStore) Take(ctx context.Context, names []string) (map[string]int64, error) {
	if time.Now().Before(s.until) {
		return nil, nil
	}
	return s.fakeStore.Take(ctx, names)
}

func TestUnfitNodeGivesLeaseBack(t *testing.T) {
	store := &fakeStore{token: 1}
	work := Work{"work": func(ctx context.Context) { <-ctx.Done() }}
	h := holder{store: store, log: slog.New(slog.DiscardHandler), held: map[string]*held{}}
	for _, unfit := range []bool{false, true, true, false, true} {
		h.decline(work, func(string) bool { return unfit })
		h.update(t.Context(), time.Now())
		if (len(h.held) == 0) != unfit {
			t.Errorf("unfit %v: holds %v", unfit, h.held)
		}
	}
	if len(store.released) != 2 {
		t.Errorf("released %v", store.released)
	}
}

// TestExpiredWorkEndsTogether has work that needs a second to end, like a query to a database that hangs.
func TestExpiredWorkEndsTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := func(ctx context.Context) {
			<-ctx.Done()
			time.Sleep(time.Second)
		}
		h := holder{held: map[string]*held{}, work: Work{"one": slow, "two": slow, "three": slow}}
		began := time.Now()
		for name := range h.work {
			h.start(t.Context(), Lease{name, 1}, began)
		}
		h.stopExpired(began.Add(Duration))
		if took := time.Since(began); took != time.Second || len(h.held) != 0 {
			t.Errorf("%d leases are held after %v", len(h.held), took)
		}
	})
}
