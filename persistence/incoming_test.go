package persistence

import (
	"bytes"
	"encoding/binary"
	"errors"
	"flag"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cespare/xxhash/v2"
	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"
	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/pebbledb"
	"github.com/granary-dev/granary/test/testkit"
)

var imageSeed = flag.Uint64("image.seed", testkit.Seed(), "seed of crashes and flipped bits")

// kv is a key of an image that a test makes up.
type kv struct{ k, v []byte }

// keysOf are all keys of a shard.
func keysOf(t failer, s *Store, shard uint64) (all []kv) {
	t.Helper()
	lower, upper := span(shard)
	it, err := s.db.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		t.Fatal(err)
	}
	defer it.Close()
	for it.First(); it.Valid(); it.Next() {
		all = append(all, kv{bytes.Clone(it.Key()), bytes.Clone(it.Value())})
	}
	return all
}

// forge makes the chunks of an image by hand, one table for the log and one for the rest, whatever the keys are.
func forge(t failer, s *Store, shard uint64, applied []byte, keys []kv) (all [][]byte) {
	t.Helper()
	begin := Boundary{}.append(appendUvs([]byte{chunkBegin}, imageFormat, shard, 0))
	all = append(all, append(begin, applied...))
	m := &Image{stop: make(chan struct{})}
	var total uint64
	var tables int
	for _, log := range []bool{true, false} {
		before := len(all)
		c := &chunker{image: m, next: func(c []byte) error { all = append(all, bytes.Clone(c)); return nil }}
		c.digest.Reset()
		w := sstable.NewWriter(c, tableOptions(s))
		n := 0
		for _, e := range keys {
			if (e.k[8] == keyLog) == log {
				if err := w.Set(e.k, e.v); err != nil {
					t.Fatal(err)
				}
				n++
			}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			all = all[:before]
			continue
		}
		all = append(all, binary.LittleEndian.AppendUint64(appendUvs([]byte{chunkTable}, c.size), c.digest.Sum64()))
		total += c.size
		tables++
	}
	return append(all, appendUvs([]byte{chunkEnd}, uint64(tables), total, uint64(len(keys))))
}

