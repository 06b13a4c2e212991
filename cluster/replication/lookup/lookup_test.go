package lookup

import (
	"slices"
	"testing"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/entry"
)

func TestReadsAreParallelAndMerged(t *testing.T) {
	r, stale := newRig(t), of("x", time.Hour)
	stale.Stale = true
	r.admit("a", batch(r.event("a", stale, of("y", 0)), r.event("b", of("x", 0), of("y", 0))))
	r.want("", 2)
	if r.answer("x", 1).Stale {
		t.Error("a stale read serves a linearizable lookup")
	}
	r.want("", 1)
	r.answer("y", 0)
	r.want("a x=1 y=0", 0)
	r.admit("b", batch(r.event("a", of("x", time.Hour)), r.event("b", of("x", 0))))
	r.want("", 1)
}

func TestMaxAgeCountsFromTheStartOfTheRead(t *testing.T) {
	r, x := newRig(t), of("x", time.Second)
	r.ask("a", x)
	r.advance(400 * ms)
	r.ask("b", x)
	r.answer("x", 1)
	r.want("a x=1, b x=1", 0)
	r.advance(100 * ms)
	r.ask("c", x)
	r.want("c x=1", 0)
	r.advance(500 * ms)
	r.ask("d", x)
	r.want("", 1)
	if read := r.answer("x", 1); read.Get.State != nil {
		t.Error("an unchanged state was sent again")
	}
	r.want("d x=1", 0)
	if reads, hits := r.reader.Reads.Load(), r.reader.Hits.Load(); reads != 2 || hits != 1 {
		t.Errorf("%d reads and %d hits, want 2 and 1", reads, hits)
	}
}

func TestSteadyTrafficNeverWaits(t *testing.T) {
	r, x := newRig(t), of("x", time.Second)
	r.ask("a", x)
	r.answer("x", 1)
	r.advance(600 * ms)
	r.ask("b", x)
	r.ask("c", x)
	r.want("a x=1, b x=1, c x=1", 1)
	r.answer("x", 2)
	r.advance(450 * ms)
	r.ask("d", x)
	r.want("d x=2", 0)
}

func TestLateLookupsShareTheNextRead(t *testing.T) {
	r := newRig(t)
	for _, name := range []string{"a", "b", "c"} {
		r.ask(name, of("x", 0))
	}
	r.want("", 1)
	r.answer("x", 1)
	r.want("a x=1", 1)
	r.answer("x", 2)
	r.want("b x=2, c x=2", 0)
}

func TestMaxAgeHoldsInEventTime(t *testing.T) {
	for _, wrap := range []func(...actors.Event) any{
		func(events ...actors.Event) any { return batch(events...) },
		func(events ...actors.Event) any { return sends(1, events...) },
	} {
		r := newRig(t)
		at := func(d time.Duration) actors.Event {
			e := r.event("a", of("x", time.Second))
			e.Time = int64(d)
			return e
		}
		r.admit("a", wrap(at(time.Hour), at(time.Minute)))
		r.answer("x", 1)
		r.admit("b", wrap(at(time.Hour+time.Second)))
		r.want("a x=1, b x=1", 0)
		r.admit("c", wrap(at(time.Hour+1001*ms)))
		r.admit("now", wrap(at(0)))
		r.answer("x", 2)
		r.want("c x=2", 1)
		r.answer("x", 3)
		r.want("now x=3", 0)
	}
}

func TestIgnoreEventTime(t *testing.T) {
	r, x := newRig(t), of("x", time.Second)
	x.IgnoreEventTime = true
	early, late := r.event("a", x), r.event("a", x)
	early.Time, late.Time = int64(time.Hour), int64(2*time.Hour)
	r.admit("a", batch(early))
	r.answer("x", 1)
	r.admit("b", batch(late))
	r.want("a x=1, b x=1", 0)
}

