package wire

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

func TestQueueThrottlesOnlyBehindBusyRounds(t *testing.T) {
	for _, c := range []struct {
		name           string
		rounds, served int           // calls, in units of roundSize
		round          time.Duration // its CPU time, or a stall
	}{
		{"a burst", 90, 90, 20 * time.Millisecond},
		{"overload", 200, 151, 20 * time.Millisecond}, // 100 in time, the short queue, and half of the rest
		{"stalls", 10, 10, 5 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			q := &queue{running: true, begun: roundSize} // the test begins the rounds
			var turns []<-chan error
			for range c.rounds * roundSize {
				turns = append(turns, q.join())
			}
			for time.Sleep(c.round); q.nextRound(); {
				time.Sleep(c.round)
			}
			served := 0
			for _, turn := range turns {
				if <-turn == nil {
					served++
				}
			}
			if rounds := served / roundSize; rounds < c.served || rounds > c.served+2 {
				t.Errorf("%s: %d rounds were served, want %d", c.name, rounds, c.served)
			}
		})
	}
}

// No call ends, as if all waited for a stalled HSM.
func TestQueueNeedsNoFinishedCalls(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	var all sync.WaitGroup
	for range 10 * roundSize {
		all.Go(func() {
			if err := h.queue.wait(t.Context()); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}