// TestImageIsChecked: an image that is not what a sound sender sends is refused by name and leaves nothing behind, and the
// shard of its receiver is untouched.
func TestImageIsChecked(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	big(t, source, 1, 5, 3)
	sound := slices.DeleteFunc(keysOf(t, source, 1), func(e kv) bool { return e.k[8] == keyHard })
	value := bytes.Clone(sound[slices.IndexFunc(sound, func(e kv) bool { return e.k[8] == keyApplied })].v)

	s := openStore(t, vfs.NewMem())
	defer s.Close()
	big(t, s, 1, 2, 1)
	before := dump(t, s, 1)

	if in, err := receive(s, 1, forge(t, s, 1, value, sound)); err != nil || !in.Complete() {
		t.Fatalf("the sound one: %v", err)
	} else if err := in.Abort(); err != nil {
		t.Fatal(err)
	}
	with := func(change func(keys []kv) []kv) func() [][]byte {
		return func() [][]byte {
			keys := change(slices.Clone(sound))
			slices.SortFunc(keys, func(a, b kv) int { return bytes.Compare(a.k, b.k) })
			return forge(t, s, 1, value, keys)
		}
	}
	add := func(k, v []byte) func() [][]byte {
		return with(func(keys []kv) []kv { return append(keys, kv{k, v}) })
	}
	set := func(index uint64, v []byte) func() [][]byte {
		return with(func(keys []kv) []kv { keys[index-1].v = v; return keys })
	}
	announced := func(change func(a *applied)) func() [][]byte {
		return func() [][]byte {
			a, err := decodeApplied(value)
			if err != nil {
				t.Fatal(err)
			}
			change(&a)
			v, err := a.append(nil)
			if err != nil {
				t.Fatal(err)
			}
			keys := slices.Clone(sound)
			keys[slices.IndexFunc(keys, func(e kv) bool { return e.k[8] == keyApplied })].v = v
			return forge(t, s, 1, v, keys)
		}
	}
	chunked := func(change func(all [][]byte) [][]byte) func() [][]byte {
		return func() [][]byte { return change(forge(t, s, 1, value, sound)) }
	}
	flipped := bytes.Clone(sound[2].v)
	flipped[20] ^= 4
	frame := func(index, term uint64, typ byte, data []byte) []byte {
		return entry.AppendFrame(nil, 1, index, term, typ, data)
	}
	_, _, third, err := entry.Frame(1, 3, sound[2].v)
	if err != nil {
		t.Fatal(err)
	}
	for _, test := range []struct {
		name  string
		make  func() [][]byte
		says  string
		cause error
	}{
		{"a log entry behind the applied index", add(logKey(nil, 1, 6), frame(6, 1, 0, nil)),
			"index 6 is beyond the applied index 5", entry.ErrCorrupt},
		{"a gap in the log", with(func(keys []kv) []kv { return slices.Delete(keys, 2, 3) }), "index 3 is missing from the log", entry.ErrCorrupt},
		{"a log that ends early", with(func(keys []kv) []kv { return slices.Delete(keys, 4, 5) }), "index 5 was applied, but the log ends at 4", entry.ErrCorrupt},
		{"no log", with(func(keys []kv) []kv { return keys[5:] }), "the log ends at 0", entry.ErrCorrupt},
		{"a flipped bit in an entry", set(3, flipped), "shard 1 index 3: corrupt: frame CRC", entry.ErrCorrupt},
		{"an entry that is another", set(3, frame(3, 1, 0, nil)), "last data entry", nil},
		{"an entry without its data", set(5, frame(5, 1, 0, nil)), "its last data entry is 4, expected 5",
			entry.ErrCorrupt},
		{"data that is no entry", set(3, frame(3, 1, 0, []byte("no entry"))), "index 3: entry: corrupt", entry.ErrCorrupt},
		{"a conf change that is none", set(3, frame(3, 1, 2, third)), "its last data entry is 2, expected 5",
			entry.ErrCorrupt},
		{"an unknown type of Raft", set(3, frame(3, 1, 3, nil)), "index 3: Raft entry type 3: written by a later version", entry.ErrTooNew},
		{"a term that falls", set(2, frame(2, 2, 0, nil)), "index 3: corrupt: the term decreases from 2 to 1",
			entry.ErrCorrupt},
		{"the hard state", add(key(1, keyHard), appendUvs(nil, 9, 9, 5)), "type 0x02 is not part of a Raft snapshot",
			entry.ErrCorrupt},
		{"a quarantine", add(key(1, keyBanned), nil), "type 0x10 is not part of a Raft snapshot", entry.ErrCorrupt},
		{"the node", add(key(1, keyNode), nil), "type 0x7f is not part of a Raft snapshot", entry.ErrCorrupt},
		{"a key to come", add(key(1, 0x20), nil), "key of type 0x20: written by a later version", entry.ErrTooNew},
		{"the meta group's key", add(key(1, keyMeta), nil), "key of type 0x14: written by a later version", entry.ErrTooNew},
		{"a reserved key", add(key(1, 0x0c), nil), "key of type 0x0c: written by a later version", entry.ErrTooNew},
		{"another shard's key", add(key(2, keyHead), nil), "does not belong to the shard", entry.ErrCorrupt},
		{"a state with a wrong digest", add(append(key(1, keyState), "\x00k\x00x"...), make([]byte, 20)),
			"digest mismatch", entry.ErrCorrupt},
		{"no applied state", with(func(keys []kv) []kv {
			return slices.DeleteFunc(keys, func(e kv) bool { return e.k[8] == keyApplied })
		}), "its applied state is missing", entry.ErrCorrupt},
		{"another applied state", func() [][]byte {
			a, _ := decodeApplied(value)
			a.conf = &raftpb.ConfState{Voters: []uint64{1, 2, 3}}
			v, _ := a.append(nil)
			return forge(t, s, 1, v, sound)
		}, "the applied state does not match the header", entry.ErrCorrupt},
		{"another digest", announced(func(a *applied) { a.digest++ }), "the digest of its entries is", entry.ErrCorrupt},
		{"another term", announced(func(a *applied) { a.term = 2 }), "has term 2, but its entry has term 1",
			entry.ErrCorrupt},
		{"another lineage", announced(func(a *applied) { a.lineage = 2 }), "its last data entry is 0, expected 5",
			entry.ErrCorrupt},
		{"a floor", announced(func(a *applied) { a.floor = 2 }),
			"its log begins after index 2, expected 0", entry.ErrCorrupt},
		{"nothing applied", announced(func(a *applied) { a.index = 0 }), "cannot decode the first chunk",
			entry.ErrCorrupt},
		{"another shard", func() [][]byte { return forge(t, s, 2, value, nil) }, "it belongs to shard 2", nil},
		{"a later format", chunked(func(all [][]byte) [][]byte {
			all[0] = append(appendUvs([]byte{chunkBegin}, imageFormat+1, 1, 0), value...)
			return all
		}), "Raft snapshot format 3: written by a later version", entry.ErrTooNew},
		{"a later chunk", chunked(func(all [][]byte) [][]byte { return slices.Insert(all, 1, []byte{5, 0}) }), "chunk type 5: written by a later version", entry.ErrTooNew},
		{"no beginning", chunked(func(all [][]byte) [][]byte { return all[1:] }), "out-of-order chunk of type 2",
			entry.ErrCorrupt},
		{"two beginnings", chunked(func(all [][]byte) [][]byte { return slices.Insert(all, 1, all[0]) }),
			"out-of-order chunk of type 1", entry.ErrCorrupt},
		{"more behind the end", chunked(func(all [][]byte) [][]byte { return append(all, all[1]) }),
			"out-of-order chunk of type 2", entry.ErrCorrupt},
		{"a chunk lost", chunked(func(all [][]byte) [][]byte { return slices.Delete(all, 1, 2) }), "empty table",
			entry.ErrCorrupt},
		{"a chunk twice", chunked(func(all [][]byte) [][]byte { return slices.Insert(all, 1, all[1]) }),
			"bytes of table 1, expected", entry.ErrCorrupt},
		{"the tables the other way round", chunked(func(all [][]byte) [][]byte {
			return [][]byte{all[0], all[3], all[4], all[1], all[2], all[5]}
		}), "key 000000000000000101", entry.ErrCorrupt},
		{"a table lost", chunked(func(all [][]byte) [][]byte { return slices.Delete(all, 3, 5) }), "keys, expected 2,",
			entry.ErrCorrupt},
		{"a table that does not end", chunked(func(all [][]byte) [][]byte { return slices.Delete(all, 4, 5) }),
			"truncated in table 2", entry.ErrCorrupt},
		{"a large chunk", chunked(func(all [][]byte) [][]byte {
			return slices.Insert(all, 1, append([]byte{chunkData}, make([]byte, MaxImageChunk)...))
		}), "invalid chunk size of", entry.ErrCorrupt},
		{"an empty chunk", chunked(func(all [][]byte) [][]byte { return slices.Insert(all, 1, nil) }),
			"invalid chunk size of 0 bytes", entry.ErrCorrupt},
		{"a table that is none", chunked(func(all [][]byte) [][]byte {
			body := bytes.Repeat([]byte("no table"), 100)
			all[1] = append([]byte{chunkData}, body...)
			all[2] = binary.LittleEndian.AppendUint64(appendUvs([]byte{chunkTable}, uint64(len(body))), xxhash.Sum64(body))
			return all
		}), "table 1: corrupt", entry.ErrCorrupt},
	} {
		t.Run(test.name, func(t *testing.T) {
			in, err := receive(s, 1, test.make())
			if err == nil || !strings.Contains(err.Error(), test.says) || test.cause != nil && !errors.Is(err, test.cause) {
				t.Errorf("%v\nwant it to say %q", err, test.says)
			}
			if err != nil &&
				(!strings.HasPrefix(err.Error(), "shard 1: Raft snapshot: ") || strings.Contains(err.Error(), "\n")) {
				t.Errorf("not one line that names the shard: %v", err)
			}
			if again := in.Write([]byte{chunkEnd, 0}); again == nil {
				t.Error("it takes more")
			}
			if err := in.Install(9, 0); err == nil {
				t.Error("it was installed")
			}
			if names := leftovers(t, s); len(names) != 0 {
				t.Errorf("left: %v", names)
			}
			if after := dump(t, s, 1); !slices.Equal(before, after) {
				t.Error("the shard has changed")
			}
		})
	}
}

