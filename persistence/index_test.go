package persistence

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/internal/entry"
)

type failer interface {
	Helper()
	Fatal(args ...any)
	Fatalf(format string, args ...any)
}

func openStore(t failer, fs vfs.FS) *Store {
	t.Helper()
	s, err := Open(Options{Dir: "data", FS: fs, Shards: 2, CacheBytes: 1 << 20})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// put appends entries to a log as the commit loop does.
func put(t failer, s *Store, l *Log, entries ...*raftpb.Entry) {
	t.Helper()
	b := s.NewBatch()
	err := l.Append(b, entries)
	if err == nil {
		err = l.SetHard(b, 1, 1, l.last)
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func apply(t failer, x *Index, e *raftpb.Entry) {
	t.Helper()
	if err := x.Apply(e, nil); err != nil && !errors.Is(err, ErrFenced) {
		t.Fatal(err)
	}
}

// derived lists all keys of shard 1 but log, hard state and states, and ids that are too old to be found: when they go
// depends on when checkpoints come.
func derived(t failer, s *Store, lastTime int64) (keys []string) {
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: key(1, 0), UpperBound: key(2, 0)})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for it.First(); it.Valid(); it.Next() {
		typ := it.Key()[8]
		if typ == keyID {
			f := values{buf: it.Value()}
			f.uv()
			f.uv()
			if int64(f.uv()) < lastTime-idWindow {
				continue
			}
		}
		v := it.Value()
		if typ == keyHead {
			_, inline, err := decodeHead(v)
			if err != nil {
				t.Fatal(err)
			}
			v = v[:len(v)-len(inline)]
		}
		if typ != keyLog && typ != keyHard && typ != keyState {
			keys = append(keys, fmt.Sprintf("%02x %q = %s", typ, it.Key()[9:], hex.EncodeToString(v)))
		}
	}
	if err := it.Error(); err != nil {
		t.Fatal(err)
	}
	return keys
}

// TestDerivedKeysAreThoseOfTheLog: however applies, checkpoints and restarts follow each other, what is derived is what
// one pass over the log gives, and what the author of the entries meant.
func TestDerivedKeysAreThoseOfTheLog(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		fs := vfs.NewMem()
		s := openStore(t, fs)
		a := newAuthor(t)
		open := func() (*Log, *Index) {
			l, err := s.OpenLog(1, 1)
			if err != nil {
				t.Fatal(err)
			}
			x, err := s.OpenIndex(1, 1)
			if err != nil {
				t.Fatal(err)
			}
			applied, _ := x.Applied()
			if last, _ := l.LastIndex(); last >= applied+1 {
				entries, err := l.Entries(applied+1, last+1, 1<<30)
				if err != nil {
					t.Fatal(err)
				}
				for _, e := range entries {
					apply(t, x, e)
				}
			}
			return l, x
		}
		l, x := open()
		for range rapid.IntRange(1, 40).Draw(t, "steps") {
			switch rapid.IntRange(0, 9).Draw(t, "step") {
			default:
				e := a.write(t)
				put(t, s, l, e)
				apply(t, x, e)
				l.Applied(e.GetIndex())
			case 5:
				a.put(t, x)
			case 6:
				a.compare(x)
			case 7, 8:
				if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
					t.Fatal(err)
				}
				a.checkpoint()
				a.compare(x)
			case 9:
				if rapid.IntRange(0, 3).Draw(t, "a folder from before") == 0 { // there were logic keys
					if err := s.db.DeleteRange(key(1, keyLogic), key(1, keyLogic+1), pebble.NoSync); err != nil {
						t.Fatal(err)
					}
				}
				if rapid.Bool().Draw(t, "reopen the store") {
					if err := s.Close(); err != nil {
						t.Fatal(err)
					}
					s = openStore(t, fs)
				}
				l, x = open()
				a.crash()
				a.compare(x)
			}
		}
		if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
			t.Fatal(err)
		}
		got := derived(t, s, x.LastTime())
		digest := x.Digest()
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}

		again := openStore(t, vfs.NewMem())
		defer again.Close()
		x, err := again.OpenIndex(1, 1)
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range a.entries {
			apply(t, x, e)
		}
		if err := x.Checkpoint(0, x.LastTime()-idWindow); err != nil {
			t.Fatal(err)
		}
		if want := derived(t, again, x.LastTime()); !slices.Equal(got, want) {
			t.Fatalf("the keys are\n%s\nthe log gives\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if digest != x.Digest() {
			t.Fatal("the digests differ")
		}
	})
}

