package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/internal/entry"
)

func raftEntry(index, term uint64, data string) *raftpb.Entry {
	typ := raftpb.EntryNormal
	return &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: []byte(data)}
}

func openLog(t failer, s *Store) *Log {
	t.Helper()
	l, err := s.OpenLog(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// TestLogIsWhatWasAppended: however appends, overwrites, restarts and the shard's progress follow each other, the log
// holds the entries of a plain slice.
func TestLogIsWhatWasAppended(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewMem()
		s := openStore(t, fs)
		defer func() { _ = s.Close() }()
		l := openLog(t, s)
		x, err := s.OpenIndex(1, 1)
		if err != nil {
			t.Fatal(err)
		}
		var model []*raftpb.Entry // model[i] has index i+1
		term, applied, stored := uint64(1), 0, 0
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0, 1, 2:
				first := len(model)
				if rapid.IntRange(0, 3).Draw(t, "overwrite") == 0 {
					term++
					first = rapid.IntRange(applied, len(model)).Draw(t, "first")
				}
				var entries []*raftpb.Entry
				for i := range rapid.IntRange(1, 5).Draw(t, "entries") {
					entries = append(entries, raftEntry(uint64(first+i+1), term, ""))
				}
				model = append(model[:first:first], entries...)
				b := s.NewBatch()
				if err := l.Append(b, entries); err != nil {
					t.Fatal(err)
				}
				if err := l.SetHard(b, term, 1, uint64(applied)); err != nil {
					t.Fatal(err)
				}
				if err := b.Commit(pebble.NoSync); err != nil {
					t.Fatal(err)
				}
			case 3: // the shard takes entries in
				for n := rapid.IntRange(0, len(model)-applied).Draw(t, "apply"); n > 0; n-- {
					apply(t, x, model[applied])
					applied++
				}
				l.Applied(uint64(applied))
			case 4:
				if err := x.Checkpoint(0, 0); err != nil {
					t.Fatal(err)
				}
				stored = applied
			case 5:
				if rapid.Bool().Draw(t, "reopen the store") {
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					s = openStore(t, fs)
				}
				l = openLog(t, s)
				if x, err = s.OpenIndex(1, 1); err != nil {
					t.Fatal(err)
				}
				applied = stored
				hard, conf, err := l.InitialState()
				if err != nil || hard.GetCommit() < uint64(applied) || len(model) > 0 && hard.GetTerm() != term || conf.GetVoters()[0] != 1 {
					t.Fatalf("%v %v %v", hard, conf, err)
				}
			}
			compareLog(t, l, model)
		}
	})
}

func compareLog(t *rapid.T, l *Log, model []*raftpb.Entry) {
	t.Helper()
	first, _ := l.FirstIndex()
	last, _ := l.LastIndex()
	if first != min(l.applied, 1)+1 || last != uint64(len(model)) {
		t.Fatalf("the log has the entries %d to %d, want 1 or 2 to %d", first, last, len(model))
	}
	if term, err := l.Term(0); first == 1 && (err != nil || term != 0) || first == 2 && !errors.Is(err, raft.ErrCompacted) {
		t.Fatalf("term of nothing: %d %v", term, err)
	}
	if _, err := l.Term(last + 1); !errors.Is(err, raft.ErrUnavailable) {
		t.Fatalf("term behind the end: %v", err)
	}
	for i, e := range model {
		if term, err := l.Term(uint64(i + 1)); err != nil || term != e.GetTerm() {
			t.Fatalf("term of %d: %d %v, want %d", i+1, term, err, e.GetTerm())
		}
		if read, err := l.Read(uint64(i + 1)); err != nil || read.GetTerm() != e.GetTerm() {
			t.Fatalf("read %d: %v %v", i+1, read, err)
		}
		if !l.Has(uint64(i+1), e.GetTerm()) || l.Has(uint64(i+1), e.GetTerm()+1) {
			t.Fatalf("it is not known that entry %d has term %d", i+1, e.GetTerm())
		}
	}
	for lo := first; lo <= last; lo++ {
		got, err := l.Entries(lo, last+1, 1<<30)
		if err != nil || uint64(len(got)) != last+1-lo {
			t.Fatalf("%d entries from %d to %d, %v", len(got), lo, last, err)
		}
		for i, e := range got {
			if want := model[int(lo)-1+i]; e.GetIndex() != want.GetIndex() || e.GetTerm() != want.GetTerm() {
				t.Fatalf("entry %d: %v, want %v", int(lo)+i, e, want)
			}
		}
	}
	if _, err := l.Entries(first, last+2, 1<<30); !errors.Is(err, raft.ErrUnavailable) {
		t.Fatalf("entries behind the end: %v", err)
	}
	if _, err := l.Entries(first-1, first, 1<<30); !errors.Is(err, raft.ErrCompacted) {
		t.Fatalf("entries before the beginning: %v", err)
	}
}

