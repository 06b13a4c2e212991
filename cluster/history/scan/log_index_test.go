package scan

import (
	"testing"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/persistence"
)

func TestLogIndexServesScansAtOtherPlaces(t *testing.T) {
	place := func(index, data uint64) persistence.Place { return persistence.Place{Index: index, Data: data} }
	entry := func(index uint64, value columns.Fingerprint) logBlock {
		return logBlock{first: index, last: index, bytes: blockBytes, fields: [][]columns.Fingerprint{{value}}}
	}
	x := &logIndex{}
	x.extend(0, 0, place(35, 30), []logBlock{entry(10, 2), entry(20, 4), entry(30, 6)})
	x.extend(0, 0, place(15, 10), []logBlock{entry(10, 2)}) // a slower scan adds nothing
	check := func(at persistence.Place, upto uint64, value columns.Fingerprint, want logStep) {
		t.Helper()
		if got := x.next(at, upto, []probe{{value: value}}); got != want {
			t.Errorf("from %v up to %d: got %+v, want %+v", at, upto, got, want)
		}
	}
	check(place(0, 0), 40, 4, logStep{covered: true, first: 20, last: 20})
	check(place(20, 20), 40, 4, logStep{covered: true, end: place(35, 30)})
	check(place(36, 36), 40, 4, logStep{})

	// A scan that began before the index grew ends at its own index, and knows the Data there.
	check(place(0, 0), 25, 6, logStep{covered: true, first: 20, last: 20})
	check(place(20, 20), 25, 6, logStep{covered: true, end: place(25, 20)})

	// A scan that has not seen the floor rise must not skip the dropped blocks.
	size := x.extend(20, 35, place(35, 30), nil)
	check(place(0, 0), 40, 4, logStep{})
	if last := entry(30, 6); size != last.memory() {
		t.Errorf("the index keeps %d bytes for one block", size)
	}
}
