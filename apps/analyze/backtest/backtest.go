// Package backtest decides on past events as a version of an app would have. It needs no cluster, and uses the code of
// live decisions and of the trainers.
//
// Invariant: a decision depends on no event or label that a live one could not have seen.
package backtest

import (
	"context"
	"iter"
	"maps"
	"slices"
	"sync/atomic"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	treesv1 "github.com/granary-dev/granary/proto/granary/trees/v1"
)

// Query selects a backtest.
type Query struct {
	App *plan.App
	// Event is a decided type of event of the active version.
	Event *plan.Event
	// From and To are as in [training.Query]. The events before From still train the models, as often as an import would.
	From, To int64
	// EditTime is the event time before which features of earlier decisions count the stored decisions. With 0, they
	// count the version's own decisions on all events, so a range gets the same answers as the whole history.
	EditTime int64
	// Models has the imported models by digest.
	Models map[string]*treesv1.Ensemble
	// Lists may be nil. An event sees them as its stored decision did, as far as that shows.
	Lists *plan.Lists
	// Journaled names the learnt models that take the score that a decision has journaled, where there is one.
	Journaled map[string]bool
	// SpecOf returns an earlier version, or nil if it is gone. A score counts only if its version had the same model.
	SpecOf func(version uint32) (*appv1.Spec, error)
	// Active is the version that [Compare] tests too. Models and Lists must cover it.
	Active *plan.Version
	// ExpiredBeforeIn, if set, returns ExpiredBefore for that test.
	ExpiredBeforeIn func(*pb.Version) func(*pb.SeriesSpec) int64
	// Freeze, if set, is called before each version reads its own rows. The source must then hide newer events.
	Freeze func()
	// ClosedLoop is for events of one type that all took place, and that each arrive at their own time. It also decides
	// on those from From on as if every decision were obeyed.
	ClosedLoop bool
	// CacheBytes, unless it is 0, bounds the memory of each table that grows with the history, such as the keys with
	// features of outcomes. The rest spills to temporary space.
	CacheBytes int
	// Spread, if set, has [TestShare] test all events, and passes each part of the results to merge. It may call that
	// concurrently. [Compare] uses it if the events can be tested in any order.
	Spread func(ctx context.Context, merge func(*pb.BacktestPart) error) error
	// Progress may be nil.
	Progress *Progress

	// These are as in [training.Query].
	WithJSON      bool
	ExpiredBefore func(*pb.SeriesSpec) int64
	Deleted       func(key string) int64
	Reserve       func(bytes int64) error
	recomputed    []uint32

	// referenceFor, if set, gets the evidence, and there is no report. anyScores then takes the journaled scores of
	// earlier models too, instead of training.
	referenceFor *evidence
	anyScores    bool
}

// Progress counts the work of a backtest. Other goroutines may read it.
type Progress struct {
	// Tested counts the events in the report, and Steps the units of all work after reading.
	Tested, Steps atomic.Uint64
}

func (p *Progress) step() {
	if p != nil {
		p.Steps.Add(1)
	}
}

func (p *Progress) setTested(events uint64) {
	if p != nil {
		p.Tested.Store(events)
	}
}

// Result is an event with its features, its labels, and what the version decides.
type Result struct {
	*training.Row
	// Decision has no features of its own.
	Decision *appv1.Decision
	// Obeyed is the decision of the closed loop, in which stopped events get no label. It needs [Query.ClosedLoop].
	Obeyed *appv1.Decision
	// ObeyedValues are the columns that it saw.
	ObeyedValues plan.Row

	// journaled has the models whose scores are those of the decision at the time.
	journaled map[string]bool
	// [Compare] sets these. A cause is nil unless the outcomes differ.
	position              position
	active                verdict
	editCause, otherCause *appv1.Cause
}

// ByArrival reports whether live events are tested in the order in which they were decided, instead of by event time.
// That is so if features count earlier decisions, because a decision sees only those that were made before it.
// Two compared versions take the same order, or their models would differ.
func (q Query) ByArrival() bool {
	active := q.Active.Event(q.Event.Name)
	return len(decisionSeries(q.Event)) > 0 || active != nil && len(decisionSeries(active)) > 0
}

// Run reads the app's events of all types, and then yields the results in order of event time or [Query.ByArrival].
func Run(ctx context.Context, q Query, events iter.Seq2[training.Event, error]) iter.Seq2[Result, error] {
	return func(yield func(Result, error) bool) {
		r := newRun(q, full)
		defer r.close()
		r.outcomes.unsupplied = true
		loop := newClosedLoop(r)
		for row, err := range r.rows().Rows(ctx, events) {
			result := Result{Row: row}
			if err == nil && q.ClosedLoop && row.Time >= q.From {
				result.Obeyed, result.ObeyedValues = loop.decide(row)
			}
			if err == nil {
				result.Decision, err = r.test(row)
			}
			if err != nil {
				yield(Result{}, err)
				return
			}
			if q.ClosedLoop && row.Time < q.From {
				loop.count(row, result.Decision)
			}
			if q.covers(row) && !yield(result, nil) {
				return
			}
		}
	}
}

func (q *Query) covers(row *training.Row) bool {
	return row.Time >= q.From && (q.To == 0 || row.Time < q.To)
}

// firstDecided returns the event time from which the version's own decisions can affect the range.
func (q *Query) firstDecided() int64 {
	if q.ByArrival() && !q.ClosedLoop {
		return q.EditTime
	}
	return q.From
}