// TestProducerRuns: the newest entries of a producer find its events; what is too old is said to be unknown, and nothing
// is found where it is not.
func TestProducerRuns(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		p := &Producer{}
		at := map[uint64]uint64{} // sequence: index
		sequence, index := uint64(0), uint64(0)
		for range rapid.IntRange(0, 200).Draw(t, "events") {
			sequence += rapid.Uint64Range(1, 3).Draw(t, "gap") // the others went to other shards
			if index == 0 || rapid.Bool().Draw(t, "entry") {
				index += rapid.Uint64Range(1, 2).Draw(t, "index")
			}
			p.Note(1, sequence, index, 0)
			at[sequence] = index
		}
		if len(p.Recent) > RecentRuns {
			t.Fatalf("%d runs are kept", len(p.Recent))
		}
		for s, want := range at {
			got := p.Find(s)
			if got != want && got != 0 {
				t.Fatalf("sequence %d is found in entry %d, it is in %d", s, got, want)
			}
			if got == 0 && len(p.Recent) < RecentRuns {
				t.Fatalf("sequence %d is not found, although nothing was forgotten", s)
			}
			if n := len(p.Recent); got == 0 && n > 1 && want >= p.Recent[1].Index {
				t.Fatalf("sequence %d in entry %d is not found; %v is kept", s, want, p.Recent)
			}
		}
		if got := p.Find(sequence + 1); got != 0 {
			t.Fatalf("a sequence that never came is found in entry %d", got)
		}
	})
}

func same(a, b State) bool {
	return a.Seq == b.Seq && a.Logic == b.Logic && a.Snapshot == b.Snapshot && a.Inline == b.Inline && bytes.Equal(a.Data, b.Data)
}

// TestStateIsStoredWithCare: a stored state, in the head or beside it, comes back as it was or not at all.
func TestStateIsStoredWithCare(t *testing.T) {
	for _, test := range []struct {
		name string
		typ  byte
		size int
	}{{"inline", keyHead, inlineBytes}, {"inline, empty", keyHead, 0}, {"beside the head", keyState, inlineBytes + 1}} {
		t.Run(test.name, func(t *testing.T) {
			s := openStore(t, vfs.NewMem())
			defer s.Close()
			x, err := s.OpenIndex(1, 1)
			if err != nil {
				t.Fatal(err)
			}
			grain := AppendGrain(nil, "", "k", "a")
			head := Head{Seq: 70, Last: 12, Time: 6}
			want := State{Seq: 70, Logic: 3, Snapshot: SnapshotPointer{Seq: 64, Index: 9, Ordinal: 2, Time: 5}, Data: bytes.Repeat([]byte("s"), test.size)}
			x.Heads.newSlot(grain).Head = head
			want.Inline = x.Heads.PutState(grain, head, want, true)
			if _, got, err := x.Heads.Load(grain); err != nil || got.Seq != 0 {
				t.Fatalf("before the checkpoint: %+v %v", got, err)
			}
			if err := x.Checkpoint(0, 0); err != nil {
				t.Fatal(err)
			}
			h, got, err := x.Heads.Load(grain)
			if err != nil || h != head || !same(got, want) || got.Inline != (test.typ == keyHead) {
				t.Fatalf("%+v %+v %v", h, got, err)
			}
			at := append(key(1, test.typ), grain...)
			v, err := s.get(at)
			if err != nil {
				t.Fatal(err)
			}
			for i := range v {
				for bit := range 8 {
					flipped := bytes.Clone(v)
					flipped[i] ^= 1 << bit
					if err := s.db.Set(at, flipped, pebble.NoSync); err != nil {
						t.Fatal(err)
					}
					h, got, err := x.Heads.Load(grain)
					if err == nil && got.Seq != 0 && (got.Seq != want.Seq || !bytes.Equal(got.Data, want.Data) || got.Inline && got.Seq != h.Seq) {
						t.Errorf("bit %d of byte %d is flipped: served as %+v", bit, i, got)
					}
				}
			}
			for n := range len(v) { // and what is left of one
				if err := s.db.Set(at, v[:n], pebble.NoSync); err != nil {
					t.Fatal(err)
				}
				if _, got, err := x.Heads.Load(grain); err == nil && got.Seq != 0 {
					t.Errorf("%d of %d bytes are served as %+v", n, len(v), got)
				}
			}
		})
	}
}

// TestLoadNeedsNoOldHead: of a grain that changed since the last checkpoint the head is known, whatever is on disk.
func TestLoadNeedsNoOldHead(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	x := ask(s)
	grain := AppendGrain(nil, "", "k", "a")
	beside := State{Seq: 60, Logic: 1, Data: []byte("beside")}
	x.Heads.PutState(grain, Head{Seq: 70}, beside, true)
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	if err := s.db.Set(append(key(1, keyHead), grain...), []byte{0x80}, pebble.NoSync); err != nil {
		t.Fatal(err)
	}
	head := Head{Seq: 71, Last: 13, Time: 7}
	x.Heads.newSlot(grain).Head = head
	if h, got, err := x.Heads.Load(grain); err != nil || h != head || !same(got, beside) {
		t.Errorf("%+v %+v %v", h, got, err)
	}
}

