package segment

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// journal returns n entries from index 10 on, with turns and snapshots of the given number of grains.
func journal(n, grains int) (entries []Entry) {
	random := rand.New(rand.NewPCG(1, 2))
	seqs := map[int]uint64{}
	for i := range n {
		e := Entry{Index: uint64(10 + i), Term: uint64(1 + i/7)}
		now := int64(1e15 + 1000*i)
		var b entry.Builder
		b.Reset(now)
		for range 5 * min(i%7, 1) {
			g := random.IntN(grains)
			seqs[g]++
			r := entry.Record{Type: entry.Input, Kind: "cart", Key: fmt.Append(nil, "key-", g), Seq: seqs[g], Time: now,
				Event: "Added", Source: fmt.Sprint("source-", g), Payload: fmt.Appendf(nil, "\x0a\x10%016x", random.Uint64())}
			if g == 1 {
				r.Effects = []entry.Effect{{Type: entry.Publish, Stream: "orders", Event: "Ordered", Payload: r.Payload}}
			}
			r.Digest = r.OutcomeDigest()
			if b.Append(&r); r.Seq%4 == 0 {
				b.Append(&entry.Record{Type: entry.Snapshot, Kind: r.Kind, Key: r.Key, Seq: r.Seq, Time: now,
					Payload: r.Key, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1, Digest: 7}})
			}
		}
		if b.Len() > 0 {
			e.Data = b.Close(entry.Header{Lineage: 1, Term: e.Term, Index: e.Index, Previous: e.Index - 1})
		} else if i%2 == 1 {
			e.Type, e.Data = 2, []byte("configuration")
		}
		entries = append(entries, e)
	}
	return entries
}

func build(t testing.TB, blockBytes int, entries []Entry) ([]byte, Info) {
	var out bytes.Buffer
	w := NewWriter(&out)
	w.BlockBytes = blockBytes
	for _, e := range entries {
		if err := w.Add(e); err != nil {
			t.Fatal(err)
		}
	}
	info := must(w.Finish("1/a.seg"))
	return out.Bytes(), info
}

func storeOf(t testing.TB, data []byte) archive.Store {
	store := archive.NewDir(vfs.NewMem(), "/")
	if err := archive.PutBytes(t.Context(), store, "1/a.seg", data); err != nil {
		t.Fatal(err)
	}
	return store
}

// readAll reads every section.
func readAll(t testing.TB, store archive.Store, info Info, cache *Cache) (entries []Entry, err error) {
	r, err := Open(t.Context(), store, info, cache)
	if err != nil {
		return nil, err
	}
	for e, err := range r.Entries(t.Context(), 0) {
		if err != nil {
			return entries, err
		}
		entries = append(entries, e)
	}
	for _, err := range r.Grains(t.Context()) {
		if err != nil {
			return entries, err
		}
	}
	_, err = r.Spans(t.Context())
	return entries, err
}

func sameEntry(a, b Entry) bool {
	return a.Index == b.Index && a.Term == b.Term && a.Type == b.Type && bytes.Equal(a.Data, b.Data) &&
		a.Rewritten == b.Rewritten && a.OriginalCRC == b.OriginalCRC
}

func wantEntries(t testing.TB, got, want []Entry) {
	t.Helper()
	if !slices.EqualFunc(got, want, sameEntry) {
		t.Fatalf("read %d entries that differ from the %d written", len(got), len(want))
	}
}

func records(e Entry) (all []entry.Record) {
	if e.HasRecords() {
		r := must(entry.Open(e.Data))
		all = make([]entry.Record, r.Count)
		for i := range all {
			must(r.Next(&all[i]))
		}
	}
	return all
}

