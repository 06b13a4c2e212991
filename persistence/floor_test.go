package persistence

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/datadir"
)

// scribe writes and applies the entries of shard 1.
type scribe struct {
	*Index
	t        testing.TB
	log      *Log
	time     int64
	sequence uint64
}

func newScribe(t testing.TB) *scribe {
	o := smallStore(vfs.NewMem())
	o.CacheBytes = 64 << 20
	s, err := Open(o)
	noError(t, err)
	t.Cleanup(func() { noError(t, s.Close()) })
	return &scribe{Index: ask(s), t: t, log: openLog(t, s), time: 1e15}
}

func (w *scribe) write(records ...entry.Record) {
	var b entry.Builder
	b.Reset(w.time)
	for _, r := range records {
		r.Time = w.time
		b.Append(&r)
	}
	h := entry.Header{Lineage: 1, Term: 1, Index: w.at.index + 1, Previous: w.at.lastData}
	e := raftEntry(h.Index, 1, string(b.Close(h)))
	put(w.t, w.store, w.log, e)
	w.log.Applied(h.Index)
	noError(w.t, w.Apply(e, nil))
}

func (w *scribe) change(c entry.ManifestChange) {
	w.write(entry.Record{Type: entry.Manifest, Payload: c.Append(nil)})
}

func oneSegment(name string, first, last uint64) []entry.Segment {
	return []entry.Segment{{Name: name, First: first, Last: last}}
}

// raise seals the log and raises the floor to its end.
func (w *scribe) raise() {
	m, last := w.Archive.Manifest(), w.at.index
	w.change(entry.ManifestChange{Version: m.Version, Add: oneSegment(fmt.Sprint(last), m.Sealed+1, last)})
	w.write(entry.Record{Type: entry.Floor, Seq: last})
}

// live gives a grain keys of every type, in place of those of the last call. All its data contains its key.
func (w *scribe) live(key string) {
	grain, data := AppendGrain(nil, "", "k", key), []byte(key)
	head, err := w.Heads.Get(grain)
	noError(w.t, err)
	seq := head.Seq
	w.sequence++
	records := []entry.Record{
		{Type: entry.Settlement, Seq: seq},
		{Type: entry.Input, Seq: seq + 1, ID: bigEndian(seq), Reply: data, Effects: []entry.Effect{{Type: entry.Defer},
			{Type: entry.Cancel, Timer: seq}, {Type: entry.Remind, Timer: seq + 2, Due: w.time, Payload: data}}},
		{Type: entry.Answer, Seq: seq + 1},
		{Type: entry.Snapshot, Seq: seq + 1, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1}},
		{Type: entry.DeadLetter, Seq: seq + 2, Reason: data, Producer: "p", Sequence: w.sequence},
	}
	for i := range records {
		records[i].Kind, records[i].Key, records[i].Payload = "k", data, data
	}
	w.write(records...)
	w.Heads.PutState(grain, head, State{Seq: seq + 2, Data: data}, false)
}

func (w *scribe) mentions(text string) bool {
	return slices.ContainsFunc(keysOf(w.t, w.store, 1), func(e kv) bool {
		return bytes.Contains(append(e.k, e.v...), []byte(text))
	})
}