// TestHeadBytes: heads and states are written as the package documentation has it, and what was written is read forever.
func TestHeadBytes(t *testing.T) {
	head := Head{Seq: 300, Last: 5, Time: 1_700_000_000_000_000}
	state := State{Seq: 300, Logic: 2, Snapshot: SnapshotPointer{Seq: 256, Index: 4, Ordinal: 1, Time: 1_600_000_000_000_000}, Data: []byte("state")}
	const bare = "ac02" + "05" + "8080f9c0c1c48203" // uv 300, uv 5, uv time
	const inline = bare + "ac02" + "02" + "8002" + "04" + "01" + "808090bd90e6eb02" + "7374617465" + "ef89c8a7c65c8690"
	for _, test := range []struct {
		hex  string
		want State
	}{{bare, State{}}, {inline, state}} {
		v, err := hex.DecodeString(test.hex)
		if err != nil {
			t.Fatal(err)
		}
		written := head.append(nil)
		if test.want.Seq != 0 {
			written = test.want.Append(written)
		}
		if !bytes.Equal(written, v) {
			t.Errorf("written: %x\nwant:    %x", written, v)
		}
		h, behind, err := decodeHead(v)
		if err != nil || h != head {
			t.Errorf("%s: %+v %v", test.hex, h, err)
		}
		if test.want.Seq == 0 {
			if len(behind) != 0 {
				t.Errorf("%x behind a bare head", behind)
			}
		} else if s, err := DecodeState(behind); err != nil || !same(s, test.want) {
			t.Errorf("%s: %+v %v", test.hex, s, err)
		}
	}
}

// TestInlineStateIsOfItsHead: what stands behind a head counts only if it is the state of just this head; else there is
// the state key.
func TestInlineStateIsOfItsHead(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	x := ask(s)
	grain := AppendGrain(nil, "", "k", "a")
	head := Head{Seq: 70, Last: 12, Time: 6}
	beside := State{Seq: 60, Logic: 1, Data: []byte("beside")}
	if x.Heads.PutState(grain, head, beside, true) {
		t.Fatal("a state of the past is in the head")
	}
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	for _, seq := range []uint64{69, 71, 1, 70} {
		inline := State{Seq: seq, Logic: 1, Data: []byte("inline")}
		if err := s.db.Set(append(key(1, keyHead), grain...), inline.Append(head.append(nil)), pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		want := beside
		if seq == head.Seq {
			want, want.Inline = inline, true
		}
		if h, got, err := x.Heads.Load(grain); err != nil || h != head || !same(got, want) {
			t.Errorf("an inline state of seq %d: %+v %+v %v, want %+v", seq, h, got, err, want)
		}
		if h, err := x.Heads.Get(grain); err != nil || h != head {
			t.Errorf("an inline state of seq %d: head %+v %v", seq, h, err)
		}
	}
}

// TestApplyRefuses: what does not follow is never applied.
func TestApplyRefuses(t *testing.T) {
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	build := func(index uint64, records ...entry.Record) *raftpb.Entry {
		var b entry.Builder
		b.Reset(0)
		for i := range records {
			b.Append(&records[i])
		}
		term, typ := uint64(1), raftpb.EntryNormal
		return &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: b.Close(entry.Header{Lineage: 1, Term: 1, Index: index})}
	}
	input := func(seq uint64) entry.Record {
		return entry.Record{Type: entry.Input, Kind: "k", Key: []byte("a"), Seq: seq}
	}
	conf := build(1, input(1))
	conf.Type = raftpb.EntryConfChange.Enum()
	unknown := build(1, input(1))
	unknown.Type = raftpb.EntryType(9).Enum()
	changes := func(changes string) *raftpb.Entry {
		singles, err := raftpb.ConfChangesFromString(changes)
		if err != nil {
			t.Fatal(err)
		}
		typ, data, err := raftpb.MarshalConfChange(&raftpb.ConfChangeV2{Changes: singles})
		if err != nil {
			t.Fatal(err)
		}
		e := raftEntry(1, 1, string(data))
		e.Type = typ.Enum()
		return e
	}
	broken := build(1, input(1))
	broken.Data[3] ^= 1
	for _, test := range []struct {
		name string
		e    *raftpb.Entry
		is   error
		says string
	}{
		{"not the next", build(2, input(1)), nil, "entry 2 cannot be applied after 0"},
		{"a flipped bit", broken, entry.ErrCorrupt, "shard 1 index 1"},
		{"a gap in a grain", build(1, input(1), input(3)), entry.ErrCorrupt, "seq 3 of k/a follows 1"},
		{"a configuration of other bytes", conf, entry.ErrCorrupt, "index 1"},
		{"an entry to come", unknown, entry.ErrTooNew, "index 1"},
		{"a configuration without voters", changes("r1"), nil,
			"index 1: invalid Raft configuration change: removed all voters"},
		{"leaving what was not entered", changes(""), nil, "index 1: invalid Raft configuration change"},
		{"a logic change of nothing", build(1, entry.Record{Type: entry.LogicChange, Logic: 1}), entry.ErrCorrupt, "without a kind"},
		{"a record to come", build(1, entry.Record{Type: 200}), entry.ErrTooNew, "record type 200"},
	} {
		x, err := s.OpenIndex(1, 1)
		if err != nil {
			t.Fatal(err)
		}
		err = x.Apply(test.e, nil)
		if err == nil || test.is != nil && !errors.Is(err, test.is) || !strings.Contains(err.Error(), test.says) {
			t.Errorf("%s: %v", test.name, err)
		}
	}
}

