package lookup

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

func required(key string) grains.Lookup {
	l := of(key, time.Second)
	l.Required = true
	return l
}

// keptIndex names the grains "a0", "a1" and so on, one fewer than its seq.
func keptIndex() grains.Lookup {
	l := of("index", 0)
	l.Then = func(_ string, _, state proto.Message) (lookups []grains.Lookup) {
		for i := range state.(*probev1.Probe).Questions - 1 {
			lookups = append(lookups, of(fmt.Sprint("a", i), 0))
		}
		return lookups
	}
	return l
}

// keep sweeps once, and checks how many grains await their first copy.
func (r *rig) keep(root grains.Lookup, unread int) {
	r.t.Helper()
	if got := r.reader.Keep([]grains.Lookup{root}); len(got) != unread {
		r.t.Fatalf("at %v: unread %v, want %d", r.now, got, unread)
	}
}

func TestRequiredGrainWithoutACopyRefuses(t *testing.T) {
	r := newRig(t)
	r.ask("first", required("x"))
	r.advance(grains.DefaultLookupTimeout)
	r.want("first refused x=0?", 1)

	r.ask("second", required("x")) // it waits although the read is overdue
	r.want("", 1)
	r.answer("x", 0)
	r.want("second x=0", 0)

	r.advance(time.Minute)
	r.ask("third", required("x")) // a copy of the empty state is a copy
	r.advance(grains.DefaultLookupTimeout)
	r.want("third x=0?", 1)

	r.admit("merged", batch(r.event("a", of("y", 0)), r.event("b", required("y"))))
	r.fail("y", actors.LogicMissing)
	r.want("merged refused y=0?", 1)
}

func TestVersionThatDoesNotRunRequiresNothing(t *testing.T) {
	r := newRig(t)
	r.active = 1
	r.ask("e", required("x"))
	r.advance(grains.DefaultLookupTimeout)
	r.want("e v1=0? x=0?", 2)
}

func TestKeptCopyFollowsChangesAndOutlastsOthers(t *testing.T) {
	r := newRig(t)
	r.keep(keptIndex(), 1)
	r.answer("index", 2)
	r.keep(keptIndex(), 1)
	r.answer("a0", 1)
	r.advance(keepAge - ms)
	r.keep(keptIndex(), 0)
	r.want("", 0)

	r.advance(ms)
	r.keep(keptIndex(), 0)
	r.answer("index", 2)
	r.answer("a0", 7)
	r.reader.cache.DeleteFunc(func(cacheKey) bool { return true })
	r.advance(time.Hour)
	r.ask("e", required("a0"))
	r.advance(grains.DefaultLookupTimeout)
	r.want("e a0=7?", 1)

	r.answer("a0", 7)
	r.keep(keptIndex(), 0)
	r.answer("index", 1)
	r.keep(keptIndex(), 0)
	if state, _ := r.reader.Last(of("a0", 0).Grain); state != nil || len(r.reader.kept) != 1 {
		t.Errorf("a grain that left the index has the copy %v; %d are kept", state, len(r.reader.kept))
	}
}

func TestKeepTakesOverAnExistingCopy(t *testing.T) {
	r := newRig(t)
	r.ask("e", required("x"))
	r.answer("x", 3)
	r.keep(of("x", 0), 0)
	r.ask("f", required("x"))
	r.want("e x=3, f x=3", 0)
}

func TestKeepLoadsInStepsPastUnavailableGrains(t *testing.T) {
	const grains = loadsPerSweep + 4
	r := newRig(t)
	r.keep(keptIndex(), 1)
	r.answer("index", grains+1)
	r.keep(keptIndex(), grains)
	r.want("", loadsPerSweep)
	r.keep(keptIndex(), grains)
	r.want("", grains)
}

func TestKeepDoesNotAwaitWhatCannotBeCopied(t *testing.T) {
	r := newRig(t)
	r.keep(of("x", 0), 1)
	r.fail("x", actors.LogicMissing)
	r.keep(of("x", 0), 0)
	r.want("", 0)
	r.advance(keepAge)
	r.keep(of("x", 0), 0)
	r.answer("x", 1)

	r.reader.keptCopies.Put(cacheKey{}, &cached{}, keptBytes-maxCached/2)
	r.keep(of("y", 0), 0)
	r.want("", 0)
}

func (r *rig) wantRefusal(cause string) {
	r.t.Helper()
	if r.refusal == nil || !strings.Contains(r.refusal.Error(), cause) {
		r.t.Errorf("the refusal %v does not name %q", r.refusal, cause)
	}
}

func TestOutageOfARequiredGrainParksNothing(t *testing.T) {
	r := newRig(t)
	r.ask("first", required("x"))
	r.advance(hedgeAfter)
	r.want("first refused x=0?", 1)
	r.ask("second", required("x"))
	r.fail("x", actors.NoLeader) // this read has a successor already
	r.ask("third", required("x"))
	r.want("third refused x=0?", 1)
	r.wantRefusal("no leader")
	r.answer("x", 1)
	r.want("second x=1", 0)
}

