package training

import (
	"cmp"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The labels that a row's own record holds need no join, unless an event gives the row a label too. They are found by
// name, so that a redefined label keeps them.

func appendRowLabels(r extsort.Record, labels []*pb.RowLabel) extsort.Record {
	for _, l := range labels {
		r = r.Bool(true).Text(l.Name).Int(l.Time)
	}
	return r.Bool(false)
}

func nextRowLabels(r *extsort.Record) (labels []*pb.RowLabel) {
	for r.NextBool() {
		labels = append(labels, &pb.RowLabel{Name: r.NextText(), Time: r.NextInt()})
	}
	return labels
}

// withRowLabels takes and returns labels in order of time.
func withRowLabels(labels []*pb.Label, declared *plan.Event, held []*pb.RowLabel, arrived int64) []*pb.Label {
	for _, l := range held {
		if label := spec.Find(declared.Labels, l.Name); label != nil {
			labels = append(labels, plan.LabelOfRow(l, label.Id, arrived))
		}
	}
	slices.SortStableFunc(labels, func(a, b *pb.Label) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.Arrived, b.Arrived))
	})
	return labels
}

// setRowLabels sets those that the join has not.
func (c *computation) setRowLabels(row *Row) {
	for _, l := range row.RowLabels {
		if i := spec.Index(c.Event.Labels, l.Name); c.WithLabels && i >= 0 && row.Labels[i] == nil {
			row.Labels[i] = plan.LabelOfRow(l, c.Event.Labels[i].Id, row.Arrived)
			row.Changes = append(row.Changes, row.Labels[i])
		}
	}
}

// holdsAllLabels reports whether a row's [Row.Truth] does not depend on its age.
func (c *computation) holdsAllLabels(e *parsed) bool {
	return !slices.ContainsFunc(c.Event.Labels, func(l *plan.Label) bool { return spec.Index(e.RowLabels, l.Name) < 0 })
}
