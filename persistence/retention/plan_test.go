package retention

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
)

// A journal is written as words, one entry each, with | between segments. Entry n has the journal time n seconds.
//
//	a1     record 1 of grain a; z is of a stateless kind, o of one with one event, p and q are entities of two
//	       apps, and all others are carts
//	a1S    its snapshot; T a tombstone, E a forwarded erasure, A an answer, P a placeholder with messages
//	a1:xY  it publishes a value for key x and a tombstone for key y; _ is a dropped effect
//	-      a dropped record
var word = regexp.MustCompile(`^([a-z])(\d+)([STEAP]?):?(.*)$`)

var types = map[string]entry.Type{"": entry.Input, "S": entry.Snapshot, "T": entry.Tombstone, "E": entry.Erase,
	"A": entry.Answer, "P": entry.CompactionMark}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func parseRecord(text string) *entry.Record {
	m := word.FindStringSubmatch(text)
	r := &entry.Record{Type: types[m[3]], Kind: "cart", Key: []byte(m[1]), Seq: uint64(must(strconv.Atoi(m[2])))}
	stream := "s"
	switch m[1] {
	case "z":
		r.Kind = "log"
	case "o":
		r.Kind = "receipt"
	case "p", "q":
		r.Kind, r.Key, stream = app.EntityKind, []byte(m[1]+"/"), app.LabelStream
	}
	if r.Type == entry.Snapshot {
		r.Snapshot = entry.SnapshotMeta{Chunk: 1, Chunks: 1}
	}
	for _, key := range []byte(m[4]) {
		e := entry.Effect{Type: entry.Publish, Stream: stream, Event: "m", Token: bytes.ToLower([]byte{key})}
		if key < 'a' {
			e.Timer = grains.TombstoneMark
		}
		r.Effects = append(r.Effects, e)
	}
	return r
}

func recordText(r *entry.Record) string {
	if r.Kind == "" {
		return "-"
	}
	text := fmt.Sprintf("%s%d", r.Key[:1], r.Seq)
	for letter, typ := range types {
		if typ == r.Type {
			text += letter + ":"
		}
	}
	for _, e := range r.Effects {
		switch {
		case e.Stream == "":
			text += "_"
		case e.Timer != 0:
			text += strings.ToUpper(string(e.Token))
		default:
			text += string(e.Token)
		}
	}
	return strings.TrimSuffix(text, ":")
}

type shard struct {
	Input
	t       *testing.T
	store   archive.Store
	objects int
}

func newShard(t *testing.T, journal string, in Input) *shard {
	s := &shard{Input: in, t: t, store: archive.NewDir(vfs.NewMem(), "archive")}
	ignore := grains.On(func(*grains.Turn, grains.NoState, *Policy) error { return nil })
	keep := grains.On(func(*grains.Turn, *Policy, *Policy) error { return nil })
	receipt := grains.Kind[*Policy]{Name: "receipt", Version: 1, OneEvent: true, Handlers: grains.Handlers[*Policy]{keep}}
	s.Catalog = must(grains.NewCatalog(receipt.MustDefine(), grains.Kind[grains.NoState]{Name: "log", Version: 1,
		Handlers: grains.Handlers[grains.NoState]{ignore}}.MustDefine()))
	s.Now, s.Manifest.Marks = 100e6, map[string]uint64{}
	s.Open = func(ctx context.Context, info segment.Info) (*segment.Reader, error) {
		return segment.Open(ctx, s.store, info, nil)
	}
	var index uint64
	for part := range strings.SplitSeq(journal, "|") {
		s.Manifest.Segments = append(s.Manifest.Segments, s.write(func(w *segment.Writer) {
			for text := range strings.FieldsSeq(part) {
				index++
				r, b := parseRecord(text), entry.Builder{}
				r.Time = int64(index) * 1e6
				b.Reset(r.Time)
				b.Append(r)
				data := b.Close(entry.Header{Lineage: 1, Term: 1, Index: index, Previous: index - 1})
				must(0, w.Add(segment.Entry{Index: index, Term: 1, Data: data}))
			}
		}))
	}
	if s.Floor == 0 {
		s.Floor = index
	}
	return s
}

func (s *shard) write(fill func(*segment.Writer)) entry.Segment {
	var data bytes.Buffer
	w := segment.NewWriter(&data)
	w.BlockBytes = 250 // about three entries
	fill(w)
	s.objects++
	info := must(w.Finish(strconv.Itoa(s.objects)))
	return must(entry.Segment(info), archive.PutBytes(s.t.Context(), s.store, info.Name, data.Bytes()))
}

