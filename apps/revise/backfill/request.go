package backfill

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/app/wire"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// demand is what a backfill needs of one type of event.
type demand struct {
	event *plan.Event
	// window is the longest one of the new series. It does not apply if all events are needed.
	window     int64
	all, marks bool
}

// storedType returns the type of the records that have the events. Shown items are stored with their list.
func (d demand) storedType() string { return cmp.Or(d.event.ShownBy, d.event.Name) }

// demands returns the types of events that feed the new series and labels.
func (w *worker) demands() (demands []demand) {
	v, since := w.app.Pending, w.part.Since
	for _, e := range v.Events {
		// Models and statistics use the labels of events of any age.
		d := demand{event: e, all: hasNewLabel(e, since)}
		for _, series := range v.Series {
			f := plan.FeatureOf(v.Spec, series)
			if series.Since != since || f.Event != e.Name {
				continue
			}
			unbounded := series.Shape.AllTime || f.By != "" // pairs depend on all earlier visits
			d.all = d.all || unbounded || mayCreateKeys(v, series)
			d.marks = d.marks || series.Shape.Labels || series.Shape.Adjusted
			for _, window := range series.Shape.Windows {
				d.window = max(d.window, window)
			}
		}
		if d.all || d.window > 0 {
			demands = append(demands, d)
		}
	}
	return demands
}

// mayCreateKeys reports whether a new series may reach a key that no older one has. Even its old events matter then:
// SQL lists the key, and a TTL counts its life from the first of them.
func mayCreateKeys(v *plan.Version, series *pb.SeriesSpec) bool {
	f := plan.FeatureOf(v.Spec, series)
	covers := func(older, filter string) bool { return older == "" || older == filter }
	return !slices.ContainsFunc(v.Series, func(older *pb.SeriesSpec) bool {
		o := plan.FeatureOf(v.Spec, older)
		return older.Since < series.Since && older.Entity == series.Entity && o.Event == f.Event && !spec.OfDecisions(o) &&
			covers(o.Where, f.Where) && covers(o.Role, f.Role) && covers(o.Label, f.Label) &&
			covers(o.Field.GetName(), f.Field.GetName()) && covers(o.Member, f.Member) && o.Whole == f.Whole
	})
}

func (w *worker) reopensLabels() bool {
	return slices.ContainsFunc(w.app.Pending.Labels, func(l *plan.Label) bool {
		return l.Rebuilt && l.Since == w.part.Since
	})
}

func hasNewLabel(e *plan.Event, since int64) bool {
	return slices.ContainsFunc(e.Labels, func(l *plan.Label) bool { return l.Since == since }) ||
		slices.ContainsFunc(e.Gives, func(s *plan.LabelSource) bool { return s.Since == since }) ||
		slices.ContainsFunc(e.Claims, func(s *plan.ClaimSource) bool { return s.Scheme.Since == since })
}

// request returns the scan of the records that the part needs.
func (w *worker) request() scan.Request {
	r := eventlog.ColumnRequest(w.part.App, w.columns())
	r.ValueFields = append(r.ValueFields, wire.RoutingProvisional)
	for _, d := range w.demands() {
		wanted := scan.AppEvents{App: w.part.App, Type: d.storedType()}
		// A turn that did not know the type has journaled the arrival, which may precede the event time.
		wanted.EventTime.From = max(0, registrykind.CutoffOf(w.state.Cutoffs, d.event.Name)-plan.MaxAhead.Microseconds())
		r.AppEvents = append(r.AppEvents, wanted)
		if d.marks {
			wanted.Type, wanted.Marks = d.event.Name, true
			r.AppEvents = append(r.AppEvents, wanted)
		}
	}
	return r
}

// columns returns what the part uses of each record. A new label copies whole events to their cases.
func (w *worker) columns() *scanv1.Columns {
	if w.app.FillsLabels() {
		return columns.All()
	}
	selected := &scanv1.Columns{DecisionFields: columns.AllDecisionFieldsBut("contributions")}
	for _, d := range w.demands() {
		paths, ok := d.event.AllPaths()
		selected.Paths = append(selected.Paths, columns.Paths(paths)...)
		selected.WholeJson = selected.WholeJson || !ok
		for _, a := range d.event.Aggregated {
			selected.Values = append(selected.Values, d.event.Columns[a.Column].ID)
		}
	}
	return selected
}
