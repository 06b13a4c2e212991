package lookup

import (
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
)

func heapObjects() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return int(stats.HeapObjects)
}

func TestRarelyCalledGrainsLeaveNoObjects(t *testing.T) {
	const keys = 10_000
	r, before := newRig(t), heapObjects()
	for i := range keys {
		l := callOf(strconv.Itoa(i), 1, "one")
		l.MaxAge = time.Second
		r.ask("a", l)
		r.serve(1)
		r.lookups, r.stepped = nil, nil
		clear(r.names)
	}
	if kept := heapObjects() - before; kept > keys/10 {
		t.Errorf("%d grains left %d heap objects", keys, kept)
	}
	r.ask("b", callOf("0", 2, "two"))
	r.advance(grains.DefaultLookupTimeout)
	r.want("b 0#2=ONE?", 1)
}

func TestIdleNotesExpire(t *testing.T) {
	r, l := newRig(t), callOf("x", 1, "one")
	r.reader.cfg.CacheIdle, l.MaxAge = time.Minute, time.Second
	r.ask("a", l)
	r.serve(1)
	r.advance(time.Minute)
	if r.reader.responses.empty() {
		t.Error("the response expired early")
	}
	r.advance(time.Minute)
	if !r.reader.responses.empty() || !r.reader.recentCalls.empty() || len(r.timers) > 0 {
		t.Error("an idle reader keeps notes or timers")
	}
}
