package actors_test

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/entry"
	"github.com/granary-dev/granary/persistence"
)

func (r *tieredRig) abandon(s entry.Segment) {
	r.must(r.objects.Delete(r.t.Context(), s.Name))
	r.step(actors.ChangeManifest{Change: r.manifest().Abandon(s)})
	r.dropCache()
}

// pageThrough returns the seqs that a reader gets who continues after each gap.
func (r *tieredRig) pageThrough(key string) (seqs []uint64) {
	for from := uint64(0); ; {
		read := r.history(key, from, 0, 3, false)
		for _, record := range read.History.Records {
			seqs, from = append(seqs, record.Seq), record.Seq+1
		}
		switch {
		case read.Failed == actors.Expired && read.Oldest > from:
			from = read.Oldest
		case read.Failed != actors.Folded:
			r.t.Fatalf("%s from %d: %s", key, from, read.Why)
		case !read.History.More:
			return seqs
		}
	}
}

func TestReadsAroundAbandonedSegments(t *testing.T) {
	keys := []string{"hot", "hot", "hot", "hot", "warm", "warm", "cool", "cold"}
	for seed := range uint64(12) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r, random := newTieredRig(t), rand.New(rand.NewPCG(seed, 2))
			for range 7 {
				for range 4 {
					r.add(keys[random.IntN(len(keys))], 1+random.IntN(2))
				}
				r.seal(1000)
			}
			r.add(keys[random.IntN(len(keys))], 1)
			for range 1 + seed%2 {
				segments := r.manifest().Segments
				r.abandon(segments[random.IntN(len(segments))])
			}
			r.restart(cart(1))
			gaps := r.manifest().Abandoned()
			lost := func(index uint64) bool {
				return slices.ContainsFunc(gaps, func(s entry.Segment) bool { return s.First <= index && index <= s.Last })
			}
			records := 0
			for key, states := range r.states {
				records += r.checkAroundGaps(key, states, lost, gaps[0].MinTime)
			}
			retained, err := r.scan(persistence.Filter{Kind: "cart", Retained: true})
			retained = slices.DeleteFunc(retained, func(h actors.HistoryRecord) bool { return !h.Type.Numbered() })
			if err != nil || len(retained) != records {
				t.Errorf("a scan found %d of %d intact records: %v", len(retained), records, err)
			}
			_, err = r.scan(persistence.Filter{Kind: "cart"})
			if gap, ok := errors.AsType[*persistence.ExpiredError](err); !ok || gap.Through != gaps[0].Last {
				t.Errorf("a subscriber gets %v at the gap %+v", err, gaps[0])
			}
			if _, err = r.scan(persistence.Filter{Kind: "cart", NotBefore: math.MaxInt64}); err != nil {
				t.Errorf("a reader of later records: %v", err)
			}
		})
	}
}

// checkAroundGaps returns the number of a grain's intact records.
func (r *tieredRig) checkAroundGaps(key string, states []*actors.Get, lost func(uint64) bool, firstLost int64) int {
	if now, want := r.get(key, 0).Get, states[len(states)-1]; !bytes.Equal(now.State, want.State) {
		r.t.Errorf("%s: the current state is %q, want %q", key, now.State, want.State)
	}
	var intact []uint64
	for _, want := range states {
		if !lost(want.Position.Index) {
			intact = append(intact, want.Seq)
		}
		for how, read := range []*actors.Read{r.past(key, want.Seq, 0), r.past(key, 0, want.Time+1)} {
			same := read.Failed == actors.Folded && read.Get.Seq == want.Seq && bytes.Equal(read.Get.State, want.State)
			if !same && (read.Failed != actors.Expired || want.Time+1 < firstLost) {
				r.t.Errorf("%s, read %d: got %+v %s, want %+v", key, how, read.Get, read.Why, want)
			}
		}
	}
	if got := r.pageThrough(key); !slices.Equal(got, intact) {
		r.t.Errorf("%s: history has %v, want %v", key, got, intact)
	}
	if back := r.history(key, 0, 0, 1000, true); back.Failed == actors.Folded && !back.History.More &&
		len(back.History.Records) != len(intact) {
		r.t.Errorf("%s: newest first, history ends silently after %d of %v", key, len(back.History.Records), intact)
	}
	return len(intact)
}
