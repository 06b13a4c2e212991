package granary

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// gcHeadroom is how much garbage may accumulate between collections, as far as [gcPercent] allows.
const gcHeadroom = 1 << 30

// gcPercent is GOGC for a live heap. Marking delays calls, so a small heap is collected rarely. A large one is mostly
// the store's cache, and five times its size would crowd out the page cache and other processes.
func gcPercent(live uint64) int { return int(min(max(100*gcHeadroom/max(live, 1), 100), 400)) }

// paceGC sets GOGC now and after every collection.
func paceGC() {
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	metrics.Read(live)
	debug.SetGCPercent(gcPercent(live[0].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { paceGC() }, struct{}{})
}