// pass commits up to limit rewrites and returns how many were planned.
func (s *shard) pass(limit int) int {
	ctx := s.t.Context()
	rewrites := must(Plan(ctx, s.Input))
	for _, rw := range rewrites[:min(limit, len(rewrites))] {
		for i, old := range s.Manifest.Segments {
			if old.Name == rw.Segment.Name {
				s.Manifest.Segments[i] = s.write(func(w *segment.Writer) {
					must(segment.Rewrite(ctx, w, must(s.Open(ctx, rw.Segment)), rw.Edit))
				})
			}
		}
		maps.Copy(s.Manifest.Marks, rw.Marks())
	}
	return len(rewrites)
}

func (s *shard) String() string {
	var words []string
	for _, info := range s.Manifest.Segments {
		r := must(s.Open(s.t.Context(), segment.Info(info)))
		words = append(words, "|")
		must(0, eachRecord(s.t.Context(), r, 0, func(_ uint64, r *entry.Record) bool {
			words = append(words, recordText(r))
			return true
		}))
	}
	return strings.Join(words[1:], " ")
}

// before returns the age that expires the entries before an index.
func before(index int) *durationpb.Duration { return &durationpb.Duration{Seconds: int64(100 - index)} }

func at(index int) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: int64(index)} }

func TestPlan(t *testing.T) {
	with := func(p ...*Policy) Input { return Input{Policies: p} }
	old := &Policy{Kind: "cart", MaxAge: before(99)}
	latest := &Policy{Stream: "s", LatestPerKey: true, TombstoneAge: before(4)}
	erasure := func(through, at uint64) Erasure { return Erasure{Kind: "cart", Key: "a", Through: through, At: at} }
	for name, c := range map[string]struct {
		in                   Input
		journal, want, marks string
	}{
		"forever": {with(&Policy{Kind: "cart", IdleTtl: before(99)}), "a1:x a1S", "a1:x a1S", ""},
		"age leaves a base": {with(old),
			"a1 a1S a2 a1A b1 z1 | a2S a3", "- - - - b1 z1 | a2S a3", "kind/cart:3"},
		"age is never early": {with(&Policy{Kind: "cart", MaxAge: before(5)}),
			"a1 a1S a2 | a3 a3S", "- a1S a2 | a3 a3S", "kind/cart:1"},
		"recent base of old records": {with(&Policy{Kind: "cart", MaxAge: before(3)}),
			"a1 b1 | b2 | a1S b2S", "- b1 | b2 | a1S b2S", "kind/cart:1"},
		"cutoff within a segment": {with(&Policy{Kind: "cart", ExpireBefore: at(6)}),
			"a1 b1 a2 a3 c1 b2 d1 | a3S b2S c1S d1S", "- b1 - - - b2 d1 | a3S b2S c1S d1S", "kind/cart:5"},
		"late answer": {with(old), "a1 a1S | a1A", "- a1S | -", "kind/cart:1"},
		"above the floor": {Input{Policies: Policies{old}, Floor: 2},
			"a1 a1S | a2 a2S", "- a1S | a2 a2S", "kind/cart:1"},
		"base above the floor": {Input{Policies: Policies{old}, Floor: 1}, "a1 | a1S", "a1 | a1S", ""},
		"stateless":            {with(&Policy{Kind: "log", MaxAge: before(3)}), "z1 z2 | z3", "- - | z3", "kind/log:2"},
		"other half":           {Input{Policies: Policies{old}, LastHash: 1}, "a1 a1S a2", "- - -", "kind/cart:3"},
		"latest record": {with(&Policy{Kind: "cart", LatestPerKey: true}, &Policy{Kind: "log", LatestPerKey: true}),
			"a1 a1S z1 | a2 z2 | a2S", "- - - | a2 z2 | a2S", "stream/superseded/kind/cart:1 stream/superseded/kind/log:3"},
		"message outlives record": {with(old), "a1:x a1S", "a1P:x a1S", "kind/cart:1"},
		"record outlives message": {with(&Policy{Stream: "s", ExpireBefore: at(4)}),
			"a1P:x a2:xy a3 | a4:x", "- a2:__ a3 | a4:x", "stream/s:2"},
		"one app": {with(&Policy{App: "p", MaxAge: before(6)}),
			"p1:x q1:x a1:x p1S q1S | p2:x p2S", "- q1:x a1:x p1S q1S | p2:x p2S",
			"kind/granary.entity/p/:1 stream/app.labels/p/:1 stream/superseded/stream/app.labels:1 swept/p/:5"},
		"an app's cutoff within a segment": {with(&Policy{App: "p", ExpireBefore: at(3)}),
			"q1:x p1:x p2:x q2 p2S", "q1:x p1:_ p2:x q2 p2S",
			"stream/app.labels/p/:2 stream/superseded/stream/app.labels:2 swept/p/:2"},
		"latest message": {with(latest), "a1:xy b1:x | a2:xx", "a1:_y b1:x | a2:_x", "stream/superseded/stream/s:3"},
		"tombstones":     {with(latest), "a1:xy a2 | a3:X a4:Y", "a1:__ a2 | a3:_ a4:Y", "stream/superseded/stream/s:3"},
		"tombstone after a split": {Input{Policies: Policies{latest}, SplitIndex: 1},
			"a1:x | a2:xy a3:XY", "a1:x | a2:__ a3:X_", "stream/superseded/stream/s:3"},
		"erasure spares the successor": {Input{Pending: []Erasure{erasure(5, 5), erasure(7, 7)}, EraseThrough: 5},
			"a1:x a1S b1 | a1A a2T a1 | a2T", "- - b1 | - - a1 | a2T", "tombstone:5"},
		"forwarded erasure": {Input{Pending: []Erasure{erasure(2, 4)}, EraseThrough: 4},
			"a1 b1 b2 | a2E", "- b1 b2 | -", ""},
		"deleted grain is no base": {Input{Policies: Policies{old}, Pending: []Erasure{erasure(3, 3)}},
			"a1 a1S a2T a1", "a1 a1S a2T a1", ""},
		"filter": {Input{Filters: map[string]Filter{"log": {
			Applies: func(string, segment.Info) bool { return true },
			Drop:    func(_ uint64, _ *entry.Record, latest bool) bool { return !latest },
		}}}, "z1 a1 | z2", "- a1 | z2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			s := newShard(t, c.journal, c.in)
			s.pass(100)
			if got, marks := s.String(), fmt.Sprint(s.Manifest.Marks); got != c.want || marks != "map["+c.marks+"]" {
				t.Errorf("got %s with %s, want %s with %s", got, marks, c.want, c.marks)
			}
			if s.EraseThrough = 0; s.pass(0) > 0 {
				t.Error("a second pass has more to do")
			}
		})
	}
}