// TestImageFlippedBit: a flipped bit anywhere in what is sent is refused, or does not matter.
func TestImageFlippedBit(t *testing.T) {
	random := newRand(*imageSeed)
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	last := big(t, source, 1, 20, 5)
	all := chunks(t, source, 1)
	want := append(imaged(dump(t, source, 1), last), hardKey(1, 0, last))
	slices.Sort(want)
	refused := 0
	for i := range 300 {
		s := openStore(t, vfs.NewMem())
		spoilt := slices.Clone(all)
		n := random.IntN(len(all))
		at := random.IntN(len(all[n]) * 8)
		spoilt[n] = bytes.Clone(all[n])
		spoilt[n][at/8] ^= 1 << (at % 8)
		in, err := receive(s, 1, spoilt)
		if err == nil {
			err = in.Install(0, 0)
		}
		if err != nil {
			refused++
			if !strings.HasPrefix(err.Error(), "shard 1: Raft snapshot") || strings.Contains(err.Error(), "\n") {
				t.Errorf("chunk %d bit %d: %v", n, at, err)
			}
		} else if got := dump(t, s, 1); !slices.Equal(got, want) {
			t.Fatalf("step %d: chunk %d bit %d was not seen; to repeat it: go test ./persistence -run TestImageFlippedBit -image.seed %d", i, n, at, *imageSeed)
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if refused < 250 {
		t.Errorf("only %d of 300 were refused", refused)
	}
}

// TestImageHardState: what is installed never falls behind what the replica promised, and is refused where the replica has
// what is in the image, or its hard state is not what is said.
func TestImageHardState(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	l, err := source.OpenLog(1, 1)
	if err != nil {
		t.Fatal(err)
	}
	x := ask(source)
	for i := uint64(1); i <= 5; i++ {
		e := raftEntry(i, 3, "")
		put(t, source, l, e)
		apply(t, x, e)
	}
	if err := x.Checkpoint(0, 0); err != nil {
		t.Fatal(err)
	}
	all := chunks(t, source, 1)
	for _, test := range []struct {
		name       string
		hard       []uint64 // stored
		entry      uint64   // term of the stored entry 5
		applied    uint64
		term, vote uint64
		want       string
		says       string
		needless   bool
	}{
		{name: "nothing there", want: hardKey(3, 0, 5)},
		{name: "an older term", hard: []uint64{2, 7, 0}, term: 2, vote: 7, want: hardKey(3, 0, 5)},
		{name: "the same term", hard: []uint64{3, 7, 0}, term: 3, vote: 7, want: hardKey(3, 7, 5)},
		{name: "the same term, no vote", hard: []uint64{3, 0, 0}, term: 3, want: hardKey(3, 0, 5)},
		{name: "a newer term", hard: []uint64{8, 7, 4}, term: 8, vote: 7, want: hardKey(8, 7, 5)},
		{name: "newer than what is stored", hard: []uint64{8, 7, 4}, term: 9, vote: 1, want: hardKey(9, 1, 5)},
		{name: "a vote that was not stored yet", hard: []uint64{8, 0, 4}, term: 8, vote: 1, want: hardKey(8, 1, 5)},
		{name: "an entry that is another", hard: []uint64{8, 7, 4}, entry: 2, term: 8, vote: 7, want: hardKey(8, 7, 5)},
		{name: "after what is stored", hard: []uint64{8, 7, 4}, term: 7, vote: 7,
			says: "reports hard state term 7, vote 7, but the store has term 8, vote 7"},
		{name: "another vote", hard: []uint64{8, 7, 4}, term: 8, vote: 2,
			says: "reports hard state term 8, vote 2, but the store has term 8, vote 7"},
		{name: "no vote", hard: []uint64{8, 7, 4}, term: 8, says: "reports hard state term 8, vote 0"},
		{name: "committed", hard: []uint64{8, 7, 5}, term: 8, vote: 7,
			says: "has committed up to index 5 and the snapshot is at 5", needless: true},
		{name: "applied", hard: []uint64{8, 7, 0}, applied: 6, term: 8, vote: 7, says: "has committed up to index 6", needless: true},
		{name: "in the log", hard: []uint64{8, 7, 4}, entry: 3, term: 8, vote: 7,
			says: "the log already has the snapshot's last entry, index 5 of term 3", needless: true},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := openStore(t, vfs.NewMem())
			defer s.Close()
			b := s.NewBatch()
			var errs []error
			if test.hard != nil {
				errs = append(errs, b.Set(key(1, keyHard), appendUvs(nil, test.hard...), nil))
			}
			if test.entry != 0 {
				errs = append(errs, b.Set(logKey(nil, 1, 5), entry.AppendFrame(nil, 1, 5, test.entry, 0, nil), nil),
					b.Set(logKey(nil, 1, 6), entry.AppendFrame(nil, 1, 6, test.entry, 0, nil), nil))
			}
			if test.applied != 0 {
				a := applied{index: test.applied, term: 3, lineage: 1, conf: &raftpb.ConfState{Voters: []uint64{1}}}
				v, err := a.append(nil)
				errs = append(errs, err, b.Set(key(1, keyApplied), v, nil))
			}
			if err := errors.Join(append(errs, b.Commit(pebble.Sync))...); err != nil {
				t.Fatal(err)
			}
			before := dump(t, s, 1)
			in, err := receive(s, 1, all)
			if err != nil {
				t.Fatal(err)
			}
			err = in.Install(test.term, test.vote)
			if test.says != "" {
				if err == nil || !strings.Contains(err.Error(), test.says) || errors.Is(err, ErrImageNotNeeded) != test.needless {
					t.Errorf("%v, want it to say %q", err, test.says)
				}
				if after := dump(t, s, 1); !slices.Equal(before, after) {
					t.Errorf("the shard has changed to %v", after)
				}
			} else if err != nil {
				t.Fatal(err)
			} else if got := dump(t, s, 1); !slices.Contains(got, test.want) || len(got) != len(imaged(dump(t, source, 1), 5))+1 {
				t.Errorf("the shard is\n%s\nwant it with %s", strings.Join(got, "\n"), test.want)
			}
			if names := leftovers(t, s); len(names) != 0 {
				t.Errorf("left: %v", names)
			}
		})
	}
}

