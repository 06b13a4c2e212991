package training

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// maxLead bounds how long after its arrival an event's time is. It allows for the clock of the gateway.
	maxLead = int64(2 * plan.MaxAhead / time.Microsecond)
	// labelLead is how long before a range its labels are read, even if no case has reported that one waited.
	labelLead = int64(24 * time.Hour / time.Microsecond)
	// labelDelay allows for a label that is stored before its event, but reaches their case after it.
	labelDelay = int64(5 * time.Second / time.Microsecond)
)

// rangeOf returns the range that stores some events. Shown items are stored with their request.
func (c *computation) rangeOf(e *plan.Event, from, to int64) Range {
	return Range{Type: cmp.Or(e.ShownBy, e.Name), From: max(0, from), To: to, Spec: c.App.Active.Spec,
		Needs: c.needsByType[e]}
}

// noteNeeds follows the choice of the needed columns.
func (c *computation) noteNeeds() {
	c.needsByType = map[*plan.Event]*Needs{}
	for _, e := range c.App.Active.Events {
		paths, ok := e.AllPaths()
		// The whole JSON tells a repeated amount from a new one.
		givesAmounts := slices.ContainsFunc(e.Gives, func(s *plan.LabelSource) bool {
			return s.Adjusts && spec.HasAmount(s.LabelSpec)
		})
		c.needsByType[e] = &Needs{Paths: paths, WholeJSON: !ok || givesAmounts}
	}
	own := c.needsByType[c.Event]
	own.WholeJSON = own.WholeJSON || c.WithJSON
	for i, column := range c.Event.Columns {
		if c.needed[i] || slices.Contains(c.fields, i) {
			own.Values = append(own.Values, column.ID)
		}
	}
}

// labelRanges returns those of the labels for the events from an event time and a journal time on.
func (c *computation) labelRanges(from, arrivedFrom int64) (ranges []Range) {
	for _, e := range c.App.Active.Events {
		if slices.ContainsFunc(e.Gives, func(s *plan.LabelSource) bool { return c.needsLabels(s.Event) }) {
			ranges = append(ranges, c.rangesSince(e, from, arrivedFrom)...)
		}
	}
	return ranges
}

func (c *computation) rangesSince(e *plan.Event, from, arrivedFrom int64) []Range {
	byArrival := Range{Type: e.Name, ArrivedFrom: max(0, arrivedFrom), Needs: c.needsByType[e]}
	return []Range{c.rangeOf(e, from-labelLead, 0), byArrival}
}

// mayHaveEarlyLabels reports whether an event from a journal time on may have a label or claim of any age.
func (c *computation) mayHaveEarlyLabels(ctx context.Context, s Source, since int64) (bool, error) {
	source, ok := s.(Cases)
	var ids []uint32
	for _, e := range c.App.Active.Events {
		if !ok || !c.needsLabels(e.Name) {
			continue
		}
		for _, l := range e.Labels {
			ids = append(ids, l.Id)
		}
		if e.AliasScheme != 0 {
			ids = append(ids, e.AliasScheme)
		}
	}
	for _, id := range ids {
		waited, err := source.LabelMayHaveWaited(ctx, id, since)
		if waited || err != nil {
			return true, err
		}
	}
	return false, nil
}

// repeatedRanges returns each labelled type whose events may share an id, because the first gets the labels.
func (c *computation) repeatedRanges(ctx context.Context, s Source) (ranges []Range, _ error) {
	source, ok := s.(Cases)
	if !ok || c.From <= 0 && c.To == 0 {
		return nil, nil
	}
	for _, e := range c.App.Active.Events {
		if len(e.Labels) == 0 || !c.needsLabels(e.Name) {
			continue
		}
		r := c.rangeOf(e, 0, 0)
		unique, err := source.HasUniqueIDs(ctx, r.Spec, r.Type)
		if err != nil {
			return nil, err
		}
		if !unique {
			ranges = append(ranges, r)
		}
	}
	return ranges, nil
}

// featureRanges returns those of the events that the features of the rows from an event time on depend on, and their
// earliest time. No row sees an event from the time to on.
func (c *computation) featureRanges(from, to int64, d depth) (ranges []Range, earliest int64) {
	if c.renews || len(c.visitors) > 0 { // any event may have renewed a key, or have been paired
		for _, e := range c.App.Active.Events {
			ranges = append(ranges, c.rangeOf(e, 0, 0))
		}
		return ranges, 0
	}
	earliest = from
	for _, e := range c.entities {
		for _, q := range e.pastQueries {
			for _, id := range plan.SeriesOf(q) {
				series := c.seriesOf(id)
				start := from - min(from, d.lookback(q, series.Shape))
				r := c.rangeOf(c.App.Active.Event(plan.FeatureOf(c.App.Active.Spec, series).Event), start, to)
				if !slices.Contains(ranges, r) {
					ranges, earliest = append(ranges, r), min(earliest, start)
				}
			}
		}
	}
	return ranges, earliest
}

// depth is how much history a feature needs. Only its computation shows that, so the first attempt reads the least.
type depth int

const (
	// ownWindow includes the tile on its edge, which reaches a 32nd further.
	ownWindow depth = iota
	// allWindows is for tiles that several windows share. They merge whenever one expires, after 1.25 windows.
	allWindows
	// allTime is for a row that arrived after its key had dropped later samples. Any earlier one makes it incomplete.
	allTime
)

// depthOf returns what a feature needs at an event time.
func (c *computation) depthOf(state *pb.Entity, q *pb.Query, at int64) depth {
	i := slices.IndexFunc(state.Series, func(s *pb.Series) bool { return s.Id == q.Series })
	if i < 0 || q.Window == 0 {
		return ownWindow
	}
	s := state.Series[i]
	summarized := len(s.Tiles) > 0 || s.Rest != nil && s.Rest.Last > at-q.Window
	switch {
	case s.Rest.GetFirst() > at:
		return allTime
	case summarized && len(c.seriesOf(q.Series).Shape.Windows) > 1:
		return allWindows
	}
	return ownWindow
}

// lookback returns the age of the oldest sample to read.
func (d depth) lookback(q *pb.Query, shape *pb.Shape) int64 {
	switch {
	case d == allTime || q.Window == 0:
		return math.MaxInt64
	case d == ownWindow || len(shape.Windows) == 1:
		return q.Window + q.Window/16
	}
	longest := slices.Max(shape.Windows)
	return q.Window + longest + longest/2
}
