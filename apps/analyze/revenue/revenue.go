// Package revenue attributes the stored orders and refunds of an app to the variants of its experiments.
//
// Invariant: a visitor counts from their first list, which no variant can affect, until the experiment ends. A window
// after each list would favour the variant whose visitors ask for more lists.
package revenue

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/pace"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Query says what to measure.
type Query struct {
	// Active reads the events, and History has the times of the app's versions.
	Active  *plan.Version
	History []*pb.Applied
	// Experiments must have been counted before the events are read.
	Experiments []*appv1.Experiment
	// Reserve is as in [extsort.Space].
	Reserve func(bytes int64) error
}

// applied returns the time of a version, or 0 if the history lacks it.
func (q Query) applied(number uint32) int64 {
	for _, v := range q.History {
		if v.Number == number {
			return v.Time
		}
	}
	return 0
}

// measurement joins events by sorting them, so its memory does not grow with the number of visitors.
type measurement struct {
	Query
	experiments        []*experiment
	byOrder, byVisitor entries
}

// Measure reads the events once for all experiments.
func Measure(ctx context.Context, q Query, events training.Source) (*appv1.RevenueReport, error) {
	m, report := &measurement{Query: q}, &appv1.RevenueReport{}
	for _, e := range q.Experiments {
		declared := spec.Find(q.Active.Spec.Rank, e.Event).GetRevenue()
		if declared != nil && e.Split != "" {
			m.experiments = append(m.experiments, newExperiment(q, e, declared))
		}
	}
	if len(m.experiments) == 0 {
		return report, nil
	}
	for _, s := range []*extsort.Sorter{&m.byOrder.sorter, &m.byVisitor.sorter} {
		s.Space.Reserve = q.Reserve
		s.Work.Yield = func() { pace.Yield(ctx) }
		defer s.Close()
	}
	err := m.read(ctx, events)
	if err != nil {
		return nil, err
	}
	err = m.matchRefunds(ctx)
	if err != nil {
		return nil, err
	}
	err = m.attribute(ctx)
	if err != nil {
		return nil, err
	}
	for _, e := range m.experiments {
		report.Experiments = append(report.Experiments, e.report())
	}
	return report, nil
}

// ranges selects the lists, orders and refunds that have arrived since the oldest experiment that needs them.
func (m *measurement) ranges() (all []training.Range) {
	for _, e := range m.experiments {
		for _, name := range []string{e.Event, e.declared.OrderEvent, e.declared.RefundEvent} {
			i := slices.IndexFunc(all, func(r training.Range) bool { return r.Type == name })
			if i >= 0 {
				all[i].ArrivedFrom = min(all[i].ArrivedFrom, e.arrivedFrom)
			} else if name != "" {
				event := m.Active.Event(name)
				all = append(all, training.Range{Type: name, ArrivedFrom: e.arrivedFrom,
					Needs: training.NeedsOf(event, spec.Names(event.Fields)...)})
			}
		}
	}
	return all
}

func (m *measurement) read(ctx context.Context, events training.Source) error {
	for stored, err := range events.Read(ctx, m.ranges()...) {
		pace.Yield(ctx)
		if err == nil {
			err = m.add(stored)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// add gives an event to the experiments. One event may be both a list and an order.
func (m *measurement) add(stored training.Event) error {
	event := m.Active.Event(stored.Type)
	if event == nil {
		return nil
	}
	row := event.Read(stored.JSON)
	at := event.Time(row, stored.FallbackTime())
	for i, e := range m.experiments {
		common := entry{experiment: i, at: at, visitor: event.ListKey(row, e.Split)}
		var err error
		switch {
		case stored.Arrived < e.arrivedFrom:
		case stored.Type == e.declared.OrderEvent:
			err = m.addMoney(common.withMoney(order, e.orders, row), event.ID(row))
		case stored.Type == e.declared.RefundEvent:
			err = m.addMoney(common.withMoney(refund, e.refunds, row), event.FieldKey(row, e.declared.RefundOrder))
		}
		if err == nil && stored.Type == e.Event && e.has(stored.Ranked) {
			err = m.addList(common, event.Ranker, stored.Ranked)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (m *measurement) addList(n entry, ranker *plan.Ranker, ranked *pb.Ranked) error {
	e := m.experiments[n.experiment]
	n.variant = spec.Index(e.Variants, ranked.Ranking.Variant)
	if n.variant < 0 { // an ended experiment's tallies have yet to count this variant
		return nil
	}
	e.lists++
	e.end = max(e.end, n.at)
	n.at -= n.at % 1e6 // many orders have their time in whole seconds
	e.start = min(e.start, n.at)
	if !ranking.WasSplitBy(ranker, ranked, n.visitor) {
		e.omitted[listWithoutKey]++
		return nil
	}
	n.kind, n.group = list, int(ranked.Assignment.Group%plan.Groups)
	return m.byVisitor.add(n.visitor, n)
}

func (m *measurement) addMoney(n entry, orderID string) error {
	if orderID != "" && m.experiments[n.experiment].declared.RefundOrder != "" {
		return m.byOrder.add(orderID, n)
	}
	return m.byVisitor.add(n.visitor, n)
}

// matchRefunds gives each refund the visitor and time of its order, so that it counts exactly if the order does.
func (m *measurement) matchRefunds(ctx context.Context) error {
	return m.byOrder.each(ctx, func(n, first entry) error {
		switch {
		case n.kind != refund:
		case first.kind == order && first.at >= m.experiments[n.experiment].start:
			n.visitor, n.at = first.visitor, first.at
			n.currency = cmp.Or(n.currency, first.currency)
		default:
			n.kind = unmatchedRefund
		}
		return m.byVisitor.add(n.visitor, n)
	})
}

// attribute counts each visitor, and their money, for the variant of their first list.
func (m *measurement) attribute(ctx context.Context) error {
	var counted entry
	return m.byVisitor.each(ctx, func(n, first entry) error {
		e := m.experiments[n.experiment]
		switch {
		case n.kind == list && first != counted:
			e.units[n.variant][n.group]++
			counted = first
		case n.kind == list, n.at < e.start, n.at > e.end:
		case n.kind == invalidMoney:
			e.omitted[invalid]++
		case n.kind == unmatchedRefund:
			e.omitted[noOrder]++
		case n.visitor == "":
			e.omitted[noKey]++
		case first.kind != list || n.at < first.at:
			e.omitted[noList]++
		default:
			e.count(n, first.variant, first.group)
		}
		return nil
	})
}
