package persistence

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"
	"pgregory.net/rapid"

	"github.com/granary-dev/granary/internal/entry"
)

const idWindow = 24 * 3600 * 1e6

// author writes entries as a shard would, and knows what is to be derived from them.
type author struct {
	t       failer
	time    int64
	next    uint64
	prev    uint64
	entries []*raftpb.Entry

	grains    map[string]*authored
	producers map[string]*Producer
	ids       map[string]Known // by the name of the event
	inbox     map[uint64]Mark
	timers    map[string]Timer // by name
	nextTimer uint64

	version uint32 // of the logic that runs
	eras    []Era
	raised  bool
}

// authored is a grain.
type authored struct {
	head      Head
	snapshots []SnapshotPointer
	// States that are on disk, in the head and beside it, and those that the next checkpoint brings.
	inline, state, inlineNext, stateNext State
	written                              uint64 // seq of the head on disk
}

// put puts the state of a grain, small or not, as of its last record or the one before.
func (a *author) put(t *rapid.T, x *Index) {
	names := slices.Sorted(maps.Keys(a.grains))
	if len(names) == 0 {
		return
	}
	key := rapid.SampledFrom(names).Draw(t, "grain of the state")
	g := a.grains[key]
	s := State{Seq: g.head.Seq - rapid.SampledFrom([]uint64{0, 0, 0, 1}).Draw(t, "back"), Logic: a.version}
	if s.Seq == 0 {
		return
	}
	for _, p := range g.snapshots {
		if p.Seq <= s.Seq {
			s.Snapshot = p
		}
	}
	size := rapid.SampledFrom([]int{0, 1, 100, inlineBytes, inlineBytes + 1}).Draw(t, "size")
	s.Data = bytes.Repeat([]byte{byte(s.Seq)}, size)
	inline := x.Heads.PutState([]byte(key), g.head, s, true)
	if want := s.Seq == g.head.Seq && size <= inlineBytes; inline != want {
		t.Fatalf("a state of %d bytes and seq %d goes into a head of seq %d: %t", size, s.Seq, g.head.Seq, inline)
	}
	if s.Inline = inline; inline {
		g.inlineNext = s
	} else {
		g.stateNext = s
	}
}

// checkpoint is told of a checkpoint, and crash that what was for the next one is lost.
func (a *author) checkpoint() {
	for _, g := range a.grains {
		if g.inlineNext.Seq == g.head.Seq {
			g.inline = g.inlineNext
		} else if g.written != g.head.Seq {
			g.inline = State{}
		}
		if g.stateNext.Seq != 0 {
			g.state = g.stateNext
		}
		g.written = g.head.Seq
	}
	a.crash()
}

func (a *author) crash() {
	for _, g := range a.grains {
		g.inlineNext, g.stateNext = State{}, State{}
	}
}

func newAuthor(t failer) *author {
	return &author{t: t, time: 1_700_000_000_000_000, next: 1, grains: map[string]*authored{}, producers: map[string]*Producer{}, ids: map[string]Known{}, inbox: map[uint64]Mark{}, timers: map[string]Timer{}}
}

func (a *author) append(term uint64, data []byte) *raftpb.Entry {
	index, typ := a.next, raftpb.EntryNormal
	e := &raftpb.Entry{Index: &index, Term: &term, Type: &typ, Data: data}
	a.entries = append(a.entries, e)
	a.next++
	return e
}

// write draws the next entry.
func (a *author) write(t *rapid.T) *raftpb.Entry {
	switch rapid.IntRange(0, 9).Draw(t, "entry") {
	case 0:
		return a.append(1, nil)
	case 1: // an entry that was made for another place: it has no effect
		var b entry.Builder
		b.Reset(a.time)
		b.Append(&entry.Record{Type: entry.Input, Kind: "k", Key: []byte("fenced"), Seq: 1, Time: a.time})
		h := entry.Header{Lineage: 1, Term: 1, Index: a.next, Previous: a.prev}
		switch rapid.IntRange(0, 3).Draw(t, "fence") {
		case 0:
			h.Term++
		case 1:
			h.Index++
		case 2:
			h.Previous++
		case 3:
			h.Lineage++
		}
		return a.append(1, b.Close(h))
	}
	var b entry.Builder
	b.Reset(a.time)
	for range rapid.IntRange(1, 6).Draw(t, "records") {
		a.time += rapid.SampledFrom([]int64{0, 1, 1000, 7 * 3600 * 1e6}).Draw(t, "time")
		if a.version > 1 && rapid.IntRange(0, 15).Draw(t, "logic change") == 0 {
			b.Append(&entry.Record{Type: entry.LogicChange, Kind: "k", Logic: a.version, Time: a.time})
			a.raised = true
			if last := len(a.eras) - 1; last >= 0 && a.eras[last].Version == a.version {
				a.eras = a.eras[last:]
			} else {
				a.eras = []Era{{a.version, a.next}}
			}
		}
		a.record(t, &b)
	}
	data := b.Close(entry.Header{Lineage: 1, Term: 1, Index: a.next, Previous: a.prev})
	a.prev = a.next
	return a.append(1, data)
}