func TestIndexFindsEveryRecord(t *testing.T) {
	entries := journal(1500, 900)
	data, info := build(t, 4096, entries)
	store := storeOf(t, data)
	wantEntries(t, must(readAll(t, store, info, nil)), entries)
	r := must(Open(t.Context(), store, info, nil))
	if r.Info() != info || info.First != 10 || info.Last != 1509 || info.MinTime != 1e15+1000 || len(r.pages) < 2 ||
		fmt.Sprint(r.Kinds(), r.Streams()) != "[cart] [orders]" {
		t.Fatalf("%+v, %d pages, kinds %v, streams %v", r.Info(), len(r.pages), r.Kinds(), r.Streams())
	}
	for _, e := range entries {
		for _, rec := range records(e) {
			g, _, err := r.Grain(t.Context(), append([]byte("\x00cart\x00"), rec.Key...))
			if !slices.ContainsFunc(g.Runs, func(run Run) bool {
				return run.Block == r.BlockOf(e.Index) && rec.Seq-run.First < run.Count &&
					(rec.Type != entry.Snapshot || run.Snapshot == rec.Seq)
			}) {
				t.Fatalf("%v %d of %s is not in %+v: %v", rec.Type, rec.Seq, rec.Key, g, err)
			}
		}
	}
	for prefix, want := range map[string]bool{"": true, "\x00cart\x00key-9": true, "\x00a": false, "\x00d": false} {
		if must(r.HasPrefix(t.Context(), prefix)) != want {
			t.Errorf("HasPrefix(%q) is not %v", prefix, want)
		}
	}
	for _, name := range []string{"", "\x00cart\x00key-1x", "z"} {
		if _, found, err := r.Grain(t.Context(), []byte(name)); found || err != nil {
			t.Errorf("Grain(%q) = %v, %v", name, found, err)
		}
	}
}

// The parts outside a selection are corrupt, so a reader that touches them fails.
func TestSelectionReadsOnlyItsParts(t *testing.T) {
	publish := []entry.Effect{{Type: entry.Publish, Stream: "orders", Event: "Ordered"}}
	all := []entry.Record{{Type: entry.Input, Kind: "cart", Key: []byte("a"), Seq: 1, Effects: publish},
		{Type: entry.Input, Kind: "user", Key: []byte("b"), Seq: 1},
		{Type: entry.Snapshot, Kind: "cart", Key: []byte("a"), Seq: 1, Snapshot: entry.SnapshotMeta{Chunk: 1, Chunks: 1}},
		{Type: entry.Session, Producer: "p"}}
	entries := []Entry{entryOf(1, all...), {Index: 2, Type: 2, Data: []byte("configuration")}}
	data, info := build(t, 1000, entries)
	cache := NewCache(1 << 20)
	for s, ordinals := range map[Selection][]int{{}: {0, 1, 2, 3}, {Kind: "cart"}: {0, 2}, {Kind: "user"}: {1},
		{Kind: "cart", NoSnapshots: true}: {0}, {NoSnapshots: true}: {0, 1, 3}, {Stream: "orders"}: {0}, {Kind: "x"}: {}} {
		intact := must(Open(t.Context(), storeOf(t, data), info, cache))
		damaged, want := bytes.Clone(data), records(entries[0])
		for i, p := range intact.blocks[0].parts {
			if !slices.Contains(ordinals, i) {
				damaged[p.offset]++
				want[i] = entry.Record{Type: entry.CompactionMark, Ordinal: uint32(i)}
			}
		}
		for _, r := range []*Reader{intact, must(Open(t.Context(), storeOf(t, damaged), info, nil))} {
			got := must(r.ReadBlock(t.Context(), 0, s))
			if !reflect.DeepEqual(records(got[0]), want) || !sameEntry(got[1], entries[1]) {
				t.Errorf("%+v: %+v", s, records(got[0]))
			}
		}
	}
}

