package replay_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"

	"github.com/granary-dev/granary/cli/replay"
	"github.com/granary-dev/granary/internal/entry"
)

// endless is a source in which every till makes the same sale in each entry. It measures the heap after the last.
type endless struct {
	entries uint64
	heap    uint64
}

const endlessTills = 500

func (s *endless) Ranges(_ context.Context, _ string, all replay.Hashes) ([]replay.Range, error) {
	return []replay.Range{{Shard: 1, Hashes: all, End: s.entries}}, nil
}

func (s *endless) Read(_ context.Context, _ string, _ replay.Range,
	fn func(*entry.Reader) error) (c replay.Coverage, _ error) {
	var b entry.Builder
	e := event("", &sale{Value: 2, Amount: largeSale})
	for seq := uint64(1); seq <= s.entries; seq++ {
		b.Reset(0)
		for till := range endlessTills {
			b.Append(&entry.Record{Type: entry.Input, Kind: "till", Key: fmt.Append(nil, till), Seq: seq, Logic: 1,
				Event: e.Type, Payload: e.GetProtobuf()})
		}
		r, err := entry.Open(b.Close(entry.Header{Index: seq}))
		if err == nil {
			err = fn(r)
		}
		if err != nil {
			return c, err
		}
	}
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	s.heap = stats.HeapAlloc
	return c, nil
}

func TestMemoryDoesNotFollowHistory(t *testing.T) {
	catalog := tills(wrongSale, fixedSale)
	kind, _ := catalog.Kind("till")
	heapAfter := func(entries uint64) uint64 {
		source := &endless{entries: entries}
		report, err := replay.Run(t.Context(), source, replay.Options{Catalog: catalog, Kind: kind, Examples: 3})
		check(t, err)
		if report.DifferingEvents != entries*endlessTills {
			t.Fatalf("%+v", report.Counts)
		}
		return source.heap
	}
	// The margin is less than 6 bytes for each additional event.
	if short, long := heapAfter(20), heapAfter(200); long > short+512<<10 {
		t.Errorf("the heap grew from %d to %d bytes with ten times the events", short, long)
	}
}