func (a *author) record(t *rapid.T, b *entry.Builder) {
	name := rapid.SampledFrom([]string{"a", "ab", "b", "ü", "z z", "0\xff"}).Draw(t, "key")
	key := string(AppendGrain(nil, "", "k", name))
	g := a.grains[key]
	if g == nil {
		g = &authored{}
	}
	ordinal := uint32(b.Len())
	r := entry.Record{Kind: "k", Key: []byte(name), Time: a.time, Event: "e", Payload: []byte{byte(a.next)}}
	producer := rapid.SampledFrom([]string{"p", "q"}).Draw(t, "producer")
	p := a.producers[producer]
	what := rapid.IntRange(0, 9).Draw(t, "record")
	switch {
	case what == 0 && g.head.Seq > 0:
		chunks := rapid.IntRange(1, 3).Draw(t, "chunks")
		for n := range chunks {
			s := entry.Record{Type: entry.Snapshot, Kind: "k", Key: []byte(name), Seq: g.head.Seq, Time: a.time, Snapshot: entry.SnapshotMeta{Chunk: uint32(n + 1), Chunks: uint32(chunks)}}
			b.Append(&s)
		}
		at := SnapshotPointer{Seq: g.head.Seq, Index: a.next, Ordinal: ordinal, Time: a.time}
		if n := len(g.snapshots); n > 0 && g.snapshots[n-1].Seq == at.Seq {
			g.snapshots = g.snapshots[:n-1] // the same key
		}
		g.snapshots = append(g.snapshots, at)
		return
	case what == 1:
		if p == nil {
			p = &Producer{}
			a.producers[producer] = p
		}
		p.Epoch++
		p.Time = a.time
		b.Append(&entry.Record{Type: entry.Session, Producer: producer, Epoch: p.Epoch, Time: a.time})
		return
	case what == 2:
		delete(a.producers, producer)
		b.Append(&entry.Record{Type: entry.Expiry, Producer: producer, Time: a.time})
		return
	case what <= 4 && p != nil:
		r.Producer, r.Epoch, r.Sequence = producer, p.Epoch, p.Watermark+1
		p.Watermark, p.Time = r.Sequence, a.time
		if n := len(p.Recent); n > 0 && p.Recent[n-1].Index == a.next {
			p.Recent[n-1].Last = r.Sequence
		} else {
			p.Recent = append(p.Recent, Run{r.Sequence, a.next})
			p.Recent = p.Recent[max(0, len(p.Recent)-RecentRuns):]
		}
	case what <= 6:
		lineage := rapid.Uint64Range(1, 2).Draw(t, "lineage")
		m := a.inbox[lineage]
		m = Mark{m.Index + 1, uint32(m.Index % 3), uint32(m.Index % 5)}
		a.inbox[lineage] = m
		r.Cause, r.Sender = entry.Position{Lineage: lineage, Index: m.Index, Ordinal: m.Ordinal}, entry.Sender{Shard: lineage, Effect: m.Effect, Kind: "k", Key: []byte("s")}
	case what <= 8:
		id := rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "id")
		if k, ok := a.ids[key+"\x00s\x00"+id]; ok && k.Time >= a.time-idWindow {
			break // a shard takes it for a duplicate
		}
		r.ID, r.Source = []byte(id), "s"
		a.ids[key+"\x00s\x00"+id] = Known{a.next, ordinal, false, a.time, BodyHash("e", r.Payload)}
	}
	r.Type = rapid.SampledFrom([]entry.Type{entry.Input, entry.Void, entry.DeadLetter}).Draw(t, "type")
	if rapid.IntRange(0, 20).Draw(t, "raise") == 0 {
		a.version++
	}
	if r.Logic = a.version; r.Logic != 0 && (len(a.eras) == 0 || a.eras[len(a.eras)-1].Version != r.Logic) {
		a.eras = append(a.eras, Era{r.Logic, a.next})
	}
	r.Seq = g.head.Seq + 1
	g.head = Head{r.Seq, a.next, a.time}
	a.grains[key] = g
	a.reminders(t, &r, key, ordinal)
	b.Append(&r)
}