func TestWaitedIncludesTheWaitForEarlierEvents(t *testing.T) {
	r := newRig(t)
	r.ask("a", of("x", time.Hour))
	r.answer("x", 1)
	r.admit("slow", batch(r.event("g", of("y", 0))))
	r.advance(100 * ms)
	r.admit("cached", batch(r.event("g", of("x", time.Hour))))
	r.advance(300 * ms)
	r.answer("y", 1)
	if r.want("a x=1, slow y=1, cached x=1", 0); r.waited != 300*ms {
		t.Errorf("waited %v, want 300ms", r.waited)
	}
}

func TestStaleCopyServesNoLinearizableLookup(t *testing.T) {
	r, stale := newRig(t), of("x", time.Hour)
	stale.Stale = true
	r.ask("a", stale)
	if !r.answer("x", 1).Stale {
		t.Error("the read is not stale")
	}
	r.ask("b", of("x", time.Hour))
	r.want("a x=1", 1)
}

func TestEachLookupHasItsTimeout(t *testing.T) {
	r, short, long := newRig(t), of("x", 0), of("y", 0)
	short.Timeout, long.Timeout = 100*ms, time.Hour
	r.ask("a", of("z", 0), long)
	r.ask("b", short, of("w", 0))
	r.advance(200 * ms)
	r.answer("x", 1)
	r.answer("w", 1)
	r.want("b w=1 x=0?", 2)
	r.advance(grains.MaxLookupTimeout - 201*ms)
	r.want("", 2)
	r.advance(ms)
	r.want("a y=0? z=0?", 2)
	if n := r.reader.Degraded.Load(); n != 3 {
		t.Errorf("%d degraded copies were counted, want 3", n)
	}
}

func TestBulkEventsWaitLonger(t *testing.T) {
	r, short := newRig(t), of("y", 0)
	short.Timeout = 100 * ms
	bulk := batch(r.event("a", config(0, 0), short))
	bulk.Bulk = true
	r.admit("bulk", bulk)
	r.ask("call", of("z", 0))
	r.advance(grains.MaxLookupTimeout - ms)
	r.want("call z=0?", 3)
	r.answer("c", 1)
	r.advance(grains.MaxLookupTimeout - ms)
	r.answer("x1", 2)
	r.want("bulk c=1 x1=2 y=0?", 2)
}

func TestOutageDelaysOnlyItsFirstEvents(t *testing.T) {
	r, x := newRig(t), of("x", 0)
	r.ask("a", x)
	r.answer("x", 1)
	r.ask("b", x)
	r.advance(grains.DefaultLookupTimeout)
	r.want("a x=1, b x=1?", 1)
	for range 40 { // longer than any timeout
		r.fail("x", actors.NoLeader)
		r.advance(maxBackoff)
		r.ask("c", x)
		r.want("c x=1?", 1)
	}
	r.answer("x", 2)
	r.ask("d", x)
	r.answer("x", 3)
	r.want("d x=3", 0)
}

func TestRetriesEndWithTheDemand(t *testing.T) {
	r := newRig(t)
	r.ask("a", of("x", 0))
	for len(r.reads) > 0 && r.now < time.Minute {
		r.fail("x", actors.Unavailable)
		r.advance(maxBackoff)
	}
	r.want("a x=0?", 0)
	r.ask("b", of("x", 0))
	r.answer("x", 1)
	r.want("b x=1", 0)
}

func TestLostReadIsReplaced(t *testing.T) {
	r := newRig(t)
	r.ask("a", of("x", 0))
	lost := r.take("x")
	r.advance(hedgeAfter)
	r.ask("b", of("x", 0))
	r.answer("x", 2)
	r.complete(lost, 1)
	r.ask("c", of("x", time.Hour))
	r.want("a x=0?, b x=0?, c x=2", 0)
}

func TestReadFollowsASplit(t *testing.T) {
	r := newRig(t)
	r.ask("a", of("x", 0))
	r.table = r.table.Split(1, routing.Half{Shard: 2, Middle: 1})
	r.fail("x", actors.Moved)
	r.advance(maxBackoff)
	if read := r.answer("x", 1); read.shard != 2 {
		t.Errorf("the retry went to shard %d", read.shard)
	}
	r.want("a x=1", 0)
}

