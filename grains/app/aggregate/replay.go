package aggregate

import (
	"math"
	"slices"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

type seriesSample struct {
	series uint32
	Sample
}

// Replay computes an entity from the samples in its history. If these have removals, a second pass skips the removed
// samples, so that no tile has to subtract them.
type Replay struct {
	// Entity is unpacked.
	Entity *pb.Entity
	// Revisits has, after the second pass, an update for each remaining visit of an item that has lost one.
	Revisits []*pb.Update

	until, arrived int64
	second         bool
	// ahead counts the removals whose sample the second pass has not met yet, and skipped those whose sample it has.
	ahead, skipped map[seriesSample]int
	unvisited      map[string]bool
}

// NewReplay takes the times of [Set.AddUntil].
func NewReplay(layout *pb.Layout, until, arrived int64) *Replay {
	return &Replay{Entity: &pb.Entity{Layout: layout}, until: until, arrived: arrived,
		ahead: map[seriesSample]int{}, skipped: map[seriesSample]int{}, unvisited: map[string]bool{}}
}

// Restart reports whether the history needs a second pass, and prepares for it.
func (r *Replay) Restart() bool {
	if r.second || len(r.ahead) == 0 {
		return false
	}
	r.Entity.Series, r.second = nil, true
	return true
}

// Add takes the samples of an update.
func (r *Replay) Add(samples []byte) { Samples(&pb.Update{Samples: samples}, r.add) }

// Merge takes what a combiner has collected.
func (r *Replay) Merge(collected []*pb.Series) {
	for _, from := range collected {
		summary := &pb.Series{Id: from.Id, Tiles: from.Tiles, Rest: from.Rest, FirstGap: from.FirstGap, LastGap: from.LastGap}
		Of(r.Entity).Merge([]*pb.Series{summary}, r.until)
		for i := range from.Times {
			r.add(from.Id, sampleAt(from, i))
		}
	}
}

// Forget takes the samples of a [pb.Forget].
func (r *Replay) Forget(samples []byte) { Forget(r.Entity, samples, r.until) }

func (r *Replay) add(series uint32, s Sample) {
	key, removes := seriesSample{series, s.Removal()}, s.Kind&removal != 0
	if removes {
		key.Sample = s
	}
	switch {
	case s.Kind == Visit && s.Value < 0: // a revisit stands for no event of its own
	case removes && !r.second:
		r.ahead[key]++
		r.unvisited[s.Text] = true
	case removes && r.skipped[key] > 0:
		r.skipped[key]--
	case removes: // a combiner had summarized the sample, or the entity never got it
		r.ahead[key]--
		r.keep(series, s)
	case r.second && r.ahead[key] > 0:
		r.ahead[key]--
		r.skipped[key]++
	default:
		r.keep(series, s)
	}
}

func (r *Replay) keep(series uint32, s Sample) {
	Of(r.Entity).AddUntil(r.until, r.arrived, series, s)
	if r.second && s.Kind == Visit && r.unvisited[s.Text] {
		var b Builder
		s.Value = ^s.Value
		b.Add(series, s)
		r.Revisits = append(r.Revisits, b.Update)
	}
}

// Series returns the replayed series with an id, which may be empty.
func (r *Replay) Series(id uint32) *pb.Series {
	if i, ok := Of(r.Entity).search(id); ok {
		return r.Entity.Series[i]
	}
	return &pb.Series{Id: id}
}

// Stale returns the ids of the series of an entity, packed or not, that [Rebuild] would improve.
func Stale(e *pb.Entity) (ids []uint32) {
	Read(e, nil, func(view *pb.Entity) {
		for _, s := range view.Series {
			if slices.ContainsFunc(summaries(s), isStale) {
				ids = append(ids, s.Id)
			}
		}
	})
	return ids
}

// countUntil needs a time after all tiles.
func countUntil(s *pb.Series, until int64) uint64 {
	n := uint64(after(s.Times, until))
	for _, t := range summaries(s) {
		n += t.Count
	}
	return n
}

// seam returns the time after which two series have summarized nothing.
func seam(a, b *pb.Series) int64 { return max(summarizedUntil(a), summarizedUntil(b)) }

// Rebuild replaces the older part of some series with their replay, of which it takes ownership. The entity keeps its
// newer samples, so it need not stand still during the replay. If the older part has gained a sample since, Rebuild
// changes nothing and returns false.
func Rebuild(e *pb.Entity, replayed []*pb.Series) (ok bool, _ error) {
	Read(e, nil, func(view *pb.Entity) {
		ok = !slices.ContainsFunc(replayed, func(next *pb.Series) bool {
			i, found := Of(view).search(next.Id)
			if !found {
				return false
			}
			until := seam(view.Series[i], next)
			return countUntil(view.Series[i], until) != countUntil(next, until)
		})
	})
	if !ok {
		return false, nil
	}
	if err := Unpack(e); err != nil {
		return false, err
	}
	for _, next := range replayed {
		if i, found := Of(e).search(next.Id); found {
			shape, _ := Of(e).shape(next.Id)
			series{next, shape}.takeNewer(e.Series[i])
			e.Series[i] = next
		}
	}
	Change(e, true, nil, nil, nil) // packs it again
	return true, nil
}

// takeNewer replaces the samples after the seam with those of another series.
func (s series) takeNewer(from *pb.Series) {
	until := seam(s.Series, from)
	mergeGaps(s.Series, from, math.MaxInt64)
	n := after(s.Times, until)
	s.Times, s.Values, s.Texts = s.Times[:n], s.Values[:n], s.Texts[:min(n, len(s.Texts))]
	for i := after(from.Times, until); i < len(from.Times); i++ {
		s.add(sampleAt(from, i))
	}
	s.trim(true)
}

// summarizedUntil returns the latest time of a sample that is no longer kept as it is.
func summarizedUntil(s *pb.Series) int64 {
	until := int64(math.MinInt64)
	if s.Rest != nil {
		until = s.Rest.Last
	}
	for _, t := range s.Tiles {
		until = max(until, t.Last)
	}
	return until
}
