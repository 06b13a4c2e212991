package lookup

import (
	"fmt"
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