func TestManifestIgnoresChangesThatDoNotFit(t *testing.T) {
	w := newScribe(t)
	for range 10 {
		w.live("a")
	}
	w.change(entry.ManifestChange{Add: slices.Concat(oneSegment("a", 1, 2), oneSegment("b", 3, 4), oneSegment("c", 5, 6))})
	for _, floor := range []uint64{4, 3, 7} {
		if w.write(entry.Record{Type: entry.Floor, Seq: floor}); w.Floor().Index != 4 {
			t.Fatalf("a floor record for %d left the floor at %d", floor, w.Floor().Index)
		}
	}
	for name, c := range map[string]entry.ManifestChange{
		"stale":               {Add: oneSegment("d", 7, 8)},
		"gap":                 {Version: 1, Add: oneSegment("d", 8, 8)},
		"overlap":             {Version: 1, Add: oneSegment("d", 6, 8)},
		"overlap with next":   {Version: 1, Remove: []string{"a"}, Add: oneSegment("d", 1, 3)},
		"not applied":         {Version: 1, Add: oneSegment("d", 7, 99)},
		"name taken":          {Version: 1, Add: oneSegment("a", 7, 8)},
		"unknown":             {Version: 1, Remove: []string{"d"}},
		"removal above floor": {Version: 1, Remove: []string{"c"}},
		"erasure above floor": {Version: 1, ErasedThrough: 5},
	} {
		if w.change(c); w.Archive.Manifest().Version != 1 {
			t.Fatalf("%s: the change took effect", name)
		}
	}
	w.change(entry.ManifestChange{Version: 1, Remove: []string{"a", "b"}, Add: oneSegment("ab", 1, 4)})
	stored, err := w.store.Manifest(1)
	noError(t, err)
	want := slices.Concat(oneSegment("ab", 1, 4), oneSegment("c", 5, 6))
	if !slices.Equal(stored.Segments, want) || !reflect.DeepEqual(stored, w.Archive.Manifest()) {
		t.Fatalf("stored %+v, in memory %+v", stored, w.Archive.Manifest())
	}
}

func TestUnsealedBytesDoNotDependOnTables(t *testing.T) {
	w := newScribe(t)
	for i := range 200 {
		w.write(entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Seq: uint64(i + 1),
			Payload: make([]byte, 1000+i)})
	}
	noError(t, w.writeThrough())
	inMemtable := ask(w.store).Local.UnsealedBytes()
	noError(t, w.store.db.Flush())
	inTable, written := ask(w.store).Local.UnsealedBytes(), w.Local.UnsealedBytes()
	if inMemtable != inTable || inTable < written*95/100 || inTable > written*105/100 {
		t.Errorf("estimated %d bytes before a flush and %d after it, want about %d", inMemtable, inTable, written)
	}
}

func TestKeysDoNotGrowWithHistory(t *testing.T) {
	w := newScribe(t)
	count := func(rounds int) map[byte]int {
		for range rounds {
			w.time += bucketMicros
			for i := range 20 {
				w.live(fmt.Sprint(i))
			}
			w.raise()
			noError(t, errors.Join(w.Truncate(math.MaxUint64), w.Checkpoint(0, w.time-bucketMicros)))
		}
		byType := map[byte]int{}
		for _, e := range keysOf(t, w.store, 1) {
			byType[e.k[8]]++
		}
		delete(byType, keySegment)
		return byType
	}
	if short, long := count(5), count(45); !reflect.DeepEqual(short, long) {
		t.Fatalf("keys by type: %v, and with ten times the history %v", short, long)
	}
}

const secret = "Zq8vN3xKw7"

// leaks returns the files that contain the secret.
func (w *scribe) leaks() []string {
	names, err := w.store.files("")
	noError(w.t, err)
	return slices.DeleteFunc(names, func(name string) bool {
		data, _ := datadir.Dir{FS: w.store.fs, Path: w.store.dir}.ReadFile(name)
		return !bytes.Contains(data, []byte(secret))
	})
}

func TestPurgeRewritesTablesSharedWithADroppedShard(t *testing.T) {
	w := newScribe(t)
	w.live(secret)
	w.raise()
	noError(t, errors.Join(w.store.Purge(t.Context()), w.store.drop(1, 1, 0)))
	if len(w.leaks()) == 0 {
		t.Fatal("no table is shared")
	}
	if noError(t, w.store.Purge(t.Context(), 1)); len(w.leaks()) > 0 {
		t.Fatalf("the dropped shard is still in %v", w.leaks())
	}
	noError(t, w.store.Purge(t.Context()))
}

