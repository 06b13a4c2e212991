// Package demand defines the kind "demand", which counts a product's sales in the last hour. It shows event-time
// windows, a helper kind and a query that reads other grains.
package demand

import (
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/window"
	demandv1 "github.com/granary-dev/granary/proto/granary/demand/v1"
)

const (
	kindName      = "demand"
	minutesStream = "demand.minutes"
	surgesStream  = "demand.surges"
	lateStream    = "demand.late"

	maxUnits    = 1_000_000_000
	hourMinutes = 60

	surgeMinutes       = 5
	surgeFactor        = 4
	minSurgeUnits      = 20
	minBaselineMinutes = 10
	cooldownMinutes    = 30
)

// Kind is keyed by product.
var Kind = grains.Kind[*demandv1.Demand]{
	Name:           kindName,
	Version:        2,
	Doc:            "a product's sales in the last hour, with top sellers and surge alerts",
	Handlers:       handlers(sold),
	Earlier:        []grains.Logic[*demandv1.Demand]{{Version: 1, Handlers: handlers(soldV1)}},
	Streams:        []string{minutesStream, surgesStream, lateStream},
	Requires:       []*grains.Definition{candidatesKind.MustDefine()},
	ValidatesFirst: true,
}

func handlers(onSale func(*grains.Turn, *demandv1.Demand, *demandv1.Sold) error) grains.Handlers[*demandv1.Demand] {
	return grains.Handlers[*demandv1.Demand]{
		grains.On(onSale), grains.On(idle).AdminOnly(), grains.Query(lastHour), grains.Query(topSellers),
	}
}

// minutes stay open for an hour, so a sale counts whenever it still belongs to the last hour.
func minutes(s *demandv1.Demand) window.Set[*demandv1.Minute] {
	return window.Set[*demandv1.Minute]{
		Shape: window.Tumbling(time.Minute), Lateness: time.Hour, LateStream: lateStream,
		Idle: time.Hour, Reminder: &demandv1.Idle{},
		Open: &s.Open, Clock: &s.Clock, Late: &s.Late,
		Close: func(t *grains.Turn, m *demandv1.Minute) { t.Publish(minutesStream, m) },
	}
}

// sold also looks for a surge around a delayed sale, unless that is before the last hour.
func sold(t *grains.Turn, s *demandv1.Demand, e *demandv1.Sold) error {
	late := s.Late
	if err := soldV1(t, s, e); err != nil || s.Late != late {
		return err
	}
	minute := minuteOf(t.EventTime())
	end := min(minute+surgeMinutes, s.NewestMinute)
	for last := max(minute, s.NewestMinute-hourMinutes+surgeMinutes); last < end; last++ {
		detectSurge(t, s, last, units(s, s.NewestMinute, hourMinutes))
	}
	return nil
}

// soldV1 counts a sale, and looks for a surge in the newest minutes.
func soldV1(t *grains.Turn, s *demandv1.Demand, e *demandv1.Sold) error {
	if e.Units < 1 || e.Units > maxUnits {
		return grains.Rejectf("units must be 1 to %d, not %d", maxUnits, e.Units)
	}
	open, err := minutes(s).Add(t, e)
	if err != nil || len(open) == 0 {
		return err
	}
	open[0].Units += int64(e.Units)

	minute := minuteOf(t.EventTime())
	if s.FirstMinute == nil || minute < *s.FirstMinute {
		s.FirstMinute = new(minute)
	}
	s.NewestMinute = max(s.NewestMinute, minute)
	total := units(s, s.NewestMinute, hourMinutes)
	detectSurge(t, s, s.NewestMinute, total)
	nominate(t, s, total)
	return nil
}

func idle(t *grains.Turn, s *demandv1.Demand, _ *demandv1.Idle) error {
	minutes(s).CloseIdle(t)
	return nil
}

// detectSurge compares the minutes up to last with the rest of the hour, or as much of it as the product was on sale.
func detectSurge(t *grains.Turn, s *demandv1.Demand, last, total int64) {
	baseline := min(s.NewestMinute-*s.FirstMinute+1, hourMinutes) - surgeMinutes
	if last-*s.FirstMinute+1-surgeMinutes < minBaselineMinutes || last < s.SurgeMinute+cooldownMinutes {
		return
	}
	recent := units(s, last, surgeMinutes)
	expected := float64(total-recent) * surgeMinutes / float64(baseline)
	if recent >= minSurgeUnits && float64(recent) >= surgeFactor*expected {
		s.SurgeMinute = last
		until := &timestamppb.Timestamp{Seconds: (last + 1) * 60}
		t.Publish(surgesStream, &demandv1.Surge{Until: until, Units: recent, Expected: expected})
	}
}

func lastHour(v *grains.View, s *demandv1.Demand, q *demandv1.LastHour) (*demandv1.Sales, error) {
	if q.Latest {
		return sales(v.Grain.Key, s, s.NewestMinute), nil
	}
	return sales(v.Grain.Key, s, minuteOf(v.Now)), nil
}

func sales(product string, s *demandv1.Demand, last int64) *demandv1.Sales {
	return &demandv1.Sales{Product: product, Units: units(s, last, hourMinutes), Late: s.Late}
}

// units sums the n minutes up to and including last.
func units(s *demandv1.Demand, last, n int64) (sum int64) {
	for _, m := range s.Open {
		if age := last - m.StartMicros/time.Minute.Microseconds(); age >= 0 && age < n {
			sum += m.Units
		}
	}
	return sum
}

func minuteOf(t time.Time) int64 { return t.Unix() / 60 }
