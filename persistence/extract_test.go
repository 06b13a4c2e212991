package persistence

import (
	"bytes"
	"fmt"
	"runtime"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/granary-dev/granary/internal/entry"
)

func TestGrainFetchCopiesOnlyTheGrain(t *testing.T) {
	const entries, keys = 40, 64
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	store, err := Open(Options{Dir: "data", FS: vfs.NewMem(), Shards: 1, OpenedBytes: 256 << 10})
	must(err)
	defer store.Close()
	log, err := store.OpenLog(1, 1)
	must(err)
	x, err := store.OpenIndex(1, 1)
	must(err)
	payload := func(index uint64, key int) []byte { return bytes.Repeat([]byte{byte(index), byte(key)}, 500) }
	for index := uint64(1); index <= entries; index++ {
		var b entry.Builder
		b.Reset(1)
		for key := range keys {
			b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: fmt.Append(nil, key), Seq: index, Time: 1,
				Back: min(index-1, 1), Payload: payload(index, key)})
		}
		e := &raftpb.Entry{Term: new(uint64(1)), Index: &index,
			Data: b.Close(entry.Header{Lineage: 1, Term: 1, Index: index, Previous: index - 1})}
		batch := store.NewBatch()
		must(log.Append(batch, []*raftpb.Entry{e}))
		must(batch.Commit(pebble.Sync)) // or the WAL would allocate during the measurement
		must(x.Apply(e, nil))
	}
	must(x.Checkpoint(0, 0))

	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for key := range keys {
		name, seen := fmt.Append(nil, key), 0
		must(Walk(x.Pins.GrainFetch(AppendGrain(nil, "", "k", name)), entries, "", "k", name,
			func(index uint64, found []entry.Record) bool {
				if r := found[0]; len(found) != 1 || r.Seq != index || r.Ordinal != uint32(key) ||
					!bytes.Equal(r.Payload, payload(index, key)) {
					t.Fatalf("key %d at index %d: %+v", key, index, found)
				}
				seen++
				return true
			}))
		if seen != entries {
			t.Fatalf("key %d has %d records", key, seen)
		}
	}
	runtime.ReadMemStats(&after)
	if n := (after.TotalAlloc - before.TotalAlloc) / (entries * keys); n > 8000 {
		t.Errorf("reading a record of 1,000 bytes allocates %d bytes", n)
	}
	d, err := x.Entries.Directory(1) // an outline is cached by now
	must(err)
	if d.All().Count != keys {
		t.Errorf("the whole entry has %d records, want %d", d.All().Count, keys)
	}
}