// TestImageOfMeta: the state of the meta group, with its log and configuration, is imaged and installed like a shard.
func TestImageOfMeta(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	defer source.Close()
	l, err := source.OpenLog(MetaShard, 1)
	if err != nil {
		t.Fatal(err)
	}
	m, err := source.OpenMeta()
	if err != nil {
		t.Fatal(err)
	}
	if i, _ := m.Applied(); i != 0 || m.State() != nil || m.Conf() != nil {
		t.Fatalf("an empty one: %d %v %v", i, m.State(), m.Conf())
	}
	conf := &raftpb.ConfState{Voters: []uint64{1, 2}, Learners: []uint64{3}}
	put(t, source, l, raftEntry(1, 1, ""), raftEntry(2, 1, "no entry, but a command"), raftEntry(3, 1, "beyond"))
	for _, wrong := range []error{m.Checkpoint(0, 0, conf, nil), m.Checkpoint(1, 1, &raftpb.ConfState{}, nil)} {
		if wrong == nil {
			t.Error("a checkpoint that cannot be is taken")
		}
	}
	state := []byte("the table")
	if err := m.Checkpoint(2, 1, conf, state); err != nil {
		t.Fatal(err)
	}
	if err := m.Checkpoint(1, 1, conf, state); err == nil {
		t.Error("a checkpoint before the last one is taken")
	}
	s := openStore(t, vfs.NewMem())
	defer s.Close()
	in, err := receive(s, MetaShard, chunks(t, source, MetaShard))
	if err == nil {
		err = in.Install(0, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []*Store{s, source} {
		m, err := s.OpenMeta()
		if err != nil {
			t.Fatal(err)
		}
		if i, term := m.Applied(); i != 2 || term != 1 || string(m.State()) != "the table" || !proto.Equal(m.Conf(), conf) || m.Digest() != xxhash.Sum64(state) {
			t.Errorf("%d %d %q %v", i, term, m.State(), m.Conf())
		}
	}
	l, err = s.OpenLog(MetaShard, 9)
	if err != nil {
		t.Fatal(err)
	}
	if last, _ := l.LastIndex(); last != 2 {
		t.Errorf("the log ends at %d", last)
	}
	if _, got, _ := l.InitialState(); !proto.Equal(got, conf) {
		t.Errorf("the configuration is %v", got)
	}

	t.Run("damaged", func(t *testing.T) {
		v, err := s.get(key(MetaShard, keyMeta))
		if err != nil {
			t.Fatal(err)
		}
		other := binary.LittleEndian.AppendUint64([]byte("another"), xxhash.Sum64String("another"))
		v[3] ^= 1
		for says, v := range map[string][]byte{", expected": v, "but the applied state has": other, "7 bytes": v[:7]} {
			if err := s.db.Set(key(MetaShard, keyMeta), v, pebble.Sync); err != nil {
				t.Fatal(err)
			}
			if _, err := s.OpenMeta(); !errors.Is(err, entry.ErrCorrupt) || !strings.Contains(err.Error(), says) {
				t.Errorf("%v, want it to say %q", err, says)
			}
			other := openStore(t, vfs.NewMem())
			if _, err := receive(other, MetaShard, chunks(t, s, MetaShard)); !errors.Is(err, entry.ErrCorrupt) {
				t.Errorf("an image of it: %v", err)
			}
			if err := other.Close(); err != nil {
				t.Fatal(err)
			}
		}
		if err := s.db.Delete(key(MetaShard, keyMeta), pebble.Sync); err != nil {
			t.Fatal(err)
		}
		if _, err := s.OpenMeta(); !errors.Is(err, entry.ErrCorrupt) {
			t.Errorf("without a state: %v", err)
		}
	})
}

// TestImageRests: who takes an image can let others go first while a table of it is looked at, not only between its chunks, and can end it there.
func TestImageRests(t *testing.T) {
	source, s := openStore(t, vfs.NewMem()), openStore(t, vfs.NewMem())
	defer source.Close()
	defer s.Close()
	big(t, source, 1, 500, 100)
	raw, longest := 0, 0
	for _, e := range keysOf(t, source, 1) {
		raw += len(e.k) + len(e.v)
		longest = max(longest, len(e.k)+len(e.v))
	}
	const looks = 3 // within tables, of which there are two, or one more
	if raw < (looks+3)*(restEvery+longest) {
		t.Fatalf("an image of %d bytes proves nothing", raw)
	}
	all := chunks(t, source, 1)
	rests := 0
	in, err := s.NewIncoming(1)
	if err != nil {
		t.Fatal(err)
	}
	in.Rest = func() error { rests++; return nil }
	for _, c := range all {
		if err := in.Write(c); err != nil {
			t.Fatal(err)
		}
	}
	if !in.Complete() || rests < len(all)+looks {
		t.Errorf("%d rests behind %d chunks with %d bytes", rests, len(all), raw)
	}
	if err := in.Abort(); err != nil {
		t.Fatal(err)
	}

	if in, err = s.NewIncoming(1); err != nil {
		t.Fatal(err)
	}
	enough := errors.New("enough")
	written, left := 0, 0
	in.Rest = func() error {
		if left++; left > written+1 { // the second of a chunk
			return enough
		}
		return nil
	}
	for _, c := range all {
		if err = in.Write(c); err != nil {
			break
		}
		written++
	}
	if !errors.Is(err, enough) || in.Complete() {
		t.Errorf("it ends with %v", err)
	}
	if found := leftovers(t, s); len(found) > 0 {
		t.Errorf("left behind: %v", found)
	}
}

// allocations of this process so far, in bytes.
func allocations() uint64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.TotalAlloc
}

// TestImageUsesMemoryAgain: who takes an image in does not allocate as much as the image has. What it threw away made Go's collector come more
// often while shards moved.
func TestImageUsesMemoryAgain(t *testing.T) {
	source := openStore(t, vfs.NewMem())
	big(t, source, 1, 500, 200)
	all := chunks(t, source, 1)
	if err := source.Close(); err != nil { // what it does in the background allocates, too
		t.Fatal(err)
	}
	s, err := Open(Options{Dir: t.TempDir(), Shards: 2}) // files in memory are allocated, too
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	in, err := s.NewIncoming(1)
	if err != nil {
		t.Fatal(err)
	}
	before, bytes := allocations(), 0
	for _, c := range all {
		if err := in.Write(c); err != nil {
			t.Fatal(err)
		}
		bytes += len(c)
	}
	if took := allocations() - before; bytes < 8<<20 || took > uint64(bytes)/2 {
		t.Errorf("%d bytes were allocated for an image of %d", took, bytes)
	}
	if err := in.Abort(); err != nil {
		t.Fatal(err)
	}
}

// TestImagesAtOnce: images of two shards, and two of one, are written while both shards go on, received at the same time
// into one store whose other shard goes on, and each is what its shard was when it was taken.
func TestImagesAtOnce(t *testing.T) {
	source, s := openStore(t, vfs.NewMem()), openStore(t, vfs.NewMem())
	defer source.Close()
	defer s.Close()
	var want [3][]string
	var images [3]*Image
	for i, shard := range []uint64{1, 2, 1} {
		last := big(t, source, shard, 10, 10)
		m, err := source.Image(shard)
		if err != nil {
			t.Fatal(err)
		}
		images[i] = m
		for _, k := range dump(t, source, shard) {
			if k[:2] != "02" {
				want[i] = append(want[i], k)
			}
		}
		want[i] = append(want[i], hardKey(1, 0, last))
		slices.Sort(want[i])
	}
	var all sync.WaitGroup
	stop := make(chan struct{})
	var going sync.WaitGroup
	going.Add(1)
	go func() {
		defer going.Done()
		for n := uint64(0); ; n++ {
			select {
			case <-stop:
				return
			default:
			}
			for _, db := range []pebbledb.DB{source.db, s.db} {
				if err := db.Set(binary.BigEndian.AppendUint64(key(MetaShard, keyLog), n), make([]byte, 1000), pebble.Sync); err != nil {
					t.Error(err)
					return
				}
			}
		}
	}()
	for _, shard := range []uint64{1, 2} {
		all.Add(1)
		go func() { defer all.Done(); big(t, source, shard, 20, 10) }()
	}
	incomings := make([]*Incoming, 3)
	for i, m := range images {
		all.Add(1)
		go func() {
			defer all.Done()
			in, err := s.NewIncoming(m.Meta().Shard)
			if err != nil {
				t.Error(err)
				return
			}
			incomings[i] = in
			if err := m.Write(in.Write); err != nil {
				t.Error(err)
			}
			if m.Written() != in.Received() || m.Written() == 0 {
				t.Errorf("%d bytes written, %d received", m.Written(), in.Received())
			}
			if err := m.Close(); err != nil {
				t.Error(err)
			}
		}()
	}
	all.Wait()
	for i, in := range incomings {
		if err := in.Install(1, 0); err != nil {
			t.Fatal(err)
		}
		if got := dump(t, s, in.shard); !slices.Equal(got, want[i]) {
			t.Fatalf("image %d of shard %d gives\n%s\nwant\n%s", i, in.shard, strings.Join(got, "\n"), strings.Join(want[i], "\n"))
		}
	}
	close(stop)
	going.Wait()
	for name, s := range map[string]*Store{"source": source, "receiver": s} {
		for i, k := range keysOf(t, s, MetaShard) {
			if got := binary.BigEndian.Uint64(k.k[9:]); got != uint64(i) {
				t.Fatalf("%s: key %d beside the images is %d", name, i, got)
			}
		}
	}
}