func TestUnansweredRequiredGrainParksOnlyTheFirstBulkBatch(t *testing.T) {
	r := newRig(t)
	bulk := func(name string) {
		b := batch(r.event(name, required("x")))
		b.Bulk = true
		r.admit(name, b)
	}
	bulk("first")
	r.advance(grains.MaxLookupTimeout)
	bulk("second")
	r.want("first refused x=0?, second refused x=0?", 2)
}

func TestRefusalSaysWhyTheReadFailed(t *testing.T) {
	r := newRig(t)
	r.ask("e", required("x"))
	r.reads[0].Why = "bad checksum at seq 7"
	r.fail("x", actors.Corrupt)
	r.wantRefusal("bad checksum at seq 7")
}

func TestGrainThatIsRequiredInALaterStep(t *testing.T) {
	r := newRig(t)
	head := of("head", time.Hour)
	head.Then = func(string, proto.Message, proto.Message) []grains.Lookup { return []grains.Lookup{required("x")} }
	r.ask("parked", head, of("x", 0))
	r.answer("head", 1)
	r.fail("x", actors.NoLeader)
	r.advance(grains.DefaultLookupTimeout)
	r.want("parked refused head=1 x=0?", 1)
	r.ask("direct", head, of("x", 0))
	r.want("direct refused head=1 x=0?", 1)
}

func (r *rig) hasCopy(key string) bool {
	state, _ := r.reader.Last(of(key, 0).Grain)
	return state != nil
}

func TestOverflowDisplacesNoKeptCopy(t *testing.T) {
	r := newRig(t)
	r.keep(keptIndex(), 1)
	r.answer("index", 3)
	r.keep(keptIndex(), 2)
	r.answer("a0", 1)
	r.reader.keptCopies.Put(cacheKey{}, &cached{}, r.reader.keptCopies.Free())
	r.answer("a1", 1)
	r.keep(keptIndex(), 0)
	if !r.hasCopy("index") || !r.hasCopy("a0") || !r.hasCopy("a1") {
		t.Fatal("the overflow lost a copy")
	}

	r.reader.keptCopies.Delete(cacheKey{})
	r.advance(keepAge)
	r.keep(keptIndex(), 0)
	r.answer("a1", 1)
	r.reader.cache.DeleteFunc(func(cacheKey) bool { return true })
	if !r.hasCopy("a1") {
		t.Error("the copy did not return to the kept ones")
	}
}

func TestKeepFollowsAGrainThatLostItsCopy(t *testing.T) {
	r := newRig(t)
	r.keep(keptIndex(), 1)
	r.answer("index", 2)
	r.keep(keptIndex(), 1)
	r.answer("a0", 1)
	r.reader.keptCopies.Delete(cacheKey{grain: keptIndex().Grain})
	r.advance(keepAge)
	r.keep(keptIndex(), 0)
	if !r.hasCopy("a0") {
		t.Fatal("the copy was dropped")
	}
	r.want("", 2)
}

func TestKeepDropsReplacedImmutableGrains(t *testing.T) {
	r := newRig(t)
	for _, key := range []string{"replaced", "current"} {
		part := grains.Lookup{Grain: of(key, 0).Grain, Immutable: true}
		r.keep(part, 1)
		r.answer(key, 1)
	}
	r.reader.Keep(nil)
	if free := r.reader.immutable.Free(); free != immutableBytes {
		t.Errorf("%d bytes are still in use", immutableBytes-free)
	}
}

// waitsBesideKeep sends occasional events whose kept grain takes 300 ms to read, and counts those that wait.
func waitsBesideKeep(t *testing.T, lag time.Duration) (waits int) {
	const step, readSteps = 20 * ms, 15
	r, reading := newRig(t), 0
	for i := range 2000 {
		if i%37 == 0 && i%5 < 3 {
			e := r.event("e", of("x", time.Second))
			e.Time = epoch*1000 + (r.now - lag).Nanoseconds()
			r.admit("e", batch(e))
			if !r.queue.Empty() {
				waits++
			}
		}
		if r.now%KeepInterval == 0 {
			r.reader.Keep([]grains.Lookup{of("x", 0)})
		}
		r.advance(step)
		reading += len(r.reads)
		if reading == readSteps {
			reading = 0
			r.answer("x", 1)
		}
	}
	return waits
}

func TestKeptCopyServesOccasionalLiveEvents(t *testing.T) {
	if waits := waitsBesideKeep(t, 3*time.Second); waits != 1 {
		t.Errorf("%d live events waited, want only the first", waits)
	}
	if waits := waitsBesideKeep(t, time.Hour); waits < 10 {
		t.Errorf("only %d events of a backlog waited, although their time had passed the copy's", waits)
	}
}
