package read

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/system/review"
	"github.com/granary-dev/granary/internal/excerpt"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Error reasons of explanations.
const (
	InvalidID       = "INVALID_ID"
	UnknownDecision = "UNKNOWN_DECISION"
)

// Explain is AppService.ExplainDecision.
func (s *Service) Explain(ctx context.Context, req *appv1.ExplainDecisionRequest,
) (*appv1.ExplainDecisionResponse, error) {
	a, c, err := s.FindCase(ctx, req)
	if err != nil {
		return nil, err
	}
	res, err := s.ExplainCase(ctx, a, c)
	if err != nil || c.Flag == nil {
		return res, err
	}
	queued := &pb.Review{}
	err = s.Grains.Get(ctx, review.Grain(c.Flag.Review), queued)
	res.Verdicts = review.Verdicts(queued)
	return res, err
}

// FindCase returns the event with an id or alias, with its labels and its app.
func (s *Service) FindCase(ctx context.Context, req *appv1.ExplainDecisionRequest) (*registry.App, *pb.Case, error) {
	if req.Id == "" || !utf8.ValidString(req.Id) || !plan.ValidID(req.Id) {
		return nil, nil, answer.Invalid(InvalidID, "id", "must be 1 to %d bytes of UTF-8 without control characters",
			plan.MaxIDBytes)
	}
	a, err := s.Apps.LoadFresh(ctx, req.App)
	if err != nil {
		return nil, nil, err
	}
	if e := a.Event(req.Event); e != nil && e.ShownBy != "" {
		return nil, nil, answer.Invalid(registry.InvalidEvent, "event",
			"a shown item is explained with its list; use %s and the list's id", e.ShownBy)
	}
	events := eventsWithCases(a)
	if spec.ValidName(req.Event) {
		events = []string{req.Event}
	} else if req.Event != "" {
		return nil, nil, registry.Unknown(answer.UnknownEvent, "event", req.Event, events)
	}
	cases, opened, err := s.readCases(ctx, a, req, events)
	if err == nil && len(opened) == 0 && len(events) > 0 {
		// The case follows the decision by a send, from a shard that the id does not reveal.
		if err = s.Barrier.AwaitAll(ctx); err == nil {
			cases, opened, err = s.readCases(ctx, a, req, events)
		} else if ctx.Err() == nil {
			err = answer.Outcome(actors.Unavailable, "the id is unknown so far, but an unavailable shard may have it")
		}
	}
	switch {
	case err != nil:
		return nil, nil, err
	case len(opened) == 0:
		return nil, nil, errNoDecision(a, req, cases)
	case len(opened) > 1:
		return nil, nil, answer.Invalid(registry.AmbiguousID, "event", "is needed, because the id is that of %s",
			strings.Join(opened, " and "))
	}
	return a, cases[opened[0]], nil
}

// eventsWithCases returns the types of events that are decided, ranked or labelled.
func eventsWithCases(a *registry.App) (names []string) {
	for _, e := range slices.Concat(a.Active.Events, a.Newest().Events) {
		hasCase := e.Decider != nil || e.Ranker != nil || len(e.Labels) > 0 && e.ShownBy == ""
		if hasCase && !slices.Contains(names, e.Name) {
			names = append(names, e.Name)
		}
	}
	return names
}

// readCases returns an id's case for each type of event, and the types whose cases have their event.
func (s *Service) readCases(ctx context.Context, a *registry.App, req *appv1.ExplainDecisionRequest, events []string,
) (_ map[string]*pb.Case, opened []string, _ error) {
	cases := map[string]*pb.Case{}
	for _, event := range events {
		c := &pb.Case{}
		keys, err := entities.FollowAliases(ctx, s.Grains, a.Active, plan.CaseKey(req.App, event, req.Id))
		if err == nil {
			err = s.Grains.Get(ctx, app.CaseGrain(keys[0]), c)
		}
		if err == nil {
			c.Opened, err = entities.Resolve(ctx, s.Grains, c.Opened)
		}
		if err != nil {
			return nil, nil, err
		}
		cases[event] = c
		if c.Opened != nil {
			opened = append(opened, event)
		}
	}
	return cases, opened, nil
}

