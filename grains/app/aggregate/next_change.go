package aggregate

import (
	"math"

	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Never is the time of a change that will not come.
const Never = math.MaxInt64

// NextChange returns the first event time after at when a sample or tile enters or leaves the window of a query.
func NextChange(e *pb.Entity, q *pb.Query, at int64) int64 {
	i, ok := Of(e).search(q.Series)
	if !ok {
		return Never
	}
	next, edges := firstAfter(seriesIn(e, q.SinceSeries), at), []int64{-q.Window, 0, q.Ahead}
	if q.Session > 0 {
		edges = append(edges, -q.Session-1, -q.Session, q.Session)
	}
	for _, edge := range edges {
		if t := firstAfter(e.Series[i], at+edge); t != Never {
			next = min(next, t-edge)
		}
	}
	return next
}

// firstAfter counts the middle and the end of a tile, where [window.consider] changes its result.
func firstAfter(s *pb.Series, at int64) int64 {
	first := int64(Never)
	if i := after(s.Times, at); i < len(s.Times) {
		first = s.Times[i]
	}
	consider := func(t *pb.Tile) {
		if middle := t.First + (t.Last-t.First)/2; middle > at {
			first = min(first, middle)
		} else if t.Last > at {
			first = min(first, t.Last)
		}
	}
	for _, t := range s.Tiles {
		consider(t)
	}
	if s.Rest != nil {
		consider(s.Rest)
	}
	return first
}
