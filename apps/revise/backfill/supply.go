package backfill

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/history"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The parts take a derived value or a feature from the decision that has journaled it. For the other events, the last
// part computes the value as a training set does, and gives it to the event's owner in a mark. The mark has an id, so
// it counts once. Stage by stage, decisions then journal the values themselves. One that is degraded may still lack
// them, so a last round follows the activation.

const (
	// The rounds of a stage end with the first that takes less than shortRound.
	maxSupplyRounds = 4
	shortRound      = 2 * time.Second
	supplySource    = "granary.backfill"
)

func (w *worker) supplyPending(ctx context.Context) error {
	for {
		err := w.supplyStage(ctx)
		next := w.app.State.Backfill.Stage + 1
		if err != nil || next > w.app.LastStage {
			return err
		}
		err = w.startStage(ctx, next)
		if err != nil {
			return err
		}
	}
}

func (w *worker) startStage(ctx context.Context, stage uint32) error {
	e := &pb.StartStage{Since: w.part.Since, Stage: stage, ExpiredBefore: w.state.ExpiredBefore}
	err := w.Grains.Ask(ctx, app.RegistryGrain(w.part.App), e, nil)
	if err != nil {
		return err
	}
	applied := w.app.Pending.Applied
	w.app, err = w.Apps.Read(ctx, w.part.App)
	if err == nil && w.app.State.Pending.GetApplied() != applied {
		return errStale
	}
	return err
}

// awaitOwners waits until no owner decides with an earlier revision of the app.
func (w *worker) awaitOwners(ctx context.Context) {
	if wait := time.UnixMicro(w.app.State.Revised).Add(app.Fence).Sub(w.Apps.Now()); wait > 0 {
		w.Grains.Clock.Wait(ctx, nil, min(wait, app.Fence))
	}
}

// supplyStage completes the series whose values decisions journal at the current stage.
func (w *worker) supplyStage(ctx context.Context) error {
	v := w.app.Pending
	from := w.unsuppliedFrom(w.app.State.Pending)
	for round, short := 0, false; from != 0 && round < maxSupplyRounds && !short; round++ {
		w.awaitOwners(ctx)
		start := w.Apps.Now()
		err := w.supply(ctx, v, from)
		if err != nil {
			return err
		}
		from, short = start.Add(-app.Fence).UnixMicro(), w.Apps.Now().Sub(start) < shortRound
		if w.activeJournalsAll(v) {
			from = 0
		}
		err = w.noteSupplied(ctx, from)
		if err != nil {
			return err
		}
	}
	return nil
}

// catchUp runs the last round.
func (w *worker) catchUp(ctx context.Context) (err error) {
	w.app, err = w.Apps.Read(ctx, w.part.App)
	if err != nil || w.unsuppliedFrom(w.app.State.Active) == 0 {
		return err
	}
	w.awaitOwners(ctx)
	err = w.supply(ctx, w.app.Active, w.unsuppliedFrom(w.app.State.Active))
	if err != nil {
		return err
	}
	return w.noteSupplied(ctx, 0)
}

func (w *worker) unsuppliedFrom(v *pb.Version) int64 {
	for _, series := range registrykind.Unsupplied(v) {
		if series.Since == w.part.Since {
			return series.UnsuppliedFrom
		}
	}
	return 0
}

func (w *worker) noteSupplied(ctx context.Context, from int64) error {
	return w.Grains.Ask(ctx, app.RegistryGrain(w.part.App), &pb.Supplied{Since: w.part.Since, UnsuppliedFrom: from}, nil)
}

// newAggregated returns the series of the backfill that take a column of an event.
func (w *worker) newAggregated(e *plan.Event) []*plan.Aggregated {
	return slices.DeleteFunc(slices.Clone(e.Aggregated), func(a *plan.Aggregated) bool { return a.Since != w.part.Since })
}

// activeJournalsAll reports whether new decisions have all values, and have had them for the whole backfill.
func (w *worker) activeJournalsAll(pending *plan.Version) bool {
	for _, e := range pending.Events {
		for _, a := range w.newAggregated(e) {
			if !w.app.Journals(e, a.Column) {
				return false
			}
		}
	}
	return true
}

// supply covers the events from a journal time on, and returns once the entities have their samples.
func (w *worker) supply(ctx context.Context, v *plan.Version, from int64) error {
	reader := history.NewSerialReader(w.app, w.Locate)
	draft, err := plan.DraftIn(w.app.State, v.Spec) // it computes every series from the journal
	if err != nil {
		return err
	}
	q := training.Query{App: draft, ExpiredBefore: reader.ExpiredBefore(draft.Active.Version)}
	q.Deleted, err = reader.Deleted(ctx)
	if err == nil {
		q.Lists, err = w.Lists.Read(ctx, v.Spec)
	}
	for i := 0; err == nil && i < len(v.Events); i++ {
		q.Event = draft.Active.Events[i]
		s := supplier{worker: w, event: v.Events[i], series: w.newAggregated(v.Events[i])}
		err = s.run(ctx, q, reader, from)
	}
	if err == nil {
		err = w.Barrier.AwaitAll(ctx) // the cases must have the values before their marks are awaited
	}
	if err != nil {
		return err
	}
	return w.Barrier.AwaitLabels(ctx, w.part.App)
}