func TestPlanSkipsALostSegment(t *testing.T) {
	old := Input{Policies: Policies{{Kind: "cart", MaxAge: before(99)}}}
	for name, c := range map[string]struct {
		in                   Input
		journal, lost, later string // after a pass without the second segment, and after one with it
	}{
		"erasure": {Input{Pending: []Erasure{{Kind: "cart", Key: "a", Through: 4, At: 4}}, EraseThrough: 4},
			"a1 b1 | a2 | a3T a1", "- b1 | a2 | - a1", "- b1 | - | - a1"},
		"age": {old, "a1 b1 | a1S b2 | b3 b3S", "- - | a1S b2 | - b3S", "- - | a1S - | - b3S"},
		"tombstone": {Input{Policies: Policies{{Stream: "s", LatestPerKey: true, TombstoneAge: before(99)}}},
			"a1:yY | a2:x | a3:X", "a1:__ | a2:x | a3:X", "a1:__ | a2:_ | a3:_"},
		"tombstone of a filter": {Input{Filters: map[string]Filter{"log": {
			Applies:   func(string, segment.Info) bool { return true },
			Drop:      func(uint64, *entry.Record, bool) bool { return true },
			Tombstone: func(r *entry.Record) bool { return r.Seq == 3 },
		}}}, "z1 | z2 | z3", "- | z2 | z3", "- | - | -"},
	} {
		s := newShard(t, c.journal, c.in)
		s.Lost = s.Manifest.Segments[1:2]
		if s.pass(100); s.String() != c.lost {
			t.Errorf("%s, while it is lost: got %v, want %s", name, s, c.lost)
		}
		s.Lost = nil
		if s.pass(100); s.String() != c.later {
			t.Errorf("%s, after its return: got %v, want %s", name, s, c.later)
		}
	}
}

func TestFixedCutoffIsExact(t *testing.T) {
	const journal = "z1:x z2:x z3:x z4:x z5:x z6:x z7:x z8:x"
	for n := range 9 {
		for _, p := range []*Policy{{Kind: "log"}, {Stream: "s"}} {
			want := strings.Replace(journal, ":x", "P:x", n)
			if p.ExpireBefore = at(n + 1); p.GetStream() != "" {
				want = strings.Replace(journal, ":x", ":_", n)
			}
			s := newShard(t, journal, Input{Policies: Policies{p}})
			if s.pass(1); s.String() != want || s.pass(0) > 0 {
				t.Errorf("%v: got %v with %d rewrites left, want %s", p, s, s.pass(0), want)
			}
		}
	}
}