func TestDamageIsNamedAndNeverServed(t *testing.T) {
	entries := journal(5, 3)
	data, info := build(t, 600, entries)
	intact := storeOf(t, data)
	other, _ := build(t, 600, journal(9, 3))
	stores := []archive.Store{archive.NewDir(vfs.NewMem(), "/"), storeOf(t, other)}
	for i := range data {
		if i%7 != 0 && i < len(data)-trailerBytes {
			continue
		}
		flipped := bytes.Clone(data)
		flipped[i] ^= 1 << (i % 8)
		stores = append(stores, storeOf(t, flipped), storeOf(t, data[:i]))
	}
	for i, store := range stores {
		cache := NewCache(1 << 20)
		got, err := readAll(t, store, info, cache)
		wantEntries(t, got, entries[:len(got)])
		for _, err := range []error{err, Verify(t.Context(), store, info), Copy(t.Context(), intact, store, info)} {
			if !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), info.Name) {
				t.Fatalf("damage %d: %v", i, err)
			}
		}
		wantEntries(t, must(readAll(t, intact, info, cache)), entries) // neither Copy nor the cache kept the damage
	}
	if err := errors.Join(Copy(t.Context(), stores[0], intact, info), Verify(t.Context(), stores[0], info)); err != nil {
		t.Fatal(err)
	}
}

func TestRewrite(t *testing.T) {
	entries := journal(60, 8)
	data, info := build(t, 2000, entries)
	for _, key := range []string{"key-1", "key-2"} {
		var out bytes.Buffer
		w, src := NewWriter(&out), must(Open(t.Context(), storeOf(t, data), info, nil))
		must(Rewrite(t.Context(), w, src, func(_ uint64, r *entry.Record) Action {
			if string(r.Key) == key {
				return Drop
			}
			return Keep
		}))
		info = must(w.Finish(info.Name))
		data = out.Bytes()
	}
	for i, e := range must(readAll(t, storeOf(t, data), info, nil)) {
		want := records(entries[i])
		for j, r := range want {
			if key := string(r.Key); key == "key-1" || key == "key-2" {
				want[j] = entry.Record{Type: entry.CompactionMark, Ordinal: r.Ordinal, Time: r.Time}
			}
		}
		if !reflect.DeepEqual(records(e), want) || bytes.Contains(e.Data, []byte("source-1")) {
			t.Fatalf("entry %d: %+v", e.Index, records(e))
		}
		old := entries[i].Data
		if e.Rewritten == bytes.Equal(e.Data, old) || e.Rewritten && !bytes.HasSuffix(old, e.OriginalCRC[:]) {
			t.Fatalf("entry %d lost its original checksum", e.Index)
		}
	}
	r := must(Open(t.Context(), storeOf(t, data), info, nil))
	if _, found, _ := r.Grain(t.Context(), []byte("\x00cart\x00key-1")); found || len(r.Streams()) > 0 {
		t.Fatal("the indexes still name the dropped records")
	}
}

func TestWriterRejectsBadEntries(t *testing.T) {
	for _, entries := range [][]Entry{{}, {{}}, {{Index: 1}, {Index: 3}}, {{Index: 1, Data: []byte("garbage")}}} {
		w := NewWriter(io.Discard)
		for _, e := range entries {
			_ = w.Add(e)
		}
		if _, err := w.Finish("a"); err == nil {
			t.Errorf("accepted %v", entries)
		}
	}
}

type meteredStore struct {
	archive.Store
	bytes int64
}

func (s *meteredStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	s.bytes += length
	return s.Store.Get(ctx, name, offset, length)
}

func TestReadsAndCacheAreBounded(t *testing.T) {
	entries := make([]Entry, 24)
	random := rand.NewChaCha8([32]byte{})
	for i := range entries {
		entries[i] = Entry{Index: uint64(i + 1), Type: 2, Data: make([]byte, i*30_000)}
		must(random.Read(entries[i].Data))
	}
	data, info := build(t, 1, entries)
	store, cache := &meteredStore{Store: storeOf(t, data)}, NewCache(2<<20)
	for _, limit := range []int64{3 * extentBytes, 0} {
		store.bytes = 0
		wantEntries(t, must(must(Open(t.Context(), store, info, cache)).ReadBlock(t.Context(), 6, Selection{})), entries[6:7])
		if store.bytes > limit {
			t.Fatalf("read %d bytes for one block, want at most %d", store.bytes, limit)
		}
	}
	wantEntries(t, must(readAll(t, store, info, cache)), entries)
	if size := cache.capacity - cache.items.Free(); size > 2<<20 || size < 1<<20 {
		t.Fatalf("the cache holds %d bytes", size)
	}
}