// supplier supplies the values of one type of event.
type supplier struct {
	*worker
	event  *plan.Event
	series []*plan.Aggregated
	marks  []actors.Event
	bytes  int
}

func (s *supplier) run(ctx context.Context, q training.Query, reader *history.Reader, from int64) (err error) {
	if len(s.series) == 0 {
		return nil
	}
	q.From, q.To, err = s.lackingTimes(ctx, reader, from)
	if err != nil || q.To == 0 {
		return err
	}
	for row, err := range q.Supplied(ctx, reader, s.series) {
		if err == nil && row.Arrived >= from && row.Supplied != nil {
			err = s.add(ctx, row)
		}
		if err != nil {
			return err
		}
	}
	return s.flush(ctx)
}

// lackingTimes returns the range of the times of the events from a journal time on that lack a value. It ends at 0 if
// there are none.
func (s *supplier) lackingTimes(ctx context.Context, reader *history.Reader, from int64) (first, end int64, _ error) {
	paths, ok := s.event.AllPaths()
	wanted := training.Range{Type: s.event.Name, ArrivedFrom: from, Needs: &training.Needs{Paths: paths, WholeJSON: !ok}}
	for _, a := range s.series {
		wanted.Needs.Values = append(wanted.Needs.Values, s.event.Columns[a.Column].ID)
	}
	first, cutoff := math.MaxInt64, registrykind.CutoffOf(s.state.GetCutoffs(), s.event.Name)
	for e, err := range reader.Read(ctx, wanted) {
		if err != nil {
			return 0, 0, err
		}
		lacks := func(a *plan.Aggregated) bool { return s.event.Lacks(e.Judgment.GetValues(), a) }
		if e.Type != s.event.Name || e.Arrived < from || !slices.ContainsFunc(s.series, lacks) {
			continue
		}
		if at := s.event.Time(s.event.Read(e.JSON), e.FallbackTime()); at >= cutoff {
			first, end = min(first, at), max(end, at+1)
		}
	}
	return first, end, nil
}

func (s *supplier) add(ctx context.Context, row *training.Row) error {
	mark := &pb.Mark{Arrived: row.Arrived, Seq: row.Seq, Supplied: row.Supplied,
		Judgment: &pb.Judgment{Decision: plan.ForFeatures(row.Judgment.GetDecision()), Values: row.Supplied}}
	event := &pb.Event{Type: row.Type, Json: row.JSON, Time: row.GivenTime, Mark: mark}
	if len(row.Lost) > 0 { // the mark must not reach another generation of those keys
		event.Redacted = &pb.Redacted{}
	}
	for _, entity := range row.Lost {
		event.Redacted.Keys = append(event.Redacted.Keys, &pb.ErasedKey{Entity: entity})
	}
	stored := s.app.Read(event, row.Arrived)
	// A value from a list is kept even without a sample, because a later row could give it one.
	if len(stored.Deliveries(0)) == 0 && !slices.ContainsFunc(s.series, (*plan.Aggregated).ReadsList) {
		return nil
	}
	if row.ID != "" && slices.ContainsFunc(s.series, func(a *plan.Aggregated) bool { return a.Shape.Adjusted }) {
		mark.Case = plan.CaseKey(s.part.App, row.Type, row.ID)
	}
	e, err := s.Grains.Event(app.EntityGrain(row.Owner), event)
	if err != nil {
		return err
	}
	e.Source, e.ID = supplySource, fmt.Sprint(s.part.Since, "/", row.Arrived, "/", row.Seq)
	s.marks, s.bytes = append(s.marks, e), s.bytes+len(e.Payload)
	if s.bytes < maxAdvanceBytes && len(s.marks) < registry.MaxEvents {
		return nil
	}
	return s.flush(ctx)
}

func (s *supplier) flush(ctx context.Context) error {
	marks, bytes := s.marks, s.bytes
	s.marks, s.bytes = nil, 0
	return s.commitAll(ctx, marks, bytes)
}

// commitAll commits some events as bulk work.
func (w *worker) commitAll(ctx context.Context, events []actors.Event, bytes int) error {
	if len(events) == 0 {
		return nil
	}
	done, err := w.admit(ctx, w.part.Grain(), len(events), bytes)
	if err != nil {
		return err
	}
	defer done()
	_, err = w.Grains.CommitAll(ctx, events)
	return err
}
