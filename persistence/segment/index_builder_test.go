package segment

import (
	"fmt"
	"testing"

	"github.com/granary-dev/granary/internal/entry"
)

func TestIndexKeepsGrainsWithEqualHashesApart(t *testing.T) {
	b := indexBuilder{positions: map[uint64]int{}}
	for range 2 {
		for i, hash := range []uint64{7, 7, 8, 7} {
			name := fmt.Sprint("grain", i)
			if g := b.grain([]byte(name), hash); g != b.grains[i] || g.Name != name {
				t.Errorf("%s is indexed as %s", name, g.Name)
			}
		}
	}
	if len(b.grains) != 4 {
		t.Errorf("the index has %d grains, want 4", len(b.grains))
	}
}

func TestNewGrainsShareAllocations(t *testing.T) {
	records := make([]entry.Record, 5000)
	for i := range records {
		records[i] = entry.Record{Type: entry.Input, Kind: "card", Key: fmt.Append(nil, i), Seq: 1}
	}
	allocations := testing.AllocsPerRun(1, func() {
		b := indexBuilder{positions: map[uint64]int{}}
		for i := range records {
			b.add(0, 1, &records[i])
		}
	})
	if int(allocations) > len(records)/20 {
		t.Errorf("%d grains take %v allocations", len(records), allocations)
	}
}
