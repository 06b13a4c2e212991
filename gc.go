package granary

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// gcHeadroom is how much garbage may accumulate between collections of a heap that is cheap to mark.
const gcHeadroom = 384 << 20

// gcPercent is GOGC for a live heap. Marking delays calls, so the headroom grows with the part that has pointers. The
// rest is mostly the store's cache, which costs nothing to mark.
func gcPercent(live, scannable uint64) int {
	headroom := max(gcHeadroom, min(2*scannable, live))
	return int(min(max(100*headroom/max(live, 1), 25), 400))
}

// paceGC sets GOGC now and after every collection.
func paceGC() {
	heap := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/heap:bytes"}}
	metrics.Read(heap)
	debug.SetGCPercent(gcPercent(heap[0].Value.Uint64(), heap[1].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { paceGC() }, struct{}{})
}
