// Package lane is the kind "lane": it learns transit times between an origin and a destination.
//
// An estimate uses only deliveries before its start in event time, so an imported order never learns from its future.
package lane

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/samples/internal/check"
	lanev1 "github.com/granary-dev/granary/proto/granary/lane/v1"
)

const (
	defaultRoute = "default"
	maxTransit   = 366 * 24 * time.Hour
	maxLegs      = 128
	maxHistory   = 32_768 // far above maxSample, because the shards of an import reach the lane out of order
	maxSample    = 64
	minSample    = 5
	retiredAfter = 30 * 24 * time.Hour
)

// Kind declares the kind.
var Kind = grains.Kind[*lanev1.Lane]{
	Name:          "lane",
	Version:       1,
	Doc:           "transit times by route between an origin and a destination",
	SnapshotEvery: 2048, // the state is large compared with an event
	Handlers: grains.Handlers[*lanev1.Lane]{
		grains.On(transit), grains.On(answer).AdminOnly(), grains.Query(routes),
	},
	ValidatesFirst: true,
}

func transit(t *grains.Turn, s *lanev1.Lane, e *lanev1.Transit) error {
	if !e.Start.IsValid() || !e.End.IsValid() {
		return grains.Reject("start and end are required and must be valid times")
	}
	end := e.End.AsTime()
	duration := end.Sub(e.Start.AsTime())
	if err := cmp.Or(
		check.OptionalName("route", e.Route), check.OptionalName("location", e.Location),
		check.NotFuture(t, "end", end), check.Range("the time from start to end", duration, 0, maxTransit),
	); err != nil {
		return err
	}
	route := cmp.Or(e.Route, defaultRoute)
	leg := find(s, route, e.Location)
	if leg == nil {
		leg = &lanev1.Leg{Route: route, Location: e.Location}
		s.Legs = append(s.Legs, leg)
	}
	i, _ := slices.BinarySearch(leg.EndMicros, end.UnixMicro()+1)
	leg.EndMicros = slices.Insert(leg.EndMicros, i, end.UnixMicro())
	leg.DurationMicros = slices.Insert(leg.DurationMicros, i, duration.Microseconds())
	if len(s.Legs) > maxLegs {
		evict(s)
	}
	for _, leg := range s.Legs {
		excess := max(0, len(leg.EndMicros)-maxHistory/len(s.Legs))
		leg.EndMicros, leg.DurationMicros = leg.EndMicros[excess:], leg.DurationMicros[excess:]
	}
	return nil
}

// evict drops the leg unused for longest. Legs from a scan go first, so many locations cannot displace a route.
func evict(s *lanev1.Lane) {
	victim := slices.MinFunc(s.Legs, func(a, b *lanev1.Leg) int {
		if (a.Location == "") != (b.Location == "") {
			return cmp.Compare(b.Location, a.Location)
		}
		return cmp.Compare(a.EndMicros[len(a.EndMicros)-1], b.EndMicros[len(b.EndMicros)-1])
	})
	s.Legs = slices.DeleteFunc(s.Legs, func(leg *lanev1.Leg) bool { return leg == victim })
}

func find(s *lanev1.Lane, route, location string) *lanev1.Leg {
	for _, leg := range s.Legs {
		if leg.Route == route && leg.Location == location {
			return leg
		}
	}
	return nil
}

func answer(t *grains.Turn, s *lanev1.Lane, e *lanev1.Estimate) error {
	sender, err := check.Sender(t, "shipment")
	if err != nil {
		return err
	}
	t.Send(sender.String(), Estimate(s, e))
	return nil
}

// Estimate predicts an arrival. The reply has no times if there are too few deliveries before the start.
func Estimate(s *lanev1.Lane, e *lanev1.Estimate) *lanev1.Estimated {
	start, reply := e.Start.AsTime(), &lanev1.Estimated{Location: e.Location}
	route := summarize(find(s, cmp.Or(e.Route, defaultRoute), e.Location), start)
	if route == nil {
		return reply
	}
	arrival := func(d *durationpb.Duration) *timestamppb.Timestamp { return timestamppb.New(start.Add(d.AsDuration())) }
	reply.Earliest, reply.Eta, reply.Latest = arrival(route.P10), arrival(route.Median), arrival(route.P95)
	if e.Location == "" {
		reply.Suggestion = suggest(s, route.Median.AsDuration(), start)
	}
	return reply
}

func suggest(s *lanev1.Lane, median time.Duration, start time.Time) *lanev1.Suggestion {
	for _, route := range fastestFirst(s, start) {
		saving := median - route.Median.AsDuration()
		if saving > 0 && saving >= median/10 && start.Sub(route.LastDelivery.AsTime()) <= retiredAfter {
			return &lanev1.Suggestion{Route: route.Name, Saving: durationpb.New(saving)}
		}
	}
	return nil
}

func routes(v *grains.View, s *lanev1.Lane, q *lanev1.Routes) (*lanev1.RouteList, error) {
	before := v.Now
	if q.Before != nil {
		before = q.Before.AsTime()
	}
	return &lanev1.RouteList{Routes: fastestFirst(s, before)}, nil
}

func fastestFirst(s *lanev1.Lane, before time.Time) (list []*lanev1.Route) {
	for _, leg := range s.Legs {
		if leg.Location != "" {
			continue
		}
		if route := summarize(leg, before); route != nil {
			list = append(list, route)
		}
	}
	slices.SortFunc(list, func(a, b *lanev1.Route) int {
		return cmp.Or(cmp.Compare(a.Median.AsDuration(), b.Median.AsDuration()), cmp.Compare(a.Name, b.Name))
	})
	return list
}

// summarize describes the latest deliveries before a time, or returns nil if there are too few.
func summarize(leg *lanev1.Leg, before time.Time) *lanev1.Route {
	n, _ := slices.BinarySearch(leg.GetEndMicros(), before.UnixMicro())
	if n < minSample {
		return nil
	}
	sample := append(make([]int64, 0, maxSample), leg.DurationMicros[max(0, n-maxSample):n]...)
	slices.Sort(sample)
	percentile := func(p int) *durationpb.Duration {
		return durationpb.New(time.Duration(sample[len(sample)*p/100]) * time.Microsecond)
	}
	return &lanev1.Route{
		Name: leg.Route, P10: percentile(10), Median: percentile(50), P95: percentile(95),
		Deliveries: uint32(len(sample)), LastDelivery: timestamppb.New(time.UnixMicro(leg.EndMicros[n-1])),
	}
}
