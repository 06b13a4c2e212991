package persistence

import (
	"bytes"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/internal/entry"
)

// dump lists the keys of a shard with their values.
func dump(t failer, s *Store, shard uint64) (keys []string) {
	t.Helper()
	lower, upper := span(shard)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for it.First(); it.Valid(); it.Next() {
		keys = append(keys, hex.EncodeToString(it.Key()[8:])+" = "+hex.EncodeToString(it.Value()))
	}
	if err := it.Error(); err != nil {
		t.Fatal(err)
	}
	return keys
}

// imaged is what an image at an index must hold of the keys of its shard.
func imaged(keys []string, index uint64) (in []string) {
	for _, k := range keys {
		if hard := k[:2] == "02"; !hard && (k[:2] != "01" || k[:18] <= hex.EncodeToString(logKey(nil, 1, index)[8:])) {
			in = append(in, k)
		}
	}
	return in
}

func hardKey(term, vote, commit uint64) string {
	return "02 = " + hex.EncodeToString(appendUvs(nil, term, vote, commit))
}

// chunks writes an image.
func chunks(t failer, s *Store, shard uint64) (all [][]byte) {
	t.Helper()
	m, err := s.Image(shard)
	if err != nil {
		t.Fatal(err)
	}
	err = m.Write(func(c []byte) error {
		all = append(all, bytes.Clone(c))
		return nil
	})
	if err = errors.Join(err, m.Close()); err != nil {
		t.Fatal(err)
	}
	return all
}

// receive takes an image in, but does not install it.
func receive(s *Store, shard uint64, all [][]byte) (*Incoming, error) {
	in, err := s.NewIncoming(shard)
	if err != nil {
		return nil, err
	}
	for _, c := range all {
		if err := in.Write(c); err != nil {
			return in, err
		}
	}
	return in, nil
}

// leftovers lists what is in the folder of images that are received.
func leftovers(t failer, s *Store) []string {
	t.Helper()
	names, err := s.fs.List(s.fs.PathJoin(s.dir, incomingDir))
	if err != nil && !strings.Contains(err.Error(), "not exist") {
		t.Fatal(err)
	}
	return names
}

// TestImageRoundTrip: wherever a shard is, its image is what it was at its last checkpoint, and installed, over nothing or
// over another past of the shard, it gives the same log and index.
func TestImageRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		s := openStore(t, vfs.NewMem())
		defer s.Close()
		s.imageTable = rapid.SampledFrom([]uint64{1, imageTable}).Draw(t, "size of a table")
		s.imageRead = rapid.SampledFrom([]time.Duration{0, imageRead}).Draw(t, "time of an iterator")
		a := newAuthor(t)
		l := openLog(t, s)
		x := ask(s)
		var at uint64
		for range rapid.IntRange(1, 30).Draw(t, "steps") {
			e := a.write(t)
			put(t, s, l, e)
			apply(t, x, e)
			l.Applied(e.GetIndex())
			if rapid.IntRange(0, 3).Draw(t, "checkpoint") == 0 {
				if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
					t.Fatal(err)
				}
				at = e.GetIndex()
			}
		}
		if at == 0 {
			if _, err := s.Image(1); !errors.Is(err, ErrNoImage) {
				t.Fatalf("an image of nothing: %v", err)
			}
			return
		}
		m, err := s.Image(1)
		if err != nil {
			t.Fatal(err)
		}
		want := imaged(dump(t, s, 1), at)
		// what comes later is not in it
		e := a.write(t)
		put(t, s, l, e)
		for _, e := range a.entries {
			if applied, _ := x.Applied(); e.GetIndex() > applied {
				apply(t, x, e)
			}
		}
		if err := x.Checkpoint(1, x.LastTime()-idWindow); err != nil {
			t.Fatal(err)
		}
		var all [][]byte
		if err := m.Write(func(c []byte) error { all = append(all, bytes.Clone(c)); return nil }); err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}

		other := openStore(t, vfs.NewMem())
		defer other.Close()
		term, vote := rapid.Uint64Range(0, 2).Draw(t, "term"), rapid.Uint64Range(0, 2).Draw(t, "vote")
		if term == 0 {
			vote = 0
		}
		if rapid.Bool().Draw(t, "another past") && term > 0 {
			b := other.NewBatch()
			for _, k := range [][]byte{logKey(nil, 1, 1), append(key(1, keyHead), "\x00k\x00gone"...), append(key(1, keyDead), 1), key(1, keyOutbox)} {
				if err := b.Set(k, entry.AppendFrame(nil, 1, 1, 0, 0, nil), nil); err != nil {
					t.Fatal(err)
				}
			}
			if err := b.Set(key(1, keyHard), appendUvs(nil, term, vote, 0), nil); err != nil {
				t.Fatal(err)
			}
			if err := b.Commit(pebble.NoSync); err != nil {
				t.Fatal(err)
			}
			if rapid.Bool().Draw(t, "in a table") {
				if err := other.db.Flush(); err != nil {
					t.Fatal(err)
				}
			}
		}
		beside := key(2, keyHead)
		if err := other.db.Set(beside, []byte("beside"), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		in, err := receive(other, 1, all)
		if err != nil {
			t.Fatal(err)
		}
		if err := in.Install(term, vote); err != nil {
			t.Fatal(err)
		}
		hard := hardKey(1, 0, at)
		if term >= 1 {
			hard = hardKey(term, vote, at)
		}
		got := dump(t, other, 1)
		want = append(want, hard)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("term %d vote %d: it gives\n%s\nwant\n%s", term, vote, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if v, err := other.get(beside); err != nil || string(v) != "beside" {
			t.Fatalf("the shard beside it has %q %v", v, err)
		}
		if names := leftovers(t, other); len(names) != 0 {
			t.Fatalf("left: %v", names)
		}
		// opened and fed with what comes behind it, it is the other
		l2, err := other.OpenLog(1, 9)
		if err != nil {
			t.Fatal(err)
		}
		if last, _ := l2.LastIndex(); last != at {
			t.Fatalf("the log ends at %d, want %d", last, at)
		}
		x2, err := other.OpenIndex(1, 9)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range a.entries[at:] {
			put(t, other, l2, e)
			apply(t, x2, e)
		}
		if err := x2.Checkpoint(1, x2.LastTime()-idWindow); err != nil {
			t.Fatal(err)
		}
		a.compare(x2)
		if g, w := derived(t, other, x2.LastTime()), derived(t, s, x.LastTime()); !slices.Equal(g, w) {
			t.Fatalf("later the keys are\n%s\nwant\n%s", strings.Join(g, "\n"), strings.Join(w, "\n"))
		}
	})
}

