package memory_test

import (
	"runtime"
	"runtime/metrics"
	"testing"

	"keyward/internal/base/memory"
	"keyward/internal/keywardtest/wait"
)

func TestCollectorFollowsTheLiveHeap(t *testing.T) {
	memory.TuneCollector()

	for _, c := range []struct{ mebibytes, least, most uint64 }{
		{0, 200, 200}, {240, 140, 150}, {640, 100, 100}, {0, 200, 200},
	} {
		live := make([]byte, c.mebibytes<<20)

		wait.For(t, "GOGC to follow the heap", func() bool {
			runtime.GC()
			percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
			metrics.Read(percent)
			return c.least <= percent[0].Value.Uint64() && percent[0].Value.Uint64() <= c.most
		})
		runtime.KeepAlive(live)
	}
}