func TestPermanentFailureDegradesAtOnce(t *testing.T) {
	r := newRig(t)
	r.ask("a", of("x", 0))
	r.ask("b", of("x", 0))
	r.fail("x", actors.LogicMissing)
	r.ask("c", grains.Lookup{Grain: grains.Ref{Kind: "unknown", Key: "y"}})
	r.want("a x=0?, b x=0?, c y=0?", 0)
}

func TestOrderWhileParked(t *testing.T) {
	r := newRig(t)
	produced := func(producer string, e actors.Event) *actors.Batch {
		return &actors.Batch{Link: &actors.Link{Producer: producer}, Events: []actors.Event{e}}
	}
	r.admit("first", produced("p", r.event("a", of("x", 0))))
	r.admit("grain", batch(r.event("a"), r.event("b")))
	r.admit("transitive", batch(r.event("b", of("y", 0))))
	r.admit("producer", produced("p", r.event("c")))
	r.admit("send", sends(1, r.event("a"), r.event("d")))
	r.admit("lineage", sends(1, r.event("e")))
	r.admit("drop", &actors.Settle{Kind: "k", Key: "a"})
	r.admit("other producer", produced("q", r.event("f")))
	r.admit("other lineage", sends(2, r.event("g")))
	r.admit("beside a send", batch(r.event("d")))
	r.answer("y", 1)
	r.want("other producer, other lineage, beside a send", 1)
	r.answer("x", 1)
	r.want("first x=1, grain, transitive y=1, producer, send, lineage, drop", 0)

	r.admit("reading send", sends(1, r.event("a", of("x", 0))))
	r.ask("a")
	r.answer("x", 2)
	r.want("reading send x=2, a", 0)
	if events, bytes := r.queue.Size(); !r.queue.Empty() || len(r.queue.holders)+len(r.reader.fetches)+events+bytes > 0 {
		t.Errorf("left behind: %d keys, %d fetches, %d events", len(r.queue.holders), len(r.reader.fetches), events)
	}
}

func TestClearReturnsInputsInOrder(t *testing.T) {
	r := newRig(t)
	inputs := []any{batch(r.event("a", of("x", 0))), sends(1, r.event("a"))}
	for _, in := range inputs {
		r.admit("cleared", in)
	}
	if got := r.queue.Clear(); !slices.Equal(got, inputs) {
		t.Errorf("got %v, want %v", got, inputs)
	}
	r.ask("a")
	r.answer("x", 1)
	r.want("a", 0)
}

func TestRetriedDeadLetterReads(t *testing.T) {
	r := newRig(t)
	e := r.event("a", of("x", 0))
	r.letter = entry.Record{Event: e.Type.Name, Payload: e.Payload}
	r.admit("drop", &actors.Settle{Kind: "k", Key: "a"})
	r.admit("retry", &actors.Settle{Kind: "k", Key: "a", Retry: true})
	r.answer("x", 1)
	r.want("drop, retry x=1", 0)
}

func TestUpgradeReadsForBothVersions(t *testing.T) {
	r := newRig(t)
	r.active = 1
	r.ask("a", of("x", time.Hour))
	r.answer("v1", 1)
	r.answer("x", 2)
	r.active = 2
	r.ask("b", of("x", time.Hour))
	r.want("a v1=1 x=2, b x=2", 0)
}

func TestOtherEventsAllocateNothing(t *testing.T) {
	r := newRig(t)
	r.ask("parked", of("x", 0))
	for _, in := range []any{batch(r.event("a"), r.event("b")), sends(1, r.event("a"))} {
		if n := testing.AllocsPerRun(100, func() { r.queue.Admit(epoch, in, r) }); n > 0 {
			t.Errorf("%T: %v allocations", in, n)
		}
	}
}
