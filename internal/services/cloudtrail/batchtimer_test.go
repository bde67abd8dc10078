package cloudtrail

import (
	"testing"
	"time"
)

func TestBatchTimer(t *testing.T) {
	start := time.Now()
	if !new(batchTimer).due(1, start) {
		t.Error("the segments of the previous process are not due")
	}

	for name, c := range map[string]struct {
		after    time.Duration
		deferred int64
		want     bool
	}{
		"growing": {batchAge - time.Second, 2, false},
		"old":     {batchAge, 2, true},
		"idle":    {batchIdle, 1, true},
		"full":    {time.Second, batchEvents(), true},
		"empty":   {batchAge, 0, false},
	} {
		var batch batchTimer
		batch.due(0, start)
		batch.due(1, start)

		if got := batch.due(c.deferred, start.Add(c.after)); got != c.want {
			t.Errorf("%s: due = %v", name, got)
		}
	}
}
