package aggregate

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/granary-dev/granary/grains/compute/affinity"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// MaxTogether is how many other items an item keeps.
const MaxTogether = affinity.MaxSimilar

// Kind tells the samples of together from all others. They need no shape, because a layout may lag behind the samples
// and the pairs must be sent in the same turn. The values are journaled.
type Kind uint8

const (
	// Plain samples are kept as they are.
	Plain Kind = iota
	// Visit goes from an event to its visitor. The text is the item, as ENTITY/KEY.
	Visit
	// Seen goes from an event to its item, and shows that the item exists.
	Seen
	// fan goes from a visitor to an item, and adds its value to the number of visitors.
	fan
	// pair goes from a visitor to an item, and adds its value to the weight of the key in its text.
	pair
	// faintPair is a pair from a burst. It ages no entry, and evicts only a lighter one.
	faintPair
	// Earliest adds nothing. It says that an equal sample has arrived before all others of its time.
	Earliest
	// gap adds nothing. It says that an event lacks its value.
	gap
	// adjustment is kept like a plain sample. Its text is a mark.
	adjustment = 2 * removal
)

// similar is the series of together in an item. It has an entry for each other item:
//
//	Times   the number of the entry's last pair, in order
//	Values  its weight
//	Texts   its key
//	Rest    Count is the number of the item's events, and WholeSum that of its visitors
type similar struct{ series }

// OnlyPaired reports whether a series is one of together that has had no event about its own item.
func OnlyPaired(s *pb.Series) bool { return s.Rest != nil && s.Rest.Count == 0 }

func (s similar) take(sample Sample) {
	rest, _ := s.rest()
	s.Newest = max(s.Newest, sample.Time, 1) // the packed form takes 0 for the last of Times
	switch {
	case sample.Kind == Seen:
		addSample(rest, timesOnly, sample)
	case sample.Kind == fan:
		rest.WholeSum = max(0, rest.WholeSum+sample.Value)
	case sample.Kind == faintPair && sample.Value > 0:
		s.strengthenFaintly(sample.Text, sample.Value)
	case sample.Value > 0:
		s.strengthen(sample.Text, sample.Value)
	default:
		s.weaken(sample.Text, -sample.Value)
	}
}

func lastPair(s *pb.Series) int64 {
	if len(s.Times) == 0 {
		return 0
	}
	return s.Times[len(s.Times)-1]
}

func (s similar) strengthen(key string, weight int64) {
	pairs := lastPair(s.Series)
	if i := slices.Index(s.Texts, key); i >= 0 {
		weight += s.Values[i]
		s.remove(i)
	} else if len(s.Texts) == MaxTogether {
		s.remove(affinity.Weakest(s.Values, s.Times, pairs))
	}
	s.Times = append(s.Times, pairs+1)
	s.Values = append(s.Values, weight)
	s.Texts = append(s.Texts, key)
}

// strengthenFaintly adds a new entry at an age at which the next pair may evict it.
func (s similar) strengthenFaintly(key string, weight int64) {
	if i := slices.Index(s.Texts, key); i >= 0 {
		s.Values[i] += weight
		return
	}
	pairs := lastPair(s.Series)
	if len(s.Texts) == MaxTogether {
		weakest := affinity.Weakest(s.Values, s.Times, pairs)
		if s.Values[weakest] >= weight {
			return
		}
		s.remove(weakest)
	}
	at := max(0, pairs-affinity.ProtectedAge)
	i := after(s.Times, at)
	s.Times = slices.Insert(s.Times, i, at)
	s.Values = slices.Insert(s.Values, i, weight)
	s.Texts = slices.Insert(s.Texts, i, key)
}

func (s similar) weaken(key string, weight int64) {
	switch i := slices.Index(s.Texts, key); {
	case i < 0: // evicted
	case s.Values[i] <= weight:
		s.remove(i)
	default:
		s.Values[i] -= weight
	}
}

func (s series) remove(i int) {
	s.Times = slices.Delete(s.Times, i, i+1)
	s.Values = slices.Delete(s.Values, i, i+1)
	if len(s.Texts) > 0 {
		s.Texts = slices.Delete(s.Texts, i, i+1)
	}
}

// together returns the keys by falling score. Only a replay can take the pairs after the window out of the weights.
func (w *window) together() (any, Precision) {
	s, q := w.series, w.query
	if s.Newest > w.end {
		w.precision = Incomplete
	}
	if len(s.Texts) == 0 {
		return nil, w.precision
	}
	type scored struct {
		key   string
		score float64
	}
	all := make([]scored, 0, MaxTogether)
	scale := affinity.Scale(1, uint64(s.Rest.GetWholeSum()))
	for i, key := range s.Texts {
		score, age := affinity.Score(scale, uint64(s.Values[i])), uint64(lastPair(s)-s.Times[i])
		all = append(all, scored{key, affinity.WithBonus(score, age)})
	}
	slices.SortStableFunc(all, func(a, b scored) int { return cmp.Compare(b.score, a.score) })
	all = all[:min(len(all), int(q.N))]
	list := make([]any, 0, 2*len(all))
	for _, entry := range all {
		if q.Input == appv1.Type_TYPE_INT {
			list = append(list, must(strconv.ParseInt(entry.key, 10, 64)))
		} else {
			list = append(list, entry.key)
		}
		if q.Scores {
			list = append(list, entry.score)
		}
	}
	return list, w.precision
}
