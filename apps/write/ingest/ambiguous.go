package ingest

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/internal/excerpt"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// An id is unique only within its owner, and a case gives its labels to the first event with the id. If the events of
// several owners share it, a label could blame the wrong key, so the event that gives the label is refused. Refusing
// the second payment instead would add a read of its case to every decision.

// idOwnersMethod returns the owners of the events that have reached some cases. An empty owner stands for the events
// of which a case has only the number.
var idOwnersMethod = shardcall.NewPeek("granary.entity.v1/IDOwners",
	func(p actors.Peeker, req *pb.InspectRequest) (*pb.PrecheckResponse, error) {
		res := &pb.PrecheckResponse{}
		for _, key := range req.Keys {
			state, _, _, err := p.State(app.CaseKind, key)
			if err != nil {
				return nil, err
			}
			for _, owner := range idOwners(state.(*pb.Case)) {
				res.Events = append(res.Events, &pb.LabelledEvent{Case: key, Owner: owner})
			}
		}
		return res, nil
	})

func idOwners(c *pb.Case) []string {
	switch {
	case c.Opened == nil || c.Retracted != 0:
		return nil
	case c.Repeats == 0:
		return []string{c.Opened.Owner}
	case c.Repeats == 1:
		return []string{c.Opened.Owner, c.Successor.GetOwner()}
	}
	return []string{c.Opened.Owner, c.Successor.GetOwner(), ""}
}

// checksLabels reports whether the batch's labels must name one event. A decided event never waits for that check.
func (b *Batch) checksLabels() bool {
	return len(b.routed.Gives) > 0 && !b.decides() && b.loaded.Active.Spec.Defaults > 0
}

// checkLabelledIDs refuses a request with an ambiguous label.
func (b *Batch) checkLabelledIDs(ctx context.Context) error {
	if !b.checksLabels() {
		return nil
	}
	steps := make([]*step, len(b.events))
	for i := range steps {
		steps[i] = &step{batch: b, index: i}
	}
	ambiguous, err := findAmbiguous(ctx, steps)
	if err != nil || len(ambiguous) == 0 {
		return err
	}
	return &SharedIDError{refuseLabels(ambiguous, false), refuseLabels(ambiguous, true)}
}

// SharedIDError refuses ambiguous labels. It names no owner, because a publisher may not read the keys of other events.
type SharedIDError struct {
	*answer.Refusal
	// WithOwners is the refusal for a caller that may read the app.
	WithOwners *answer.Refusal
}

// Unwrap returns the refusal without owners.
func (e *SharedIDError) Unwrap() error { return e.Refusal }

func refuseLabels(labels []*givenLabel, withOwners bool) (refusal *answer.Refusal) {
	for _, l := range labels {
		invalid := registry.ErrInvalidEvent(fmt.Sprintf("events[%d]", l.index), l.fault(withOwners))
		if refusal == nil {
			refusal = invalid
		} else {
			refusal.Violations = append(refusal.Violations, invalid.Violations...)
		}
	}
	return refusal
}

// rejectAmbiguous takes the steps with an ambiguous label out of a delivery.
func (d *delivery) rejectAmbiguous(ctx context.Context) error {
	if !slices.ContainsFunc(d.batches, (*Batch).checksLabels) {
		return nil
	}
	ambiguous, err := findAmbiguous(ctx, d.steps)
	for _, l := range ambiguous {
		*l.result() = actors.Result{Outcome: actors.Rejected, Reason: l.fault(false).Error()}
		d.results[l.position] = *l.result()
	}
	d.steps = slices.DeleteFunc(d.steps, func(s *step) bool { return d.results[s.position].Outcome == actors.Rejected })
	return err
}

// givenLabel is a step that labels the event with an id.
type givenLabel struct {
	*step
	source *plan.LabelSource
	id     string
	// owners has one element for each event with the id, as [idOwners] does.
	owners []string
}

