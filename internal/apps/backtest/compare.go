package backtest

import (
	"cmp"
	"context"
	"errors"
	"hash/maphash"
	"iter"
	"slices"
	"strings"
	"unique"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
)

var seed = maphash.MakeSeed()

// ruling is what the lists and live rules made of an event. It is zero for an event without a decision.
type ruling struct {
	outcome, rule, listed string
	// matched has the names of the rules, separated by spaces.
	matched string
}

func (r ruling) matches(rule string) bool { return slices.Contains(strings.Fields(r.matched), rule) }

// verdict is as much of a decision as a comparison needs.
type verdict struct {
	ruling
	fingerprints
}

// fingerprints are hashes of the live scores and of the lookups in lists.
type fingerprints struct{ scores, lookups uint64 }

func verdictOf(d *appv1.Decision) verdict {
	v := verdict{ruling: ruling{d.GetOutcome(), d.GetRule(), d.GetListed(), strings.Join(d.GetMatched(), " ")}}
	for _, s := range d.GetScores() {
		if !s.Shadow && s.Value != nil {
			v.scores += maphash.String(seed, s.Model) * maphash.Comparable(seed, *s.Value)
		}
	}
	for _, l := range d.GetLookups() {
		encoded, _ := l.MarshalVT() // it cannot fail
		v.lookups += maphash.Bytes(seed, encoded)
	}
	return v
}

// packedVerdict is small, because a backtest may keep one for each event.
type packedVerdict struct {
	ruling unique.Handle[ruling]
	fingerprints
}

func identify(e training.Event) uint64 {
	return maphash.Comparable(seed, struct {
		owner   string
		seq     uint64
		arrived int64
	}{e.Owner, e.Seq, e.Arrived})
}

// Compare is [Run] for an edit of [Query.Active]. It tests both versions on the same events in the same way, so they
// differ only by the edit. It finds the causes of those differences, and of those from the decisions at the time.
func Compare(ctx context.Context, q Query, events iter.Seq2[training.Event, error]) iter.Seq2[Result, error] {
	return func(yield func(Result, error) bool) {
		c := &comparison{Query: q, active: q.Active.Event(q.Event.Name), earlier: map[uint32]*plan.Event{},
			edited: !proto.Equal(q.Active.Spec, q.App.Active.Spec), verdicts: map[uint64]packedVerdict{}}
		source := events
		if c.edited && deciderOf(c.active) != nil {
			source = c.testingActive(ctx, events)
		}
		for result, err := range Run(ctx, q, source) {
			if err == nil {
				err = c.complete(&result)
			}
			if !yield(result, err) || err != nil {
				return
			}
		}
	}
}

type comparison struct {
	Query
	// active is the tested type of event in the active version, and earlier in each version that has decided, or nil.
	active  *plan.Event
	earlier map[uint32]*plan.Event
	edited  bool
	// verdicts has those of the active version that differ from the decision at the time.
	verdicts map[uint64]packedVerdict
}

func deciderOf(e *plan.Event) *plan.Decider {
	if e == nil {
		return nil
	}
	return e.Decider
}

var errAbandoned = errors.New("the backtest of the file has ended")

// testingActive yields the events while the backtest of the active version reads them, and ends when that has. A second
// scan could find other events.
func (c *comparison) testingActive(ctx context.Context, events iter.Seq2[training.Event, error],
) iter.Seq2[training.Event, error] {
	return func(yield func(training.Event, error) bool) {
		shared := func(yieldActive func(training.Event, error) bool) {
			for e, err := range events {
				if err == nil && !yield(e, nil) {
					err = errAbandoned
				}
				if !yieldActive(e, err) || err != nil {
					return
				}
			}
		}
		if err := c.testActive(ctx, shared); err != nil && !errors.Is(err, errAbandoned) {
			yield(training.Event{}, err)
		}
	}
}

func (c *comparison) testActive(ctx context.Context, events iter.Seq2[training.Event, error]) (err error) {
	q := c.Query
	q.App, err = plan.Draft(c.Active.Spec)
	if err != nil {
		return err
	}
	q.Event, q.Journaled, q.WithJSON = q.App.Event(c.Event.Name), Unchanged(c.Active, q.App.Active), false
	q.Active = c.App.Active // for the same order
	if c.ExpiredBeforeIn != nil {
		q.ExpiredBefore = c.ExpiredBeforeIn(q.App.Active.Version)
	}
	for result, err := range Run(ctx, q, events) {
		if err != nil {
			return err
		}
		if v := verdictOf(result.Decision); v != verdictOf(result.Judgment.GetDecision()) {
			c.verdicts[identify(result.Event)] = packedVerdict{unique.Make(v.ruling), v.fingerprints}
		}
	}
	return nil
}

// complete adds the active version's verdict and the causes to a result.
func (c *comparison) complete(r *Result) error {
	decided := r.Judgment.GetDecision()
	actual, tested := side{verdict: verdictOf(decided)}, side{verdictOf(r.Decision), c.Event}
	active := side{event: c.active}
	switch packed, differs := c.verdicts[identify(r.Event)]; {
	case !c.edited:
		active.verdict = tested.verdict
	case differs:
		active.verdict = verdict{packed.ruling.Value(), packed.fingerprints}
	case deciderOf(c.active) != nil:
		active.verdict = actual.verdict
	}
	r.active = active.verdict
	if c.differ(active, tested) {
		r.editCause = causeOf(active, tested)
	}
	if !c.differ(actual, active) {
		return nil
	}
	var err error
	actual.event, err = c.eventIn(decided.GetVersion())
	r.otherCause = orDegraded(causeOf(actual, active), decided.GetUnavailable())
	return err
}

// differ takes the lack of a decision for the later side's outcome without a rule.
func (c *comparison) differ(before, after side) bool {
	otherwise := cmp.Or(deciderOf(after.event), c.Event.Decider).Otherwise
	return cmp.Or(before.outcome, otherwise) != cmp.Or(after.outcome, otherwise)
}

func (c *comparison) eventIn(version uint32) (*plan.Event, error) {
	if e, known := c.earlier[version]; known || version == 0 {
		return e, nil
	}
	c.earlier[version] = nil
	s, err := c.SpecOf(version)
	if s == nil || err != nil {
		return nil, err
	}
	draft, err := plan.Draft(s)
	if err == nil {
		c.earlier[version] = draft.Event(c.Event.Name)
	}
	return c.earlier[version], err
}