func errNoDecision(a *registry.App, req *appv1.ExplainDecisionRequest, cases map[string]*pb.Case) error {
	id, events := excerpt.Of(req.Id), slices.Sorted(maps.Keys(cases))
	message := fmt.Sprintf("no %s with the id %q is known; it was not sent, came before the app decided on it, "+
		"or was deleted", strings.Join(events, " or "), id)
	for _, event := range events {
		if len(cases[event].Aliases) > 0 {
			message = fmt.Sprintf("only an alias has arrived for the %s %q; it applies once the event arrives", event, id)
		}
		if labels := labelsOf(a, cases[event]); len(labels) > 0 {
			message = fmt.Sprintf("only a label has arrived for the %s %q (%s is %t); it applies once the event arrives",
				event, id, labels[0].Name, labels[0].Value)
		}
	}
	switch {
	case req.Event != "" && a.Event(req.Event) == nil:
		return registry.Unknown(answer.UnknownEvent, "event", req.Event, spec.Names(a.Newest().Events))
	case len(events) == 0:
		message = req.App + " decides on no event; name the type of an event that an earlier version decided on"
	}
	return &answer.Refusal{Code: codes.NotFound, Reason: UnknownDecision, Message: message}
}

// labelsOf leaves out the values of labels that the active version has dropped or redefined, and those of items that
// the list lacks.
func labelsOf(a *registry.App, c *pb.Case) (labels []*appv1.GivenLabel) {
	for _, label := range a.Active.Labels {
		for _, v := range c.Verdicts {
			if v.Label != label.Id || v.Latest == nil {
				continue
			}
			given := &appv1.GivenLabel{Name: label.Name, Value: v.Latest.Value,
				Time: timestamppb.New(time.UnixMicro(v.Latest.Time))}
			if v.Item != 0 && c.Opened != nil {
				ranking := c.Opened.Event.GetRanked().GetRanking()
				index := plan.ShownIndex(ranking, v.Item)
				if index < 0 {
					continue
				}
				given.Item = ranking.Items[index].Key
			}
			labels = append(labels, given)
		}
	}
	return labels
}

// ExplainCase explains a case that has its event.
func (s *Service) ExplainCase(ctx context.Context, a *registry.App, c *pb.Case,
) (*appv1.ExplainDecisionResponse, error) {
	o := c.Opened
	res := &appv1.ExplainDecisionResponse{Event: o.Event.Type, Json: o.Event.Json, Decision: o.Judgment.GetDecision(),
		Time: timestamppb.New(time.UnixMicro(o.Time)), ArriveTime: timestamppb.New(time.UnixMicro(o.Arrived)),
		Labels: labelsOf(a, c), Timeline: Timeline(a, c), Repeats: c.Repeats}
	if c.Retracted != 0 {
		res.RetractTime = timestamppb.New(time.UnixMicro(c.Retracted))
	}
	name, _, _ := plan.SplitKey(o.Owner)
	entity, key := a.NameOf(o.Owner)
	if entity != plan.Unowned {
		res.Owner = entity + "/" + key
	}
	if ranked := o.Event.Ranked; ranked != nil {
		shown, err := s.Apps.EventAt(ctx, name, spec.ShownEvent(res.Event), ranked.Ranking.Version)
		if err != nil {
			return nil, err
		}
		res.Ranking = withItemFeatures(shown, ranked)
	}
	if res.Decision == nil {
		return res, nil
	}
	event, err := s.Apps.EventAt(ctx, name, res.Event, res.Decision.Version)
	if err != nil {
		return nil, err
	}
	event.AddFeatures(res.Decision, o.Judgment.Values)
	if event.Decider != nil && registry.AppliedOf(a.State, res.Decision.Version) != nil { // or another version stands in
		res.Rules = event.Decider.Rules
	}
	return res, nil
}

// withItemFeatures returns a list with the values that its items were ranked by. All items have the same columns.
func withItemFeatures(shown *plan.Event, ranked *pb.Ranked) *appv1.Ranking {
	ranking := proto.CloneOf(ranked.Ranking)
	for i, item := range ranking.Items {
		j := plan.ShownJudgment(ranked, i)
		shown.AddFeatures(j.Decision, j.Values)
		ranking.Features, item.Row = j.Decision.Features, j.Decision.Row
	}
	return ranking
}
