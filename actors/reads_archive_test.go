package actors_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/archive"
	"github.com/granary-dev/granary/persistence/segment"
)

// hookedStore calls a function before every read.
type hookedStore struct {
	archive.Store
	before func() error
}

func (s *hookedStore) Get(ctx context.Context, name string, offset, length int64) (io.ReadCloser, error) {
	if s.before != nil {
		if err := s.before(); err != nil {
			return nil, err
		}
	}
	return s.Store.Get(ctx, name, offset, length)
}

// tieredRig is a rig with an archive. It remembers the present state after each event, to compare past states with.
type tieredRig struct {
	*rig
	objects *hookedStore
	states  map[string][]*actors.Get
}

func newTieredRig(t *testing.T) *tieredRig {
	r := &tieredRig{newRig(t, cart(1), actors.Config{}), &hookedStore{Store: archive.NewDir(vfs.NewMem(), "/")},
		map[string][]*actors.Get{}}
	r.dropCache()
	return r
}

func (r *tieredRig) dropCache() { r.w.store.SetArchive(r.objects, segment.NewCache(8<<20)) }

func (r *tieredRig) add(key string, events int) {
	for range events {
		r.w.now += 1000
		r.tell(actors.Folded, key, fmt.Sprint("add ", len(r.entries)))
		r.states[key] = append(r.states[key], r.get(key, 0).Get)
	}
}

func (r *tieredRig) manifest() persistence.Manifest {
	m, err := r.w.store.Manifest(1)
	r.must(err)
	return m
}

// install stores a segment and commits it together with a change.
func (r *tieredRig) install(change entry.ManifestChange, fill func(*segment.Writer) error) {
	var out bytes.Buffer
	w := segment.NewWriter(&out)
	w.BlockBytes, change.Version = 800, r.manifest().Version
	r.must(fill(w))
	info, err := w.Finish(fmt.Sprint(change.Version, ".seg"))
	r.must(err)
	r.must(archive.PutBytes(r.t.Context(), r.objects, info.Name, out.Bytes()))
	change.Add = []entry.Segment{entry.Segment(info)}
	r.step(actors.ChangeManifest{Change: change})
	for range 3 {
		r.w.now += 1e6
		r.step(actors.Tick{})
	}
	floor, err := r.w.store.Floor(1)
	if m := r.manifest(); err != nil || m.Version == change.Version || floor.Index != m.Sealed {
		r.t.Fatalf("manifest %+v, floor %+v, %v", m, floor, err)
	}
}

// seal archives up to the given number of entries.
func (r *tieredRig) seal(entries uint64) {
	after, err := r.w.store.SealedPlace(1)
	r.must(err)
	r.install(entry.ManifestChange{}, func(w *segment.Writer) error {
		_, err := r.w.store.WriteSegment(w, 1, after, min(after.Index+entries, r.shard.Applied()), math.MaxInt)
		return err
	})
}

// rewrite replaces and deletes every segment. It expires the records of one grain up to a base snapshot.
func (r *tieredRig) rewrite(key string, base uint64, marks map[string]uint64) {
	for _, old := range r.manifest().Segments {
		src, err := segment.Open(r.t.Context(), r.objects, segment.Info(old), nil)
		r.must(err)
		r.install(entry.ManifestChange{Remove: []string{old.Name}, Marks: marks}, func(w *segment.Writer) error {
			_, err := segment.Rewrite(r.t.Context(), w, src, func(_ uint64, rec *entry.Record) segment.Action {
				if string(rec.Key) == key && (rec.Seq < base || rec.Seq == base && rec.Type.Numbered()) {
					return segment.Drop
				}
				return segment.Keep
			})
			return err
		})
		r.must(r.objects.Delete(r.t.Context(), old.Name))
	}
}

// delete journals a tombstone.
func (r *tieredRig) delete(key string) {
	last, index := r.get(key, 0).Get, r.shard.Applied()+1
	tail := &actors.Read{Tail: &actors.Tail{}}
	r.step(tail)
	var b entry.Builder
	b.Reset(r.w.now)
	b.Append(&entry.Record{Type: entry.Tombstone, Kind: "cart", Key: []byte(key), Seq: last.Seq + 1,
		Back: index - last.Position.Index, Time: r.w.now})
	r.commit(b.Close(entry.Header{Lineage: 1, Term: 1, Index: index, Previous: tail.Tail.Place.Data}))
	r.restart(cart(1))
	delete(r.states, key)
}

func (r *tieredRig) finish(read *actors.Read) *actors.Read {
	for r.step(read); read.NeedsArchive(); r.step(read) {
		read.FetchArchive(r.t.Context())
	}
	return read
}

