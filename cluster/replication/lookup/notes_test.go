package lookup

import (
	"bytes"
	"math/rand/v2"
	"runtime"
	"strconv"
	"testing"
	"time"

	"github.com/granary-dev/granary/grains"
)

func numbered(i int) grains.Ref { return grains.Ref{Kind: "k", Key: strconv.Itoa(i)} }

func TestNotesMatchAMap(t *testing.T) {
	var n notes
	want, random := map[grains.Ref][]byte{}, rand.New(rand.NewPCG(1, 1))
	for i := range 20_000 {
		if i%2000 == 0 { // every grain is used in between
			n.age()
		}
		grain := numbered(random.IntN(50))
		if random.IntN(100) < 5 {
			want[grain] = bytes.Repeat([]byte{byte(i)}, random.IntN(40))
			n.put(grain, want[grain])
		} else if got := n.get(grain); !bytes.Equal(got, want[grain]) || (got == nil) != (want[grain] == nil) {
			t.Fatalf("step %d: %v has %v, want %v", i, grain, got, want[grain])
		}
	}
}

func TestCollidingGrainGetsNoNote(t *testing.T) {
	var n notes
	n.put(numbered(1), []byte("one"))
	for _, other := range []grains.Ref{numbered(2), {Kind: "j", Key: "1"}} {
		n.current.index[hashOf(other)] = n.current.index[hashOf(numbered(1))]
		if got := n.get(other); got != nil {
			t.Errorf("%v has the note %q", other, got)
		}
	}
}

func TestOnlyNewGrainsDisplaceNotes(t *testing.T) {
	var n notes
	large := make([]byte, generationBytes/100)
	n.put(numbered(0), []byte("idle"))
	for range 300 {
		n.put(numbered(1), large)
	}
	if n.get(numbered(0)) == nil {
		t.Error("one busy grain displaced a note")
	}
	for i := range 300 {
		n.put(numbered(1+i), large)
	}
	if size := cap(n.current.data) + cap(n.previous.data); size > 2*generationBytes {
		t.Errorf("the notes take %d bytes", size)
	}
}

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