func (l *givenLabel) fault(withOwners bool) *plan.FieldError {
	reason := fmt.Sprintf("several %s events have the id %q", l.source.Event, excerpt.Of(l.id))
	if withOwners {
		reason += " (of " + l.describeOwners() + ")"
	}
	reason += ", so the label could reach the wrong one; to stop the right key now, use granary app block, and give " +
		"each attempt a new id"
	if len(l.owners) == 2 && !slices.Contains(l.owners, "") { // a case cannot follow the retraction of a third event
		reason += "; only if one of the two was sent by mistake, remove it with granary app retract --owner, and send " +
			"the label again"
	}
	return &plan.FieldError{Field: l.source.IDField(), Reason: reason}
}

func (l *givenLabel) describeOwners() string {
	const maxNamed = 3
	var names []string
	others := ""
	for _, owner := range slices.Compact(slices.Sorted(slices.Values(l.owners))) {
		if owner == "" || len(names) == maxNamed {
			others = " and perhaps others"
			continue
		}
		entity, key := l.batch.loaded.NameOf(owner)
		names = append(names, fmt.Sprintf("%q", entity+"/"+excerpt.Of(key)))
	}
	return strings.Join(names, ", ") + others
}

// givenLabels leaves out the labels of rankings, which are too frequent for a read and block no key.
func givenLabels(steps []*step) (labels []*givenLabel) {
	for _, s := range steps {
		if s.done || !s.batch.checksLabels() {
			continue
		}
		for _, source := range s.batch.routed.Gives {
			if spec.IsRanked(s.batch.loaded.Active.Spec, source.Event) {
				continue
			}
			id, label := source.Read(s.event().Message.(*pb.Event).Json, 0)
			if label != nil {
				labels = append(labels, &givenLabel{step: s, source: source, id: id})
			}
		}
	}
	return labels
}

// findAmbiguous returns one label of each new step that names the id of several events. Those events may be stored, or
// be earlier steps.
func findAmbiguous(ctx context.Context, steps []*step) (ambiguous []*givenLabel, _ error) {
	labels := givenLabels(steps)
	if len(labels) == 0 {
		return nil, nil
	}
	b := steps[0].batch
	cases := make([]string, len(labels))
	for i, l := range labels {
		cases[i] = plan.CaseKey(b.app, l.source.Event, l.id)
	}
	cases, err := entities.FollowAliases(ctx, b.service.Grains, b.loaded.Active, cases...)
	if err != nil {
		return nil, err
	}
	owners, err := b.service.readIDOwners(ctx, cases)
	if err != nil {
		return nil, err
	}
	next := 0
	for _, s := range steps {
		found := false
		for ; next < len(labels) && labels[next].step == s; next++ {
			l := labels[next]
			l.owners = owners[cases[next]]
			if !found && slices.ContainsFunc(l.owners, func(owner string) bool { return owner != l.owners[0] }) {
				ambiguous, found = append(ambiguous, l), true
			}
		}
		if e := s.event(); e.Source == s.batch.source && len(s.batch.routed.Labels) > 0 {
			owners.add(plan.CaseKey(b.app, s.batch.routed.Name, e.ID), e.Key)
		}
	}
	retries, err := known(ctx, b.service, ambiguous, func(l *givenLabel) eventID { return idOf(*l.event()) })
	ambiguous = slices.DeleteFunc(ambiguous, func(l *givenLabel) bool { return slices.Contains(retries, l) })
	b.service.Apps.Count(b.app, registry.Refused, len(ambiguous))
	return ambiguous, err
}

// caseOwners has the owner of each event of some cases.
type caseOwners map[string][]string

func (o caseOwners) add(key, owner string) { o[key] = append(o[key], owner) }

func (s *Service) readIDOwners(ctx context.Context, cases []string) (caseOwners, error) {
	responses, err := peekCasesOnce(ctx, s, idOwnersMethod, slices.Compact(slices.Sorted(slices.Values(cases))))
	owners := caseOwners{}
	for _, res := range responses {
		for _, e := range res.GetEvents() {
			owners.add(e.Case, e.Owner)
		}
	}
	return owners, err
}