// compare asks an index for all that its author knows.
func (a *author) compare(x *Index) {
	a.t.Helper()
	if eras := x.Logic.Eras("k"); !slices.Equal(eras, a.eras) || x.Logic.Raised("k") != (a.raised || len(a.eras) > 1) {
		a.t.Fatalf("the eras are %v, raised: %t; want %v, %t", eras, x.Logic.Raised("k"), a.eras, a.raised)
	}
	var want []Listed
	for key, g := range a.grains {
		if h, err := x.Heads.Get([]byte(key)); err != nil || h != g.head {
			a.t.Fatalf("head of %q: %+v %v, want %+v", key, h, err, g.head)
		}
		state := g.state
		if g.inline.Seq != 0 {
			state = g.inline
		}
		if h, s, err := x.Heads.Load([]byte(key)); err != nil || h != g.head || !same(s, state) {
			a.t.Fatalf("%q is loaded as %+v %+v %v, want %+v %+v", key, h, s, err, g.head, state)
		}
		for seq := uint64(0); seq <= g.head.Seq+1; seq++ {
			var below, above SnapshotPointer
			for _, p := range g.snapshots {
				if p.Seq <= seq {
					below = p
				} else if above.Index == 0 {
					above = p
				}
			}
			if b, o, err := x.Snapshots.BySeq([]byte(key), seq); err != nil || b != below || o != above {
				a.t.Fatalf("snapshots of %q around %d: %+v %+v %v, want %+v %+v", key, seq, b, o, err, below, above)
			}
		}
		for _, p := range g.snapshots {
			for _, at := range []int64{p.Time - 1, p.Time} {
				var below, above SnapshotPointer
				for _, q := range g.snapshots {
					if q.Time <= at {
						below = q
					} else if above.Index == 0 {
						above = q
					}
				}
				if b, o, err := x.Snapshots.ByTime([]byte(key), at); err != nil || b != below || o != above {
					a.t.Fatalf("snapshots of %q around time %d: %+v %+v %v, want %+v %+v", key, at, b, o, err, below, above)
				}
			}
		}
		want = append(want, Listed{string(bytes.TrimPrefix([]byte(key), AppendGrain(nil, "", "k", ""))), g.head})
	}
	slices.SortFunc(want, func(a, b Listed) int { return strings.Compare(a.Key, b.Key) })
	for _, prefix := range []string{"", "a", "0\xff", "nothing"} {
		for _, after := range []string{"", "a", "zz"} {
			for _, limit := range []int{2, 100} {
				var w []Listed
				for _, l := range want {
					if strings.HasPrefix(l.Key, prefix) && (after == "" || l.Key > after) && len(w) < limit {
						w = append(w, l)
					}
				}
				if got, err := x.Heads.List("", "k", prefix, after, limit); err != nil || !slices.Equal(got, w) {
					a.t.Fatalf("list of %q behind %q: %v %v, want %v", prefix, after, got, err, w)
				}
			}
		}
	}
	for id, p := range a.producers {
		got, err := x.Producers.Get(id)
		if err != nil || got == nil || got.Epoch != p.Epoch || got.Watermark != p.Watermark || got.Time != p.Time || !slices.Equal(got.Recent, p.Recent) {
			a.t.Fatalf("producer %q: %+v %v, want %+v", id, got, err, p)
		}
	}
	for _, id := range []string{"p", "q", "nobody"} {
		if got, err := x.Producers.Get(id); a.producers[id] == nil && (got != nil || err != nil) {
			a.t.Fatalf("producer %q: %+v %v, want none", id, got, err)
		}
	}
	for lineage, m := range a.inbox {
		if got := x.Inbox.Mark(lineage); got != m {
			a.t.Fatalf("inbox %d: %v, want %v", lineage, got, m)
		}
	}
	now := x.LastTime()
	for name, k := range a.ids {
		parts := strings.Split(name, "\x00")
		hash := IDHash([]byte(strings.Join(parts[:3], "\x00")), parts[3], parts[4])
		got, ok, err := x.IDs.Find(hash, now-idWindow, now)
		if known := k.Time >= now-idWindow; err != nil || ok != known || known && got != k {
			a.t.Fatalf("id %q: %+v %t %v, want %+v %t", name, got, ok, err, k, known)
		}
	}
	a.compareTimers(x)
	if x.LastData() != a.prev {
		a.t.Fatalf("last data entry %d, want %d", x.LastData(), a.prev)
	}
}
