package granary

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// The garbage that may accumulate between collections, in bytes.
const (
	// minHeadroom is for a small heap.
	minHeadroom = 384 << 20
	// cacheHeadroom is for a large heap with few pointers. That is mostly caches, but the store's has an object for each
	// block of 2 KiB, and marking visits all of them.
	cacheHeadroom = 1 << 30
)

// gcPercent is GOGC for a live heap. The headroom grows with the cost of marking, so that the GC's share of the CPU
// does not rise while the caches fill.
func gcPercent(live, scannable uint64) int {
	headroom := max(minHeadroom, min(live, max(cacheHeadroom, 2*scannable)))
	return int(min(max(100*headroom/max(live, 1), 25), 400))
}

// paceGC sets GOGC now and after every collection.
func paceGC() {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(heap)
	debug.SetGCPercent(gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { paceGC() }, struct{}{})
}
