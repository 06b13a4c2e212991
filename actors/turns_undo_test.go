package actors_test

import (
	"cmp"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
)

// purse is a cart that changes its state before it checks. It counts the calls of its handler.
func purse(calls *int) grains.Kind[*probev1.Reply] {
	run := func(t *grains.Turn, s *probev1.Reply, e *probev1.Passed) error {
		*calls++
		verb, arg, _ := strings.Cut(e.GetToken(), " ")
		n, _ := strconv.Atoi(arg)
		s.Count += uint64(n)
		switch verb {
		case "size":
			s.By = strings.Repeat("x", n)
		case "reject":
			t.Send("cart/witness", command("add 1"))
			return fmt.Errorf("checking: %w", grains.Reject("as told"))
		case "fail":
			return errors.New("as told")
		case "panic":
			panic("as told")
		case "delete":
			t.Delete()
		}
		return nil
	}
	serve := func(_ *grains.Served, s *probev1.Reply, request []byte) ([]byte, error) {
		s.Count++
		if string(request) == "panic" {
			panic("as told")
		}
		return fmt.Append(nil, s.Count), nil
	}
	return grains.Kind[*probev1.Reply]{Name: "cart", Version: 1, Serve: serve,
		Handlers: grains.Handlers[*probev1.Reply]{grains.On(run)}}
}

func TestRefusedTurnsChangeNothing(t *testing.T) {
	outcomes := map[string]actors.Outcome{
		"reject": actors.Rejected, "fail": actors.DeadLettered, "panic": actors.DeadLettered}
	verbs := strings.Fields("add add add add add add add add reject reject reject reject reject size fail panic delete")
	for seed := range uint64(6) {
		random, kind := rand.New(rand.NewPCG(seed, 0)), purse(new(int))
		kind.RarelyUsed, kind.SnapshotEvery = seed%2 == 1, int(seed%3*4)
		r := newRig(t, kind, actors.Config{})
		var count uint64
		for range 100 {
			b, want := &actors.Batch{}, []actors.Outcome{}
			for range 1 + random.IntN(8) {
				verb, n := verbs[random.IntN(len(verbs))], uint64(1)<<random.IntN(15)
				b.Events = append(b.Events, r.event("a", command(fmt.Sprint(verb, " ", n))))
				want = append(want, cmp.Or(outcomes[verb], actors.Folded))
				switch verb {
				case "add", "size":
					count += n
				case "delete":
					count = 0
				}
			}
			r.step(b)
			for i, got := range b.Results {
				if got.Outcome != want[i] {
					t.Fatalf("seed %d: %v: %+v", seed, b.Events[i].Message, got)
				}
			}
			switch random.IntN(10) {
			case 0:
				r.restart(kind)
			case 1:
				r.wantServed(fmt.Sprint(count+1, ",,", count+1), "a x", "a panic", "a x")
			}
			r.wantCount("a", 0, count)
		}
		r.wantCount("witness", 0, 0)
	}
}

func TestRejectionKeepsJournaledValues(t *testing.T) {
	evaluations := uint64(0)
	evaluate := func(_ *grains.Reader, s *probev1.Reply, e *probev1.Passed) (*probev1.Append, error) {
		if e.Token == "reject" {
			s.Count = 0
			return nil, grains.Reject("as told")
		}
		evaluations++
		return &probev1.Append{Value: evaluations}, nil
	}
	handle := func(_ *grains.Turn, s *probev1.Reply, _ *probev1.Passed, v *probev1.Append) error {
		s.Count, s.By = 10*s.Count+v.Value, strings.Repeat("x", 1000)
		return nil
	}
	none := func(string, *probev1.Passed) []grains.Lookup { return nil }
	r := newRig(t, grains.Kind[*probev1.Reply]{Name: "cart", Version: 1,
		Handlers: grains.Handlers[*probev1.Reply]{grains.OnRead(none, evaluate, handle)}}, actors.Config{})
	for range 2 {
		r.tell(actors.Folded, "a", "add", "add")
		r.tell(actors.Rejected, "a", "reject")
	}
	r.wantCount("a", 0, 1234)
}

// work is what a batch cost.
type work struct {
	calls              int
	entries, kibibytes uint64
}