// TestEntriesAreLimited: an answer is cut where it gets too large, and holds one entry at least.
func TestEntriesAreLimited(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l := openLog(t, s)
	for i := uint64(1); i <= 5; i++ {
		put(t, s, l, raftEntry(i, 1, ""))
	}
	for _, test := range []struct {
		max  uint64
		want int
	}{{0, 1}, {24, 1}, {48, 2}, {100, 4}, {1000, 5}} {
		if got, err := l.Entries(1, 6, test.max); err != nil || len(got) != test.want {
			t.Errorf("up to %d bytes: %d entries, %v; want %d", test.max, len(got), err, test.want)
		}
	}
}

// TestAppendRefusesGaps: an entry that does not follow is a mistake of the caller and never written.
func TestAppendRefusesGaps(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l := openLog(t, s)
	b := s.NewBatch()
	defer b.Close()
	for _, index := range []uint64{0, 2} {
		if err := l.Append(b, []*raftpb.Entry{raftEntry(index, 1, "")}); err == nil {
			t.Errorf("entry %d was taken by an empty log", index)
		}
	}
	if !b.Empty() {
		t.Error("something was written")
	}
}

// damaged is a store with a log of n data entries, of which applied are behind a checkpoint.
func damaged(t *testing.T, n, applied int) (*Store, *vfs.MemFS) {
	fs := vfs.NewMem()
	s := openStore(t, fs)
	l := openLog(t, s)
	x, err := s.OpenIndex(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	var prev uint64
	for i := uint64(1); i <= uint64(n); i++ {
		var b entry.Builder
		b.Reset(int64(i))
		b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Seq: i, Back: i - prev, Time: int64(i), Event: "e", Payload: bytes.Repeat([]byte("p"), 100)})
		e := raftEntry(i, 1, string(b.Close(entry.Header{Lineage: 1, Term: 1, Index: i, Previous: prev})))
		prev = i
		put(t, s, l, e)
		if i <= uint64(applied) {
			apply(t, x, e)
		}
	}
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	return s, fs
}