func TestAgeAdvancesWithinASegmentOncePerStep(t *testing.T) {
	p := &Policy{Kind: "log", MaxAge: durationpb.New(partialStep - 2*time.Second)}
	s := newShard(t, "z1 z2 z3 z4", Input{Policies: Policies{p}})
	s.Now = (partialStep + time.Second).Microseconds()
	if s.pass(1); s.String() != "- z2 z3 z4" {
		t.Errorf("got %v", s)
	}
}

func TestPlanDoesNotOpenRecentSegments(t *testing.T) {
	s := newShard(t, "a1 | a1S | a2 | a3", Input{Policies: Policies{{Kind: "cart", MaxAge: before(2)}}})
	for _, recent := range s.Manifest.Segments[2:] {
		must(0, s.store.Delete(t.Context(), recent.Name))
	}
	if rewrites, err := Plan(t.Context(), s.Input); err != nil || len(rewrites) != 1 {
		t.Errorf("%d rewrites, %v", len(rewrites), err)
	}
}

func TestOneEventIsItsOwnBase(t *testing.T) {
	policies := Policies{{Kind: "receipt", MaxAge: before(3)}}
	s := newShard(t, "o1 | a1 | a2", Input{Policies: policies})
	must(0, s.store.Delete(t.Context(), s.Manifest.Segments[2].Name)) // no pass looks for a snapshot there
	if rewrites, err := Plan(t.Context(), s.Input); err != nil || len(rewrites) != 0 {
		t.Errorf("%d rewrites, %v", len(rewrites), err)
	}
	s = newShard(t, "o1 o2 | o2S", Input{Policies: policies})
	if s.pass(100); s.String() != "- - | o2S" {
		t.Errorf("a grain with two records keeps %s", s)
	}
}

func TestErasureWaitsForTheFloor(t *testing.T) {
	s := newShard(t, "a1 a2T b1", Input{Floor: 2, EraseThrough: 2,
		Pending: []Erasure{{Kind: "cart", Key: "a", Through: 2, At: 2}}})
	if _, err := Plan(t.Context(), s.Input); err == nil {
		t.Error("the erasure would be forgotten while its segment remains")
	}
}

// replayText returns the seq that each grain can be restored to, and the entry with each live key's latest value.
func replayText(journal string) map[string]uint64 {
	found := map[string]uint64{}
	for i, text := range strings.Fields(journal) {
		if len(text) == 1 {
			continue
		}
		r := parseRecord(text)
		if grain := string(r.Key); r.Type == entry.Snapshot || r.Type == entry.Input && r.Seq == found[grain]+1 {
			found[grain] = r.Seq
		}
		for _, e := range r.Effects {
			if key := string(r.Key) + string(e.Token); e.Timer == 0 {
				found[key] = uint64(i)
			} else {
				delete(found, key)
			}
		}
	}
	return found
}

func TestInterruptedPassesKeepStatesAndLatestValues(t *testing.T) {
	for seed := range uint64(30) {
		random, seqs, journal := rand.New(rand.NewPCG(seed, 0)), [3]int{}, "d1"
		for range 30 {
			if random.IntN(6) == 0 {
				journal += " |"
			}
			if g := random.IntN(3); seqs[g] > 0 && random.IntN(4) == 0 {
				journal += fmt.Sprintf(" %c%dS", 'a'+g, seqs[g])
			} else {
				seqs[g]++
				journal += fmt.Sprintf(" %c%d:%c", 'a'+g, seqs[g], "xyXY"[random.IntN(4)])
			}
		}
		s := newShard(t, journal, Input{Floor: 20 + seed, Policies: Policies{
			{Kind: "cart", MaxAge: before(random.IntN(40)), ExpireBefore: at(int(seed)), LatestPerKey: seed%2 == 0},
			{Stream: "s", LatestPerKey: true, TombstoneAge: before(random.IntN(40))},
		}})
		for n := 1; s.pass(1) > 0; n++ {
			if n > len(s.Manifest.Segments) || !maps.Equal(replayText(journal), replayText(s.String())) {
				t.Fatalf("seed %d, after %d rewrites:\n%s\n%v", seed, n, journal, s)
			}
		}
	}
}

func TestDue(t *testing.T) {
	pending := []Erasure{{At: 1, Time: 0}, {At: 2, Time: 5}, {At: 2, Time: 6}, {At: 3, Time: 7}}
	for now, want := range map[int64]int{9: 0, 10: 3, 12: 4} {
		if got := len(Due(pending, now, 10*time.Microsecond)); got != want {
			t.Errorf("at %d: %d due, want %d", now, got, want)
		}
	}
	if len(Due(pending, -1, 0)) != len(pending) {
		t.Error("without a delay, not all are due")
	}
}