// measure repeats some commands in one batch.
func measure(r *rig, calls *int, repeats int, commands ...string) work {
	b := &actors.Batch{}
	for i := range repeats * len(commands) {
		b.Events = append(b.Events, r.event("a", command(commands[i%len(commands)])))
	}
	var before, after runtime.MemStats
	*calls = 0
	entries := r.shard.Stats.Entries
	runtime.ReadMemStats(&before)
	r.step(b)
	runtime.ReadMemStats(&after)
	return work{*calls, r.shard.Stats.Entries - entries, (after.TotalAlloc - before.TotalAlloc) >> 10}
}

// A reload of these grains would replay over 5,000 turns, and allocate the state again.
func TestRejectionsAreCheap(t *testing.T) {
	for _, size := range []int{10, 512 << 10} {
		var calls int
		kind := purse(&calls)
		kind.SnapshotEvery = 100_000
		r := newRig(t, kind, actors.Config{})
		r.tell(actors.Folded, "a", fmt.Sprint("size ", size))
		if got := measure(r, &calls, 5000, "add 1"); got.calls != 5000 {
			t.Errorf("%d bytes: accepted events alone: %+v", size, got)
		}
		if got := measure(r, &calls, 1, "reject 1"); size == 10 && got.calls != 1 {
			t.Errorf("the first rejection of a tiny state: %+v", got)
		}
		if got := measure(r, &calls, 500, "reject 1"); got.calls != 500 || got.entries != 1 || got.kibibytes > 16<<10 {
			t.Errorf("%d bytes: rejections alone: %+v", size, got)
		}
		got := measure(r, &calls, 200, "add 1", "add 1", "reject 1")
		if got.calls > 200*(2*2+1) || got.entries != 1 || got.kibibytes > 16<<10 {
			t.Errorf("%d bytes: an accepted event may run twice, and nothing more: %+v", size, got)
		}
		r.wantCount("a", 0, uint64(size+5400))
	}
}

func TestUndoLogCountsAsMemoryWhileItIsUsed(t *testing.T) {
	const size = 100_000
	r := newRig(t, purse(new(int)), actors.Config{})
	held := func() int64 {
		_, bytes := r.shard.Activations()
		return bytes
	}
	r.tell(actors.Folded, "a", fmt.Sprint("size ", size))
	alone := held()
	r.tell(actors.Rejected, "a", "reject 1")
	if held() < alone+size {
		t.Errorf("%d bytes with a copy, %d without", held(), alone)
	}
	r.tell(actors.Folded, "a", times(grains.DefaultSnapshotLimit+grains.DefaultSnapshotEvery+1, "add 1")...)
	if held() >= alone+size {
		t.Errorf("%d bytes long after the rejection, %d before it", held(), alone)
	}
}

func TestValidatesFirstSkipsTheUndo(t *testing.T) {
	var calls int
	kind := purse(&calls)
	kind.ValidatesFirst = true
	r := newRig(t, kind, actors.Config{})
	r.tell(actors.Folded, "a", "size 1000")
	if got := measure(r, &calls, 10, "add 1", "reject 100"); got.calls != 20 || got.entries != 1 {
		t.Errorf("%+v", got)
	}
	r.wantCount("a", 0, 2010) // the broken promise shows that nothing was compared
}

func TestPanicIsReportedWithItsPlace(t *testing.T) {
	r := newRig(t, purse(new(int)), actors.Config{})
	r.contains(r.tell(actors.DeadLettered, "a", "panic", "fail", "panic"), "undo_test.go:", "panicked: as told")
	r.wantServed(",", "a panic", "b panic")
	if len(r.seen.Panics) != 2 {
		t.Fatalf("want one report for each place, got %+v", r.seen.Panics)
	}
	for i, handler := range []string{"Passed", "Serve"} {
		r.contains(fmt.Sprint(r.seen.Panics[i]), "cart/a", handler, "undo_test.go:", "actors_test.")
	}

	r.tell(actors.Folded, "b", "add 1")
	broken := purse(new(int))
	broken.Handlers[0] = grains.On(func(*grains.Turn, *probev1.Reply, *probev1.Passed) error {
		panic(strings.Repeat("long ", 1000))
	})
	r.restart(broken)
	r.wantSuspended("b", "undo_test.go:")
}
