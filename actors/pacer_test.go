package actors_test

import (
	"bytes"
	"strconv"
	"testing"

	"github.com/granary-dev/granary/actors"
)

type pacer struct {
	calls  bool
	grants int
}

func (p *pacer) Contended() bool { return p.calls }

func (p *pacer) Admit(int) bool {
	admitted := p.grants > 0
	p.grants = max(0, p.grants-1)
	return admitted
}

func newPacedRig(t *testing.T, p *pacer) *rig {
	r := newRig(t, cart(1), actors.Config{Pacer: p})
	for i := range 600 {
		r.tell(actors.Folded, strconv.Itoa(i), "add 1")
	}
	return r
}

func TestFloorStepsWaitForAdmission(t *testing.T) {
	p := &pacer{}
	r := newPacedRig(t, p)
	seal := func() uint64 {
		r.tell(actors.Folded, "a", "add 1")
		m, err := r.w.store.Manifest(1)
		r.must(err)
		end := r.shard.Applied()
		r.step(sealing(m, end))
		return end
	}
	expect := func(when string, least, most uint64) {
		r.step(actors.Idle{})
		r.step(actors.Checkpoint{})
		index, err := r.w.store.OpenIndex(1, 1)
		r.must(err)
		if floor := index.Floor().Index; floor < least || floor > most {
			t.Fatalf("%s: the floor is %d, want %d to %d", when, floor, least, most)
		}
	}
	first := seal()
	expect("beside turns", 0, 0)
	r.w.now += 2e6
	p.calls = true
	expect("beside calls", 0, 0)
	p.grants = 1
	expect("after one grant", 1, first-1)
	seal()
	third := seal()
	expect("with three segments waiting", first, third)
	last := seal()
	r.w.now += 2e6
	p.calls = false
	expect("when idle", last, last)
}

func TestScanStepsAreShortBesideCalls(t *testing.T) {
	p := &pacer{}
	r := newPacedRig(t, p)
	step := func(unpaced bool) (grains, costOfEach int) {
		q := &actors.StateScan{Kind: "cart", Limit: 2048, Project: bytes.Clone, Unpaced: unpaced}
		next, err := r.shard.ScanStates(q)
		r.must(err)
		if (q.Next == "") != (len(q.States) == 600) {
			t.Errorf("a page of %d grains continues at %q", len(q.States), q.Next)
		}
		return len(q.States), next.Cost / len(q.States)
	}
	all, cheap := step(false)
	p.calls = true
	few, costly := step(false)
	if all != 600 || few != 128 || costly < 8*cheap {
		t.Errorf("%d grains at %d bytes when idle, and %d at %d beside calls", all, cheap, few, costly)
	}
	grains, cost := step(true)
	if grains != all || cost != cheap {
		t.Errorf("an overdue query reads %d grains at %d bytes", grains, cost)
	}
}
