package granary

import (
	"runtime"
	"runtime/metrics"
	"testing"
	"time"
)

func TestGCFollowsTheLiveHeap(t *testing.T) {
	await := func(want uint64) {
		t.Helper()
		percent := []metrics.Sample{{Name: "/gc/gogc:percent"}}
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); runtime.Gosched() {
			runtime.GC()
			if metrics.Read(percent); percent[0].Value.Uint64() == want {
				return
			}
		}
		t.Fatalf("GOGC is %d, want %d", percent[0].Value.Uint64(), want)
	}
	paceGC()
	await(400)
	untouched := make([]byte, 2*minHeadroom)
	await(100)
	runtime.KeepAlive(untouched)
	await(400)
}

func TestGCHeadroomGrowsWithPointers(t *testing.T) {
	const live = 6 << 30
	for scannable, want := range map[uint64]int{0: 25, live / 4: 50, live: 100} {
		if got := gcPercent(live, scannable); got != want {
			t.Errorf("%d scannable bytes: GOGC is %d, want %d", scannable, got, want)
		}
	}
}