// run is the test of one version.
type run struct {
	Query
	pass pass
	// start is [Query.firstDecided].
	start    int64
	outcomes *outcomes
	// trainers is empty unless the pass is full.
	trainers []*trainer
	// held has, for each model, what its grain would hold.
	held    []*pb.Models
	trained []*pb.Model
	// unchanged has, for each version that has decided, the models that take its scores.
	unchanged map[uint32]map[string]bool
}

func (r *run) compareVersion(number uint32) error {
	if _, known := r.unchanged[number]; known || number == 0 || len(r.Journaled) == 0 {
		return nil
	}
	if r.anyScores {
		r.unchanged[number] = r.Journaled
		return nil
	}
	earlier, err := r.SpecOf(number)
	if r.unchanged[number] = nil; earlier == nil || err != nil {
		return err
	}
	draft, err := plan.Draft(earlier)
	if err == nil {
		r.unchanged[number] = Unchanged(draft.Active, r.App.Active)
		maps.DeleteFunc(r.unchanged[number], func(name string, _ bool) bool { return !r.Journaled[name] })
	}
	return err
}

func newRun(q Query, p pass) *run {
	r, v := &run{Query: q, trained: make([]*pb.Model, len(q.Event.Decider.Models))}, q.App.Active
	r.pass, r.outcomes, r.unchanged = p, newOutcomes(q), map[uint32]map[string]bool{}
	r.start = q.firstDecided()
	for _, m := range q.Event.Decider.Models {
		if m.Label == "" {
			r.held = append(r.held, &pb.Models{Models: []*pb.Model{{Trees: q.Models[m.Digest]}}})
			continue
		}
		if p != full {
			r.held = append(r.held, nil)
			continue
		}
		i := slices.IndexFunc(r.trainers, func(t *trainer) bool { return t.label.Id == m.LabelID })
		if i < 0 {
			i, r.trainers = len(r.trainers), append(r.trainers, newTrainer(&r.Query, v.Label(m.Label)))
			r.trainers[i].byArrival = q.ByArrival()
		}
		r.held = append(r.held, r.trainers[i].held)
	}
	return r
}

func (r *run) close() {
	r.outcomes.keys.close()
	for _, t := range r.trainers {
		t.pending.pages.close()
	}
}

// trim spills what does not fit in memory.
func (r *run) trim() error {
	for _, t := range r.trainers {
		err := t.pending.pages.trim()
		if err != nil {
			return err
		}
	}
	return r.outcomes.keys.trim()
}

// test decides on the next row, and may change its features of outcomes.
func (r *run) test(row *training.Row) (*appv1.Decision, error) {
	r.Progress.step()
	actual := row.Judgment.GetDecision()
	err := r.compareVersion(actual.GetVersion())
	if err != nil {
		return nil, err
	}
	if r.pass != full && r.needsHistory(row) {
		return nil, errNeedsHistory
	}
	lists, decision := r.Lists.AsOf(actual, row.History), actual
	stored := r.outcomes.correct(row, lists)
	if r.pass == full || row.Time >= r.start {
		decision = r.decide(row, lists, row.History || r.ClosedLoop)
	}
	r.outcomes.count(row, decision, stored)
	r.learn(row, decision, actual)
	return decision, r.trim()
}

// needsHistory reports whether a row lacks what only a full pass can compute: a learnt model's score, or a decision
// before the start, which depends on still earlier ones.
func (r *run) needsHistory(row *training.Row) bool {
	actual := row.Judgment.GetDecision()
	if row.Time < r.start {
		return actual == nil
	}
	return !r.anyScores && slices.ContainsFunc(r.Event.Decider.Models, func(m *plan.Model) bool {
		scored := slices.ContainsFunc(actual.GetScores(), func(s *appv1.Score) bool { return s.Model == m.Name })
		return m.Label != "" && !(scored && r.unchanged[actual.GetVersion()][m.Name])
	})
}

// fork returns a run that goes on from the same models and samples.
func (r *run) fork() *run {
	f := newRun(r.Query, r.pass)
	for i, t := range r.trainers {
		f.trainers[i] = t.clone()
		for m, held := range r.held {
			if held == t.held {
				f.held[m] = f.trainers[i].held
			}
		}
	}
	return f
}

func (r *run) decide(row *training.Row, lists *plan.Lists, history bool) *appv1.Decision {
	for _, t := range r.trainers {
		t.advance(row.Time, arrivalOf(row), row.Time >= r.start)
	}
	d, actual := r.Event.Decider, row.Judgment.GetDecision()
	for i, m := range d.Models {
		r.trained[i] = m.In(r.held[i])
		if r.unchanged[actual.GetVersion()][m.Name] {
			r.takeJournaled(i, actual.Scores)
		}
	}
	return d.Decide(plan.Input{ID: row.ID, Row: row.Values, Precisions: row.Precisions, Models: r.trained,
		Lists: lists, History: history, Owner: row.Owner, DecidedBy: actual.GetVersion()})
}

// learn offers a decided row to the trainers. Only the decision that was obeyed, if any, has stopped it or held it out.
func (r *run) learn(row *training.Row, decision, obeyed *appv1.Decision) {
	for _, t := range r.trainers {
		t.add(r.Event, row, obeyed, r.Event.Decider.Probability(decision, t.label.Id))
	}
}

// takeJournaled replaces a model by one without trees, which returns its journaled score.
func (r *run) takeJournaled(i int, scores []*appv1.Score) {
	for _, score := range scores {
		if score.Model == r.Event.Decider.Models[i].Name && score.Value != nil {
			r.trained[i] = &pb.Model{Training: score.Training, Trees: &treesv1.Ensemble{Bias: *score.Value}}
		} else if score.Model == r.Event.Decider.Models[i].Name {
			r.trained[i] = nil
		}
	}
}