func (r *tieredRig) history(key string, from, to uint64, limit int, newestFirst bool) *actors.Read {
	return r.finish(&actors.Read{History: &actors.History{Kind: r.kind, Key: key, From: from, To: to, Limit: limit,
		NewestFirst: newestFirst}})
}

func (r *tieredRig) past(key string, seq uint64, time int64) *actors.Read {
	return r.finish(&actors.Read{Get: &actors.Get{Kind: r.kind, Key: key, AtSeq: seq, AtTime: time}})
}

// check reads every moment of a grain whose history has expired up to base.
func (r *tieredRig) check(key string, base uint64) {
	r.t.Helper()
	states := r.states[key]
	for _, want := range states {
		for how, read := range []*actors.Read{r.past(key, want.Seq, 0), r.past(key, 0, want.Time+1)} {
			expired := read.Failed == actors.Expired && read.Oldest == base+1
			same := read.Failed == actors.Folded && read.Get.Seq == want.Seq && bytes.Equal(read.Get.State, want.State)
			switch {
			case want.Seq < base && expired:
			case want.Seq == base && (same || how == 1 && expired): // the snapshot may be later than the time
			case want.Seq > base && same && read.Get.Position == want.Position && read.Get.Time == want.Time:
			default:
				r.t.Fatalf("%s, base %d, read %d: got %+v %s, want %+v", key, base, how, read.Get, read.Why, want)
			}
		}
		if read := r.history(key, want.Seq, 0, 7, false); want.Seq > base {
			r.wantPage(read, states[want.Seq-1:])
		} else if read.Failed != actors.Expired || read.Oldest != base+1 {
			r.t.Fatalf("%s from %d, base %d: %v, oldest %d", key, want.Seq, base, read.Failed, read.Oldest)
		}
		r.wantPage(r.history(key, 0, want.Seq, 7, true), states[min(base, want.Seq):want.Seq])
	}
	r.wantPage(r.history(key, 0, 0, 1000, false), states[base:])
	r.wantPage(r.history(key, 0, 0, 1000, true), states[base:])
	if read := r.past(key, 0, 1); (read.Failed == actors.Folded) != (base == 0) || read.Get.Seq != 0 {
		r.t.Fatalf("%s before its first record, base %d: %+v %s", key, base, read.Get, read.Why)
	}
}

func (r *tieredRig) wantPage(read *actors.Read, want []*actors.Get) {
	r.t.Helper()
	h := read.History
	if want = slices.Clone(want); h.NewestFirst {
		slices.Reverse(want)
	}
	same := func(got actors.HistoryRecord, want *actors.Get) bool {
		return got.Seq == want.Seq && got.Index == want.Position.Index && got.Ordinal == want.Position.Ordinal
	}
	if read.Failed != actors.Folded || len(want) != h.Limit && h.More != (len(want) > h.Limit) ||
		!slices.EqualFunc(h.Records, want[:min(len(want), h.Limit)], same) {
		r.t.Fatalf("%s %d..%d, newest first %v: %d records, more %v, want %d: %s", h.Key, h.From, h.To, h.NewestFirst,
			len(h.Records), h.More, len(want), read.Why)
	}
}

// scan returns the records that a reader of the journal sees.
func (r *tieredRig) scan(filter persistence.Filter) (records []actors.HistoryRecord, err error) {
	for at, upto := (persistence.Place{Lineage: 1}), r.shard.Applied(); at.Index < upto && err == nil; {
		var entries []*entry.Reader
		entries, at, err = r.w.store.ReadCommitted(r.t.Context(), 1, at, upto, 500, filter)
		for _, e := range entries {
			for range e.Count {
				rec := actors.HistoryRecord{Index: e.Header.Index}
				_, err := e.Next(&rec.Record)
				r.must(err)
				records = append(records, rec)
			}
		}
	}
	return records, err
}

func TestReadsAcrossTiers(t *testing.T) {
	keys := []string{"hot", "warm", "cool", "cold"}
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, random := newTieredRig(t), rand.New(rand.NewPCG(seed, 1))
			for range 100 {
				key := keys[min(random.IntN(4), random.IntN(4))]
				r.add(key, 1)
				switch n := random.IntN(50); {
				case n < 10:
					r.seal(1 + random.Uint64N(10+10*seed))
				case n < 12:
					r.delete(key)
				}
			}
			records, err := r.scan(persistence.Filter{Kind: "cart"})
			r.must(err)
			for _, key := range keys {
				r.check(key, 0)
				seen, base := &actors.History{Key: key, Limit: 1000}, uint64(0)
				for _, rec := range records {
					switch {
					case string(rec.Key) != key:
					case rec.Type == entry.Input:
						seen.Records = append(seen.Records, rec)
					case rec.Type == entry.Snapshot && rec.Index <= r.manifest().Sealed && random.IntN(3) == 0:
						base = rec.Seq
					}
				}
				r.wantPage(&actors.Read{History: seen}, r.states[key])
				r.rewrite(key, base, nil)
				r.check(key, base)
			}
		})
	}
}

