package cloudtrail

import (
	"testing"
	"time"
)

func TestBatchTimer(t *testing.T) {
	start := time.Now()
	if !new(batchTimer).due(Deferred{Events: 1}, start) {
		t.Error("the segments of the previous process are not due")
	}

	for name, c := range map[string]struct {
		after    time.Duration
		deferred Deferred
		want     bool
	}{
		"growing":      {batchAge - time.Second, Deferred{Events: 2}, false},
		"old":          {batchAge, Deferred{Events: 2}, true},
		"idle":         {batchIdle, Deferred{Events: 1}, true},
		"full":         {time.Second, Deferred{Events: batchEvents()}, true},
		"earlier node": {time.Second, Deferred{Events: 2, EarlierNodes: true}, true},
		"empty":        {batchAge, Deferred{EarlierNodes: true}, false},
	} {
		var batch batchTimer
		batch.due(Deferred{}, start)
		batch.due(Deferred{Events: 1}, start)

		if got := batch.due(c.deferred, start.Add(c.after)); got != c.want {
			t.Errorf("%s: due = %v", name, got)
		}
	}
}
