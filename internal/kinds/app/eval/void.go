package eval

import pb "github.com/granary-dev/granary/proto/granary/entity/v1"

// IsVoid reports whether an event cannot mature for a label. It takes the latest values of that label and of the one
// that its unless names. Either may be nil.
func IsVoid(own, unless *pb.Label) bool { return own == nil && unless.GetValue() }

// Voids returns how [IsVoid] changes over time. It takes all values of the two labels, in order of arrival.
func Voids(own, unless []*pb.Label) []*pb.Adjustment {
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
