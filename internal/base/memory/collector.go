package memory

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

const (
	// smallHeapPercent replaces Go's default. The live heap is usually small compared with the garbage
	// of requests, so the default would collect ten times per second or more under load.
	smallHeapPercent = 200
	defaultPercent   = 100

	// largeHeap is the size, including garbage, beyond which Go's default applies. Otherwise a
	// collection that happens to run during a large batch would triple that batch's memory.
	largeHeap = 600 << 20
)

// TuneCollector fits GOGC to the live heap, now and after each garbage collection.
func TuneCollector() { tuneCollector(0) }

func tuneCollector(current uint64) {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)

	size := min(max(live[0].Value.Uint64(), 1), largeHeap)
	percent := min(max(100*(largeHeap-size)/size, defaultPercent), smallHeapPercent)
	if percent != current { // setting it stops all goroutines
		debug.SetGCPercent(int(percent))
	}

	// The next collection frees this object. A smaller one might share its allocation with others.
	runtime.AddCleanup(new([32]byte), tuneCollector, percent)
}
