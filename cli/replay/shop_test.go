package replay_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/granary-dev/granary/cli/replay"
	probev1 "github.com/granary-dev/granary/proto/granary/probe/v1"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

// shop generates sales, and recounts what they come to without running a handler.
type shop struct {
	rand  *rand.Rand
	sales map[string][]*sale // of the tills that exist
	// booked and takings are what the wrong handler has sent to probe/sales.
	booked  uint64
	takings int64
}

func newShop() *shop { return &shop{rand: rand.New(rand.NewPCG(44, 1)), sales: map[string][]*sale{}} }

func (s *shop) sell(n int) (events []*v1.Event) {
	for range n {
		till := fmt.Sprint("till/", s.rand.IntN(60))
		e := &sale{Value: []uint64{0, 1, 1, 1, 1, 1, 1, 1, 2, 3, 5, unlucky}[s.rand.IntN(12)], Amount: 1 + s.rand.Int64N(120)}
		if s.sales[till] = append(s.sales[till], e); e.Value != 0 && e.Value != unlucky {
			s.booked, s.takings = s.booked+1, s.takings+e.Amount
		}
		events = append(events, event(till, e))
	}
	return events
}

func (s *shop) close(tills ...int) (events []*v1.Event) {
	for _, n := range tills {
		till := fmt.Sprint("till/", n)
		delete(s.sales, till)
		events = append(events, event(till, &probev1.Forget{}))
	}
	return events
}

// balances returns a till's balance under the wrong and the fixed handler.
func (s *shop) balances(till string) (wrong, fixed int64) {
	for _, e := range s.sales[till] {
		if e.Value != 0 && e.Value != unlucky {
			wrong += e.Amount
		}
		if e.Value <= maxQuantity {
			fixed += int64(e.Value) * e.Amount
		}
	}
	return wrong, fixed
}

// recount returns what the fixed handler changes.
func (s *shop) recount() (counts replay.Counts, want tally) {
	want = tally{}
	note := func(how string, categories ...string) {
		for _, c := range categories {
			want[c+" "+how]++
		}
	}
	for till, sales := range s.sales {
		counts.Grains++
		if wrong, fixed := s.balances(till); wrong != fixed {
			note("changed", "state")
		}
		for _, e := range sales {
			if e.Value == unlucky {
				continue
			}
			if counts.Events++; e.Value != 1 {
				counts.DifferingEvents++
			}
			switch large := e.Amount >= largeSale; {
			case e.Value == 1:
			case e.Value == 0:
				note("removed", "rejection")
				note("added", "reply", "send")
			case e.Value > maxQuantity:
				note("added", "rejection")
				if note("removed", "reply", "send"); large {
					note("removed", "message", "reminder")
				}
			case large:
				note("changed", "reply", "send", "message")
			default:
				if note("changed", "reply", "send"); int64(e.Value)*e.Amount >= largeSale {
					note("added", "message", "reminder")
				}
			}
		}
	}
	return counts, want
}

func expect(t testing.TB, what string, got result, counts replay.Counts, want tally) {
	t.Helper()
	if got.exit != 0 || got.Counts != counts || !maps.Equal(got.tally(), want) {
		t.Errorf("%s: exit %d\n got %+v %v\nwant %+v %v", what, got.exit, got.Counts, got.tally(), counts, want)
	}
}