// TestCorruptDerivedKeysAreNamed: a derived value that cannot be read is an error, not a guess.
func TestCorruptDerivedKeysAreNamed(t *testing.T) {
	grain := AppendGrain(nil, "", "k", "a")
	for _, test := range []struct {
		name string
		key  []byte
		ask  func(*Store) error
	}{
		{"applied", key(1, keyApplied), func(s *Store) error { _, err := s.OpenIndex(1, 1); return err }},
		{"inbox", binary.BigEndian.AppendUint64(key(1, keyInbox), 1), func(s *Store) error { _, err := s.OpenIndex(1, 1); return err }},
		{"hard", key(1, keyHard), func(s *Store) error { _, err := s.OpenLog(1, 1); return err }},
		{"head", append(key(1, keyHead), grain...), func(s *Store) error { _, err := ask(s).Heads.Get(grain); return err }},
		{"load", append(key(1, keyHead), grain...), func(s *Store) error { _, _, err := ask(s).Heads.Load(grain); return err }},
		{"list", append(key(1, keyHead), grain...), func(s *Store) error { _, err := ask(s).Heads.List("", "k", "", "", 1); return err }},
		{"snap", snapKey(1, grain, 3), func(s *Store) error { _, _, err := ask(s).Snapshots.BySeq(grain, 5); return err }},
		{"producer", append(key(1, keyProducer), 'p'),
			func(s *Store) error { _, err := ask(s).Producers.Get("p"); return err }},
		{"idle producers", append(key(1, keyProducer), 'p'),
			func(s *Store) error { _, err := ask(s).Producers.Idle(1); return err }},
		{"logic", append(key(1, keyLogic), 'k'), func(s *Store) error { _, err := s.OpenIndex(1, 1); return err }},
		{"dead", key(1, keyDead), func(s *Store) error { _, err := s.OpenIndex(1, 1); return err }},
		{"dead letter", append(key(1, keyDead), deadName(nil, "", "k", []byte("a"), 3)...), func(s *Store) error { _, _, err := ask(s).DeadLetters.Get("k", "a", 3); return err }},
		{"dead letters", append(key(1, keyDead), deadName(nil, "", "k", []byte("a"), 3)...), func(s *Store) error {
			_, err := ask(s).DeadLetters.List("", "", DeadLetter{}, 1)
			return err
		}},
		{"timer", timerGrainKey(nil, 1, timerName("a", 1)), func(s *Store) error { _, err := ask(s).Timers.List(TimerRange{Kind: "k"}, 1); return err }},
		{"timer without its twin", timerDueKey(nil, 1, 5, timerName("a", 1)), func(s *Store) error { _, err := ask(s).Timers.Due(5, nil, 1); return err }},
		{"id", idKey(nil, 1, 0, 7), func(s *Store) error { _, _, err := ask(s).IDs.Find(7, 0, 1); return err }},
	} {
		s := openStore(t, vfs.NewMem())
		if err := s.db.Set(test.key, []byte{0x80}, pebble.NoSync); err != nil {
			t.Fatal(err)
		}
		if err := test.ask(s); !errors.Is(err, entry.ErrCorrupt) {
			t.Errorf("%s: %v", test.name, err)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

func ask(s *Store) *Index {
	x, err := s.OpenIndex(1, 1)
	if err != nil {
		panic(err)
	}
	return x
}
