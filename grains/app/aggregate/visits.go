package aggregate

import (
	"math"
	"slices"
	"strings"

	"github.com/granary-dev/granary/grains/compute/affinity"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	reach = affinity.MaxDistance
	// unpaired is the distance between two items of which one is absent.
	unpaired = 0

	// MaxVisitSends bounds the items that one visit updates: its own, its neighbours, and either those of its old place
	// or the items that it mutes with theirs.
	MaxVisitSends = 1 + 4*reach + muteStep
	// MaxLines different elements of a list are paired.
	MaxLines = 64
	// MaxListSends bounds the items that the visits of one list update.
	MaxListSends = MaxLines + 2*reach
)

// The value of a [Visit] is its mode, or for a revisit the complement of that. It is journaled.
const (
	// Undamped visits have the weights of the built-in recommender.
	Undamped int64 = iota
	// Damped visits weigh less in a burst.
	Damped
	// Line is an element of a list. It is damped, but neither moves nor mutes items, so a list updates adjacent ones.
	// Its event does not reach the item, so the visitor sends [Seen].
	Line
)

func modeOf(visit Sample) int64 { return max(visit.Value, ^visit.Value) }

// visits is the series of together in a visitor: its latest [MaxSamples] items, each at the time of its first event and
// with its burst as the value.
//
// Invariant: the weights that it has sent add up to those of its items in order of event time, given their bursts.
type visits struct {
	series
	// entity is that of the items.
	entity string
	out    *outbox
	// notBefore is the earliest time of a sent sample, so that muting does not change reads of the past.
	notBefore int64
	// revisit says that the item may have been deleted since the visit.
	revisit bool
}

// visitsOf also returns the key of the visited item.
func (s series) visitsOf(visit Sample, out *outbox) (_ visits, key string) {
	entity, key, _ := strings.Cut(visit.Text, "/")
	return visits{s, entity, out, math.MinInt64, visit.Value < 0}, key
}

func (s series) visit(sample Sample, out *outbox) {
	v, key := s.visitsOf(sample, out)
	known, isLine := slices.Index(s.Texts, key), modeOf(sample) == Line
	switch {
	case known >= 0 && (isLine || s.Times[known] <= sample.Time):
		return
	case len(s.Times) == MaxSamples && sample.Time < s.Times[0]: // its neighbours are forgotten
		return
	case known >= 0:
		v.link(known, -1)
		s.remove(known)
	}
	burst := v.burstOf(sample)
	s.add(Sample{Time: sample.Time, Value: burst, Text: key})
	i := after(s.Times, sample.Time) - 1
	v.link(i, 1)
	if isLine {
		v.count(i, Sample{Kind: Seen})
	} else if known < 0 && !counts(burst) {
		v.muteAround(sample.Time)
	}
	if len(s.Times) > MaxSamples {
		s.remove(0)
	}
}

// removeVisit leaves it to a [Replay] to find a later visit of the item.
func (s series) removeVisit(sample Sample, out *outbox) {
	v, key := s.visitsOf(sample, out)
	i := slices.Index(s.Texts, key)
	if i < 0 || s.Times[i] != sample.Time {
		return
	}
	v.link(i, -1)
	if modeOf(sample) == Line {
		v.count(i, Sample{Kind: Seen | removal})
	}
	s.remove(i)
}

// link sends what the item at an index contributes, or with the sign -1 takes it back. An item between two others also
// moves those apart.
func (v visits) link(i int, sign int64) {
	v.count(i, Sample{Kind: fan, Value: sign})
	for a := i - 1; a >= max(0, i-reach); a-- {
		for b := i + 1; b < len(v.Times) && b-a-1 <= reach; b++ {
			v.pair(a, b, b-a-1, b-a, sign)
		}
		v.pair(a, i, unpaired, i-a, sign)
	}
	for b := i + 1; b < len(v.Times) && b-i <= reach; b++ {
		v.pair(i, b, unpaired, b-i, sign)
	}
}

// count sends an item a sample about itself, unless it is muted.
func (v visits) count(i int, sample Sample) {
	if counts(v.Values[i]) {
		sample.Time = v.Times[i]
		v.send(i, sample)
	}
}

// pair sends the change from one distance to another. It dates both samples by the later item, so that a read of the
// past has only the pairs that were complete then.
func (v visits) pair(earlier, later, from, to int, sign int64) {
	kind, burst := pair, max(v.Values[earlier], v.Values[later])
	if burst > fullBurst {
		kind = faintPair
	}
	change := func(item, other int, weight int64) {
		if weight != 0 {
			v.send(item, Sample{Kind: kind, Time: v.Times[later], Value: sign * weight, Text: v.Texts[other]})
		}
	}
	oldForward, oldBackward := weights(from, burst)
	forward, backward := weights(to, burst)
	change(earlier, later, forward-oldForward)
	change(later, earlier, backward-oldBackward)
}

func (v visits) send(to int, sample Sample) {
	if v.out != nil {
		sample.Time = max(sample.Time, v.notBefore)
		creates := sample.Kind == fan && sample.Value > 0 && !v.revisit
		v.out.add(v.entity+"/"+v.Texts[to], v.Id, sample, creates)
	}
}

// outbox collects one update for each item.
type outbox struct {
	deliveries []*pb.Delivery
	builders   []Builder
}

func (o *outbox) add(key string, series uint32, sample Sample, creates bool) {
	i := slices.IndexFunc(o.deliveries, func(d *pb.Delivery) bool { return d.Key == key })
	if i < 0 {
		i = len(o.deliveries)
		// The visitor's earlier update has created the item, so a missing one was deleted or has expired.
		update := &pb.Update{OnlyExisting: true, Samples: make([]byte, 0, 32)}
		o.deliveries = append(o.deliveries, &pb.Delivery{Key: key, Update: update})
		o.builders = append(o.builders, Builder{Update: update})
	}
	o.builders[i].Add(series, sample)
	if creates {
		o.deliveries[i].Update.OnlyExisting = false
	}
}