func TestDeletedGrainLeavesEveryFile(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		w := newScribe(t)
		w.live("neighbor")
		w.live(secret)
		if w.raise(); compacted {
			noError(t, w.store.Purge(t.Context()))
			w.live(secret) // not checkpointed
		}
		head, err := w.Heads.Get(AppendGrain(nil, "", "k", secret))
		noError(t, err)
		w.write(entry.Record{Type: entry.Tombstone, Kind: "k", Key: []byte(secret), Seq: head.Seq + 1})
		w.raise()
		w.change(entry.ManifestChange{Version: 2, ErasedThrough: w.Floor().Index})
		noError(t, w.Truncate(math.MaxUint64))
		if w.mentions(secret) || !w.mentions("neighbor") || w.DeadLetters.Count() != 1 || len(w.leaks()) == 0 {
			t.Fatalf("%d dead letters, files %v, keys %q", w.DeadLetters.Count(), w.leaks(), keysOf(t, w.store, 1))
		}
		noError(t, w.store.Purge(t.Context(), 1))
		if found := w.leaks(); len(found) > 0 {
			t.Fatalf("the deleted grain is still in %v", found)
		}
	}
}

func TestPruningDropsTheOtherHalf(t *testing.T) {
	w := newScribe(t)
	kept := 0
	for i := range pruneHeads + 50 {
		if key := fmt.Sprint("kept", i); GrainHash("", "k", key) < 1<<63 {
			w.live(key)
			kept++
		}
		if key := fmt.Sprint("moved", i); GrainHash("", "k", key) >= 1<<63 {
			w.live(key)
		}
	}
	w.raise()
	split := entry.Division{Shard: 3, Middle: 1 << 63, Last: math.MaxUint64}
	w.write(entry.Record{Type: entry.Split, Payload: split.Append(nil)})
	steps := 0
	for ; w.Splits.NeedsPruning(); steps++ {
		w.write(entry.Record{Type: entry.Prune})
		w.Index = ask(w.store)
	}
	noError(t, w.Truncate(math.MaxUint64))
	if steps != 2 || w.mentions("moved") || w.DeadLetters.Count() != kept {
		t.Fatalf("%d steps; other half left: %t; %d of %d dead letters", steps, w.mentions("moved"),
			w.DeadLetters.Count(), kept)
	}
}

func TestRaftReadsDuringTruncation(t *testing.T) {
	w := newScribe(t)
	for range 200 {
		w.live("a")
	}
	w.raise()
	var truncating sync.WaitGroup
	defer truncating.Wait()
	truncating.Go(func() {
		for index := range uint64(201) {
			if err := w.Truncate(index); err != nil {
				t.Error(err)
			}
		}
	})
	for first := uint64(0); first <= 200 && !t.Failed(); {
		first, _ = w.log.FirstIndex()
		_, termErr := w.log.Term(first)
		_, entriesErr := w.log.Entries(first, first+2, math.MaxUint64)
		for _, err := range []error{termErr, entriesErr} {
			if err != nil && !errors.Is(err, raft.ErrCompacted) {
				t.Fatal(err)
			}
		}
	}
	truncating.Wait()
	for _, log := range []*Log{w.log, openLog(t, w.store)} {
		if first, _ := log.FirstIndex(); first != 201 || !log.Has(200, 1) {
			t.Fatalf("the log starts at %d, or has lost the term before that", first)
		}
	}
}

func TestTruncationWaitsForRaft(t *testing.T) {
	w := newScribe(t)
	w.live("a")
	w.live("a")
	w.raise()
	w.log.start.applied.Store(1)
	if noError(t, w.Truncate(math.MaxUint64)); w.Truncated() != 1 {
		t.Fatalf("truncated to %d, although Raft has applied only 1", w.Truncated())
	}
}

func TestRaftSnapshotOfTruncatedShard(t *testing.T) {
	w := newScribe(t)
	w.live("a")
	w.raise()
	noError(t, w.Truncate(math.MaxUint64))
	to := newScribe(t).store
	in, err := receive(to, 1, chunks(t, w.store, 1))
	noError(t, errors.Join(err, in.Install(1, 1)))
	if !slices.Equal(dump(t, to, 1), dump(t, w.store, 1)) || to.Identity().Format != floorFormat {
		t.Fatalf("the keys differ, or the receiver has format %d", to.Identity().Format)
	}
	if id, err := to.LastReplica(1, func(uint64) bool { return true }); id != 1 || err != nil {
		t.Fatalf("last replica %d, %v", id, err)
	}
}
