package eval

import (
	"cmp"
	"iter"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Adjustments returns how the truth and the total of one label change over time. It takes the values in order of
// arrival, on which only the truth at equal times depends.
func Adjustments(labels []*pb.Label) (changes []*pb.Adjustment) {
	var state labelState
	for _, l := range inOrderOfTime(labels) {
		if !plan.Replaces(l, state.latest) {
			continue
		}
		truth, total := state.truth(), state.total
		state.take(l)
		changes = append(changes, &pb.Adjustment{Time: l.Time, Untimed: l.Untimed, Truth: state.truth() - truth,
			Amount: state.total - total})
	}
	return Difference(nil, changes)
}

// Changes yields the values that change the truth or the total of one label, by time, with what each adds to the total.
// The first value is a change even if it is false.
func Changes(labels []*pb.Label) iter.Seq2[*pb.Label, int64] {
	return func(yield func(*pb.Label, int64) bool) {
		var state labelState
		for _, l := range inOrderOfTime(labels) {
			if !plan.Replaces(l, state.latest) {
				continue
			}
			before := state
			state.take(l)
			changed := before.latest == nil || before.latest.Value != l.Value || before.total != state.total
			if changed && !yield(l, state.total-before.total) {
				return
			}
		}
	}
}

// labelState is a label after some of its values.
type labelState struct {
	latest *pb.Label
	total  int64
	// counted has the values whose amounts are in the total, or were replaced by it.
	counted []*pb.Label
}

func (s *labelState) truth() int32 {
	if s.latest.GetValue() {
		return 1
	}
	return 0
}

// take counts events with the same JSON once, because without an id nothing else tells a redelivery from news.
func (s *labelState) take(l *pb.Label) {
	s.latest = l
	isRepeat := slices.ContainsFunc(s.counted, func(other *pb.Label) bool { return other.Origin == l.Origin })
	switch {
	case !l.Value:
		s.total, s.counted = 0, nil
		return
	case l.Amounts == pb.Amounts_AMOUNTS_UNSPECIFIED, isRepeat:
		return
	case l.Amounts == pb.Amounts_AMOUNTS_ADDED:
		s.total += l.Amount
	case len(s.counted) > 0 && s.counted[len(s.counted)-1].Time == l.Time: // providers give times in whole seconds
		s.total = max(s.total, l.Amount)
	default:
		s.total = l.Amount
	}
	s.counted = append(s.counted, l)
}

// Difference returns what turns some adjustments into others, with at most one element for each time.
func Difference(from, to []*pb.Adjustment) (changes []*pb.Adjustment) {
	add := func(a *pb.Adjustment, sign int32) {
		i := slices.IndexFunc(changes, func(c *pb.Adjustment) bool { return c.Time == a.Time && c.Untimed == a.Untimed })
		if i < 0 {
			i = len(changes)
			changes = append(changes, &pb.Adjustment{Time: a.Time, Untimed: a.Untimed})
		}
		changes[i].Truth += sign * a.Truth
		changes[i].Amount += int64(sign) * a.Amount
	}
	for _, a := range from {
		add(a, -1)
	}
	for _, a := range to {
		add(a, 1)
	}
	slices.SortStableFunc(changes, func(a, b *pb.Adjustment) int { return cmp.Compare(a.Time, b.Time) })
	return slices.DeleteFunc(changes, func(c *pb.Adjustment) bool { return c.Truth == 0 && c.Amount == 0 })
}

// voids returns how [IsVoid] changes over time. It takes all values of the two labels, in order of arrival.
func voids(own, unless []*pb.Label) []*pb.Adjustment {
	var first *pb.Label
	if len(own) > 0 {
		first = inOrderOfTime(own)[0]
	}
	var changes []*pb.Adjustment
	var void int32
	for _, change := range Adjustments(unless) {
		if first == nil || change.Time < first.Time {
			changes = append(changes, &pb.Adjustment{Time: change.Time, Untimed: change.Untimed, Truth: change.Truth})
			void += change.Truth
		}
	}
	if first != nil {
		changes = append(changes, &pb.Adjustment{Time: first.Time, Untimed: first.Untimed, Truth: -void})
	}
	return Difference(nil, changes)
}

// netAmounts returns how the total of a label changes, if it is 0 while another label is true. It takes the
// [Adjustments] of both.
func netAmounts(own, unless []*pb.Adjustment) []*pb.Adjustment {
	var both []*pb.Adjustment
	for _, a := range own {
		both = append(both, &pb.Adjustment{Time: a.Time, Untimed: a.Untimed, Amount: a.Amount})
	}
	for _, a := range unless {
		both = append(both, &pb.Adjustment{Time: a.Time, Untimed: a.Untimed, Truth: a.Truth})
	}
	changes := Difference(nil, both)
	var total, net int64
	var truth int32
	for _, a := range changes {
		total += a.Amount
		truth += a.Truth
		next := total
		if truth > 0 {
			next = 0
		}
		a.Truth, a.Amount = 0, next-net
		net = next
	}
	return Difference(nil, changes)
}