// big makes a shard with many grains and a log of n entries.
func big(t failer, s *Store, shard uint64, n, perEntry int) (last uint64) {
	t.Helper()
	l, err := s.OpenLog(shard, 1)
	if err != nil {
		t.Fatal(err)
	}
	x, err := s.OpenIndex(shard, 1)
	if err != nil {
		t.Fatal(err)
	}
	random := newRand(shard)
	at, _ := x.Applied()
	prev := x.LastData()
	for i := range n {
		index, typ, term := at+uint64(i)+1, raftpb.EntryNormal, uint64(1)
		var b entry.Builder
		b.Reset(int64(index))
		for j := range perEntry {
			payload := make([]byte, 100)
			for k := range payload {
				payload[k] = byte(random.Uint32() & 31)
			}
			b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: fmt.Appendf(nil, "grain-%d-%d", index, j), Seq: 1, Time: int64(index), Event: "e", Payload: payload})
		}
		e := &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: b.Close(entry.Header{Lineage: shard, Term: 1, Index: index, Previous: prev})}
		prev, last = index, index
		put(t, s, l, e)
		apply(t, x, e)
		l.Applied(index)
	}
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	return last
}

// TestImageOfManyTables: an image of more than one table's size comes in several, none of which is much larger, and is
// whole at its end.
func TestImageOfManyTables(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	source.imageTable = 64 << 10
	last := big(t, source, 1, 100, 50)
	all := chunks(t, source, 1)
	tables, size := 0, 0
	for _, c := range all {
		switch c[0] {
		case chunkData:
			size += len(c) - 1
		case chunkTable:
			if tables++; size > 80<<10 {
				t.Errorf("table %d has %d bytes", tables, size)
			}
			size = 0
		}
	}
	if tables < 4 {
		t.Errorf("%d tables", tables)
	}
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	in, err := receive(s, 1, all)
	if err == nil {
		err = in.Install(0, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	want := append(imaged(dump(t, source, 1), last), hardKey(1, 0, last))
	slices.Sort(want)
	if got := dump(t, s, 1); !slices.Equal(got, want) {
		t.Error("the image is another")
	}
}

// TestImageLetsMemoryGo: an image does not keep what was in memory when it began. Pebble uses that again, and would take other memory with all
// commits waiting.
func TestImageLetsMemoryGo(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	s.imageTable, s.imageRead = 64<<10, 0
	big(t, s, 1, 100, 50)
	m, err := s.Image(1)
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	var tables, unused int64
	err = m.Write(func(c []byte) error {
		if c[0] != chunkTable {
			return nil
		}
		if tables++; tables > 2 {
			unused = max(unused, s.db.Metrics().MemTable.ZombieCount)
			return nil
		}
		return s.db.Flush()
	})
	if err != nil {
		t.Fatal(err)
	}
	if tables < 4 || unused > 1 { // one waits to be used again
		t.Errorf("behind two flushes during an image of %d tables, Pebble had %d pieces of memory that it did not write to", tables, unused)
	}
}