// TestDamagedLogIsNamed: a log that is not what was written is refused when it is opened, or when the damage is read;
// the error says where.
func TestDamagedLogIsNamed(t *testing.T) {
	flip := func(t *testing.T, s *Store, index uint64, at int) {
		v, err := s.get(logKey(nil, 1, index))
		if err != nil {
			t.Fatal(err)
		}
		v[(at+len(v))%len(v)] ^= 4
		if err := s.db.Set(logKey(nil, 1, index), v, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	drop := func(t *testing.T, s *Store, index uint64) {
		if err := s.db.Delete(logKey(nil, 1, index), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
	}
	for _, test := range []struct {
		name   string
		damage func(*testing.T, *Store)
		says   string
	}{
		{"a flipped bit behind the checkpoint", func(t *testing.T, s *Store) { flip(t, s, 8, 60) }, "shard 1 index 8"},
		{"a flipped bit in a checksum", func(t *testing.T, s *Store) { flip(t, s, 8, -1) }, "shard 1 index 8"},
		{"a flipped bit in the applied entry", func(t *testing.T, s *Store) { flip(t, s, 5, 0) }, "shard 1 index 5"},
		{"an entry is missing behind the checkpoint", func(t *testing.T, s *Store) { drop(t, s, 7) }, "index 7 is missing"},
		{"the applied entry is missing", func(t *testing.T, s *Store) { drop(t, s, 5) }, "index 5 is missing"},
		{"the tail is missing", func(t *testing.T, s *Store) { drop(t, s, 9); drop(t, s, 10) }, "the log ends at 8, but 10 entries are committed"},
		{"all behind the applied entry is missing, and that too", func(t *testing.T, s *Store) {
			for i := uint64(5); i <= 10; i++ {
				drop(t, s, i)
			}
		}, "index 5 was applied, but the log ends before it"},
		{"an entry under another key", func(t *testing.T, s *Store) {
			v, err := s.get(logKey(nil, 1, 9))
			if err != nil {
				t.Fatal(err)
			}
			if err := s.db.Set(logKey(nil, 1, 8), v, pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}, "shard 1 index 8"},
		{"the hard state is missing", func(t *testing.T, s *Store) {
			if err := s.db.Delete(key(1, keyHard), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}, "term 1 was applied, but the hard state has 0"},
		{"the hard state is older than the log", func(t *testing.T, s *Store) {
			if err := s.db.Set(logKey(nil, 1, 11), entry.AppendFrame(nil, 1, 11, 7, 0, nil), pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}, "the log has term 7, but the hard state has 1"},
		{"a frame that is cut off", func(t *testing.T, s *Store) {
			v := entry.AppendFrame(nil, 1, 8, 1, 0, nil)
			if err := s.db.Set(logKey(nil, 1, 8), v[:3], pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}, "shard 1 index 8"},
	} {
		t.Run(test.name, func(t *testing.T) {
			s, _ := damaged(t, 10, 5)
			defer s.Close()
			b := s.NewBatch()
			if err := b.Set(key(1, keyHard), appendUvs(nil, 1, 1, 10), nil); err != nil {
				t.Fatal(err)
			}
			if err := b.Commit(pebble.NoSync); err != nil {
				t.Fatal(err)
			}
			test.damage(t, s)
			_, err := s.OpenLog(1, 1)
			if !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), test.says) || strings.Contains(err.Error(), "\n") {
				t.Errorf("%v", err)
			}
		})
	}
	t.Run("a flipped bit in history", func(t *testing.T) {
		s, _ := damaged(t, 10, 5)
		defer s.Close()
		flip(t, s, 3, 60)
		l := openLog(t, s)
		if e, err := l.Read(3); !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), "shard 1 index 3") {
			t.Errorf("%v %v", e, err)
		}
		x := ask(s)
		if _, _, err := x.Entries.Data(3); !errors.Is(err, entry.ErrCorrupt) ||
			!strings.Contains(err.Error(), "shard 1 index 3") {
			t.Errorf("%v", err)
		}
		seen := 0
		err := Walk(x.Entries.Directory, 5, "", "k", []byte("a"), func(uint64, []entry.Record) bool { seen++; return true })
		if !errors.Is(err, entry.ErrCorrupt) || seen != 2 {
			t.Errorf("%v after %d entries", err, seen)
		}
		if _, data, err := x.Entries.Data(4); err != nil || len(data) == 0 {
			t.Errorf("the entry beside it: %v", err)
		}
	})
}

// TestLaterFrameIsRefused: a frame of a format to come is told from a damaged one.
func TestLaterFrameIsRefused(t *testing.T) {
	s, _ := damaged(t, 2, 1)
	defer s.Close()
	v := entry.AppendFrame(nil, 1, 2, 1, 0, nil)
	v[0] = entry.FrameFormat + 1
	sum := crc32.MakeTable(crc32.Castagnoli)
	place := binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, 1), 2)
	v = binary.LittleEndian.AppendUint32(v[:len(v)-4], crc32.Update(crc32.Checksum(place, sum), sum, v[:len(v)-4]))
	if err := s.db.Set(logKey(nil, 1, 2), v, pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	if _, err := s.OpenLog(1, 1); !errors.Is(err, entry.ErrTooNew) || !strings.Contains(err.Error(), "shard 1 index 2") {
		t.Errorf("%v", err)
	}
}

// TestFlippedBitInATable: damage that Pebble finds is an error of the read that met it; the process goes on, and so does
// all that is whole.
func TestFlippedBitInATable(t *testing.T) {
	s, mem := damaged(t, 200, 200)
	if err := s.db.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	names, err := mem.List("data")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		if strings.HasSuffix(name, ".sst") {
			flipInFile(t, mem, "data/"+name, 5000) // the first block has the identity of the store
		}
	}
	s, err = Open(Options{Dir: "data", FS: mem, CacheBytes: 1 << 20, Fatal: func(msg string) { t.Errorf("the store stops: %s", msg) }})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	x := ask(s)
	bad := 0
	for i := uint64(1); i <= 200; i++ {
		if _, data, err := x.Entries.Data(i); err != nil {
			bad++
			if data != nil || !strings.Contains(err.Error(), fmt.Sprintf("shard 1 index %d", i)) || strings.Contains(err.Error(), "\n") {
				t.Errorf("%d bytes, %v", len(data), err)
			}
		}
	}
	if bad == 0 || bad == 200 {
		t.Errorf("%d of 200 entries cannot be read", bad)
	}
}

// flipInFile turns a bit of the byte at an offset of a file around.
func flipInFile(t *testing.T, mem *vfs.MemFS, name string, at int64) {
	t.Helper()
	f, err := mem.Open(name)
	if err != nil {
		t.Fatal(err)
	}
	whole, err := io.ReadAll(f)
	if err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	whole[at] ^= 1
	f, err = mem.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.Write(whole); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestEveryFlippedBitIsFound: whichever bit of a stored entry is flipped, it is not served.
func TestEveryFlippedBitIsFound(t *testing.T) {
	s, _ := damaged(t, 2, 2)
	defer s.Close()
	x := ask(s)
	whole, err := s.get(logKey(nil, 1, 1))
	if err != nil {
		t.Fatal(err)
	}
	for i := range 8 * len(whole) {
		v := bytes.Clone(whole)
		v[i/8] ^= 1 << (i % 8)
		if err := s.db.Set(logKey(nil, 1, 1), v, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		if _, _, err := x.Entries.Data(1); !errors.Is(err, entry.ErrCorrupt) {
			t.Fatalf("bit %d: %v", i, err)
		}
	}
}

// TestTornTail: what was not synced may be gone after a crash; what was, is there, and the log opens.
func TestTornTail(t *testing.T) {
	for percent := 0; percent <= 100; percent += 25 {
		t.Run(fmt.Sprintf("%d%% of the unsynced data survive", percent), func(t *testing.T) {
			fs := vfs.NewCrashableMem()
			s := openStore(t, fs)
			l := openLog(t, s)
			for i := uint64(1); i <= 40; i++ {
				b := s.NewBatch()
				if err := l.Append(b, []*raftpb.Entry{raftEntry(i, 1, "")}); err != nil {
					t.Fatal(err)
				}
				if err := l.SetHard(b, 1, 1, i-1); err != nil {
					t.Fatal(err)
				}
				opts := pebble.NoSync
				if i == 20 {
					opts = pebble.Sync
				}
				if err := b.Commit(opts); err != nil {
					t.Fatal(err)
				}
			}
			crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: percent, RNG: newRand(uint64(percent))})
			defer s.Close()
			after := openStore(t, crashed)
			defer after.Close()
			if last, _ := openLog(t, after).LastIndex(); last < 20 {
				t.Errorf("the log ends at %d; 20 entries were synced", last)
			}
		})
	}
}

// long is a log of n entries of size bytes each, all applied, with a tail of so many bytes.
func long(t *testing.T, n, size, tail int) (*Store, *Log, *Index) {
	t.Helper()
	s, err := Open(Options{Dir: "data", FS: vfs.NewMem(), Shards: 2, CacheBytes: 1 << 20, TailBytes: tail})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	l := openLog(t, s)
	x, err := s.OpenIndex(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	a := author{t: t, next: 1}
	for i := uint64(1); i <= uint64(n); i++ {
		var b entry.Builder
		b.Reset(int64(i))
		b.Append(&entry.Record{Type: entry.Session, Producer: "p", Epoch: i, Time: int64(i), Payload: make([]byte, size)})
		e := raftEntry(i, 1, string(b.Close(entry.Header{Lineage: 1, Term: 1, Index: i, Previous: a.prev})))
		a.prev = i
		put(t, s, l, e)
		apply(t, x, e)
		l.Applied(i)
		if kept := l.Kept(); kept > 2*(size+200) {
			t.Fatalf("%d bytes are kept in memory", kept)
		}
	}
	return s, l, x
}

// TestFloorFollows: the floor rises with what is applied, at the distance of the tail; what is below is still on disk.
func TestFloorFollows(t *testing.T) {
	s, l, x := long(t, 1000, 1000, 64<<10)
	first, _ := l.FirstIndex()
	if behind := 1000 - int(first); behind < 55 || behind > 80 {
		t.Errorf("%d entries of 1,000 bytes may be sent, of 64 KiB", behind)
	}
	if got, err := l.Entries(first, 1001, 1<<30); err != nil || len(got) != 1001-int(first) || got[0].GetIndex() != first {
		t.Errorf("%d entries, %v", len(got), err)
	}
	if _, err := l.Entries(first-1, 1001, 1<<30); !errors.Is(err, raft.ErrCompacted) {
		t.Errorf("below the floor: %v", err)
	}
	if term, err := l.Term(first - 1); err != nil || term != 1 {
		t.Errorf("the term at the floor: %d, %v", term, err)
	}
	if e, err := l.Read(1); err != nil || e.GetIndex() != 1 {
		t.Errorf("history: %v", err)
	}
	snap, err := l.Snapshot()
	if m := snap.GetMetadata(); err != nil || m.GetIndex() != 1000 || m.GetTerm() != 1 || len(m.GetConfState().GetVoters()) != 1 {
		t.Errorf("%v, %v", snap, err)
	}
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	l = openLog(t, s)
	if first, _ := l.FirstIndex(); first != 1000-64<<10/openedEntry+1 {
		t.Errorf("opened anew, the log begins at %d", first)
	}
}

// TestReadAhead: what lagging followers are read from disk for is bounded together; who is refused needs no image.
func TestReadAhead(t *testing.T) {
	_, l, _ := long(t, 100, 1000, 1<<20)
	ahead := &ReadAhead{Bytes: 5000}
	l.Share(ahead)
	for i, want := range []int{3, 3, -1} {
		got, err := l.Entries(uint64(2+3*i), 101, 3500)
		if want < 0 {
			if !errors.Is(err, raft.ErrCompacted) {
				t.Errorf("%d entries, %v", len(got), err)
			}
			if _, err := l.Snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
				t.Errorf("an image for who only has to wait: %v", err)
			}
			continue
		}
		if err != nil || len(got) != want {
			t.Errorf("%d entries, %v; want %d", len(got), err, want)
		}
	}
	ahead.Bytes = 1 << 20
	if got, err := l.Entries(8, 101, 1<<30); err != nil || len(got) != 93 {
		t.Errorf("%d entries, %v", len(got), err)
	}
	if _, err := l.Snapshot(); err != nil {
		t.Errorf("%v", err)
	}
}

// TestMemoryOfALogIsBounded: entries that nobody applies yet are kept in memory up to a bound, and read from disk beyond it.
func TestMemoryOfALogIsBounded(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l := openLog(t, s)
	for i := uint64(1); i <= 40; i++ {
		put(t, s, l, raftEntry(i, 1, strings.Repeat("x", 1<<20)))
		if l.Kept() > maxRecent {
			t.Fatalf("%d bytes are kept in memory", l.Kept())
		}
	}
	l.Share(&ReadAhead{}) // it is not for followers
	if got, err := l.Entries(1, 41, 1<<40); err != nil || len(got) != 40 || got[39].GetIndex() != 40 {
		t.Errorf("%d entries, %v", len(got), err)
	}
	l.Applied(40)
	if l.Kept() > 1<<20+100 {
		t.Errorf("%d bytes are kept when all is applied", l.Kept())
	}
}

// TestWaitingForAnImage: a replica that was just told to exist has no configuration, and so no vote.
func TestWaitingForAnImage(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l, err := s.OpenLog(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	x, err := s.OpenIndex(2, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, conf, err := l.InitialState(); err != nil || len(conf.GetVoters()) != 0 || len(x.Conf().GetVoters()) != 0 {
		t.Errorf("%v %v", conf, err)
	}
	if _, err := l.Snapshot(); !errors.Is(err, raft.ErrSnapshotTemporarilyUnavailable) {
		t.Errorf("%v", err)
	}
}

// TestConfigurationOfTheAppliedIndex: a checkpoint has the configuration behind its last entry, wherever it falls.
func TestConfigurationOfTheAppliedIndex(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l := openLog(t, s)
	x, err := s.OpenIndex(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	steps := []struct{ changes, want string }{
		{"l2", "Voters:[1] VotersOutgoing:[] Learners:[2] LearnersNext:[] AutoLeave:false"},
		{"", "Voters:[1] VotersOutgoing:[] Learners:[2] LearnersNext:[] AutoLeave:false"},
		{"v2 v3", "Voters:[1 2 3] VotersOutgoing:[1] Learners:[] LearnersNext:[] AutoLeave:true"},
		{"leave", "Voters:[1 2 3] VotersOutgoing:[] Learners:[] LearnersNext:[] AutoLeave:false"},
		{"r1", "Voters:[2 3] VotersOutgoing:[] Learners:[] LearnersNext:[] AutoLeave:false"},
	}
	for i, step := range steps {
		e := raftEntry(uint64(i+1), 1, "")
		if step.changes != "" {
			cc := &raftpb.ConfChangeV2{Context: []byte("why")}
			if step.changes != "leave" {
				if cc.Changes, err = raftpb.ConfChangesFromString(step.changes); err != nil {
					t.Fatal(err)
				}
			}
			typ, data, err := raftpb.MarshalConfChange(cc)
			if err != nil {
				t.Fatal(err)
			}
			e.Type, e.Data = &typ, data
		}
		put(t, s, l, e)
		apply(t, x, e)
		if err := x.Checkpoint(0, 0); err != nil {
			t.Fatal(err)
		}
		_, conf, err := openLog(t, s).InitialState()
		for _, conf := range []*raftpb.ConfState{conf, x.Conf(), ask(s).Conf()} {
			if got := raft.DescribeConfState(conf); err != nil || got != step.want {
				t.Errorf("behind %q: %s, %v", step.changes, got, err)
			}
		}
		if again, err := ask(s).Entries.Raft(uint64(i + 1)); err != nil || again.GetType() != e.GetType() || string(again.GetData()) != string(e.GetData()) {
			t.Errorf("%v read again: %v", again, err)
		}
	}
	if entries, place, err := s.Committed(1, Place{Lineage: 1}, 5, 1<<20); err != nil || len(entries) != 0 || place.Index != 5 || place.Data != 0 {
		t.Errorf("subscribers are shown %d entries up to %+v, %v", len(entries), place, err)
	}
}

func TestLargeEntriesAreNotReadRepeatedly(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	l, large := openLog(t, s), strings.Repeat("x", maxRecent)
	put(t, s, l, raftEntry(1, 1, "a"), raftEntry(2, 1, large), raftEntry(3, 1, "b"))
	put(t, s, l, raftEntry(2, 2, "replaced"), raftEntry(3, 2, large), raftEntry(4, 3, large))
	l.Applied(4)
	if l.Kept() != 0 || !l.Has(2, 2) {
		t.Errorf("%d bytes kept; replaced entry has its new term: %v", l.Kept(), l.Has(2, 2))
	}
	reads := &ReadAhead{Bytes: 1 << 30}
	l.Share(reads)
	readable := func(index uint64) bool {
		entries, _ := l.Entries(index, 5, 1<<10)
		return len(entries) == 1
	}
	for i, want := range []bool{true, true, false} {
		if readable(3) != want || !readable(2) {
			t.Fatalf("read %d: want the large entry readable: %v, and the small one always", i, want)
		}
	}
	if reads.Debt = 0; !readable(3) {
		t.Error("the large entry stays unreadable without debt")
	}
	if err := s.db.DeleteRange(logKey(nil, l.shard, 0), logKey(nil, l.shard, 5), nil); err != nil {
		t.Fatal(err)
	}
	if !l.Has(3, 2) || !l.Has(4, 3) {
		t.Error("the term of a large entry was read from disk")
	}
}