func TestArchiveFaults(t *testing.T) {
	r := newTieredRig(t)
	r.add("a", 20)
	r.seal(100)
	r.add("a", 2)
	want := func(outcome actors.Outcome, cause error, text string) {
		t.Helper()
		for _, read := range []*actors.Read{r.history("a", 1, 0, 5, false), r.past("a", 3, 0)} {
			if read.Failed != outcome || !strings.Contains(read.Why, text) {
				t.Fatalf("got %v %q, want %v %q", read.Failed, read.Why, outcome, text)
			}
		}
		if _, err := r.scan(persistence.Filter{Kind: "cart"}); !errors.Is(err, cause) {
			t.Fatalf("scan: %v, want %v", err, cause)
		}
		r.wantPage(r.history("a", 21, 0, 5, true), r.states["a"][20:])
	}
	r.objects.before = func() error { return archive.ErrUnavailable }
	want(actors.ArchiveUnavailable, persistence.ErrArchiveUnavailable, "unavailable")
	r.objects.before = nil

	data, err := archive.ReadAll(t.Context(), r.objects, "0.seg")
	r.must(errors.Join(err, r.objects.Delete(t.Context(), "0.seg")))
	want(actors.Corrupt, persistence.ErrSegmentMissing, "0.seg is missing")

	data[10]++
	r.must(archive.PutBytes(t.Context(), r.objects, "0.seg", data))
	want(actors.Corrupt, entry.ErrCorrupt, "0.seg is corrupt")
	for _, filter := range []persistence.Filter{
		{Stream: "other"}, {Kind: "other"}, {Kind: "cart", Prefix: "b"}, {NotBefore: r.w.now},
	} {
		if records, err := r.scan(filter); err != nil || records[len(records)-1].Seq != 22 {
			t.Fatalf("%+v did not skip the damaged block: %v", filter, err)
		}
	}
	data[10]--
	r.must(archive.PutBytes(t.Context(), r.objects, "0.seg", data))
	r.dropCache()
	r.check("a", 0)

	r.step(actors.ChangeManifest{Change: entry.ManifestChange{Version: r.manifest().Version, Remove: []string{"0.seg"}}})
	want(actors.Corrupt, entry.ErrCorrupt, "no segment")
}

func TestChangesDuringArchiveRead(t *testing.T) {
	r := newTieredRig(t)
	r.add("a", 20)
	r.seal(10)
	during := func(change func()) {
		r.dropCache()
		r.objects.before = func() error {
			r.objects.before = nil
			change()
			return nil
		}
	}
	rewrite := func() { r.rewrite("a", 0, nil) }
	for _, change := range []func(){func() { r.seal(5) }, rewrite, func() { r.delete("a") }} {
		during(change)
		read := r.history("a", 0, 0, 100, false)
		r.wantPage(read, r.states["a"])
	}
	during(rewrite)
	_, err := r.scan(persistence.Filter{Kind: "cart"})
	r.must(err)

	during(func() { r.rewrite("a", 8, map[string]uint64{"kind/cart": 9}) })
	_, err = r.scan(persistence.Filter{Kind: "cart"})
	if expired := new(persistence.ExpiredError); !errors.As(err, &expired) || expired.Through != 9 {
		t.Fatalf("scan of expired history: %v", err)
	}
}

func TestOldRecordsNeedFewSegments(t *testing.T) {
	r := newTieredRig(t)
	r.add("rare", 1)
	for range 100 {
		r.add("busy", 1)
		r.seal(100)
	}
	r.add("rare", 1)
	for key, seq := range map[string]uint64{"rare": 1, "busy": 30} {
		requests := 0
		r.dropCache()
		r.objects.before = func() error { requests++; return nil }
		r.wantPage(r.history(key, seq, 0, 1, false), r.states[key][seq-1:])
		if read := r.past(key, seq, 0); read.Get.Seq != seq || requests > 20 {
			t.Errorf("%s: seq %d after %d requests: %s", key, read.Get.Seq, requests, read.Why)
		}
	}
}
