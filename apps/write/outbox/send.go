package outbox

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/apps/write/ingest"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/actor/v1"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	entityv1 "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// sendEvents sends some events of one actor in order, and stops at one that must be tried again.
func (s *Service) sendEvents(ctx context.Context, box *pb.Outbox) *pb.Attempted {
	report, queue := &pb.Attempted{}, box.Queue
	_, name, _ := strings.Cut(queue[0].Caller, "/")
	sender := &entityv1.Sender{Actor: name, Shard: box.Last.Shard, Index: box.Last.Index}
	for longest := len(queue); len(queue) > 0; {
		run := queue[:min(longest, sameType(queue))]
		results, err := s.sendRun(ctx, sender, run)
		switch {
		case err != nil && !isFinal(err):
			report.Failure = answer.Of(err).Message
			return report
		case err != nil && len(run) > 1: // one event refuses all; those that were stored will be duplicates
			longest = 1
			continue
		case err != nil:
			results = []*pb.Result{failure(run[0], reasonOf(err))}
		}
		report.Results = append(report.Results, results...)
		queue = queue[len(run):]
	}
	return report
}

// sameType counts the first events that can share a call.
func sameType(queue []*pb.Outbound) int {
	n := slices.IndexFunc(queue, func(o *pb.Outbound) bool { return o.Request.Event != queue[0].Request.Event })
	if n < 0 {
		return len(queue)
	}
	return n
}

func (s *Service) sendRun(ctx context.Context, sender *entityv1.Sender, run []*pb.Outbound,
) (results []*pb.Result, _ error) {
	_, err := s.loadApp(ctx, run[len(run)-1])
	if err != nil {
		return nil, err
	}
	name, _, outbox := actorkind.SplitKey(actorkind.OutboxKey(run[0].Caller, run[0].Request))
	req := &appv1.SendEventsRequest{App: name, Event: run[0].Request.Event}
	var sent []ingest.Sent
	for _, o := range run {
		req.Events = append(req.Events, o.Request.Args)
		req.FallbackIds = append(req.FallbackIds, fmt.Sprintf("actor/%s-%x", outbox, o.Request.Id))
		sent = append(sent, ingest.Sent{Sender: sender, Chain: o.Chain.GetId()})
	}
	res, err := s.Ingest.SendInChains(ctx, req, sent)
	if err != nil {
		return nil, err
	}
	for i, o := range run {
		result := &pb.Result{Request: o.Request.Id, Text: plan.ScriptDecision(nil), Stored: entryAt(sent[i].Stored)}
		switch {
		case slices.Contains(res.Conflicts, uint32(i)):
			result = failure(o, "another event with this id has been stored")
		case res.Decisions != nil && o.Request.Then != "":
			result.Text = plan.ScriptDecision(res.Decisions[i])
		}
		results = append(results, result)
	}
	return results, nil
}

// isFinal reports whether a call has refused its events, and would do so again.
func isFinal(err error) bool {
	r := answer.Of(err)
	return r.Code == codes.InvalidArgument || r.Code == codes.NotFound || r.Reason == answer.Rejected ||
		r.Reason == answer.DeadLettered
}

// reasonOf leaves out the event's position in a call that the script has not seen.
func reasonOf(err error) string {
	return strings.TrimLeft(strings.TrimPrefix(answer.Of(err).Message, "events[0]"), ".: ")
}
