package ingest

import (
	"context"
	"strings"

	"github.com/planetscale/vtprotobuf/types/known/anypb"
	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/persistence/entry"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxDecisionValues bounds the features in one response.
const maxDecisionValues = 1_000_000

// storedOf reads the reply to an event, which is a Stored or the turn's Routing. The result shares the reply's memory.
func storedOf(r actors.Result) (*pb.Stored, error) {
	routing, err := routingOf(r)
	if routing != nil {
		return app.Reply(routing), err
	}
	stored := &pb.Stored{}
	return stored, shardcall.DecodeReply(r.Reply, stored)
}

// routingOf returns nil unless the reply to an event is the turn's Routing.
func routingOf(r actors.Result) (*pb.Routing, error) {
	var reply anypb.Any
	err := reply.UnmarshalVTUnsafe(r.Reply)
	if err != nil || !strings.HasSuffix(reply.TypeUrl, "/granary.entity.v1.Routing") {
		return nil, err
	}
	routing := &pb.Routing{}
	return routing, routing.UnmarshalVTUnsafe(reply.Value)
}

// decisions returns one for each result. That of a retry has no row if its features can no longer be read.
func (b *Batch) decisions(ctx context.Context) ([]*appv1.Decision, error) {
	out, events := make([]*appv1.Decision, len(b.results)), map[uint32]*plan.Event{b.loaded.Active.Number: b.routed}
	archiveDown := false // a batch waits for it only once
	for i := range b.results {
		judgment, err := b.judgment(ctx, i)
		if err != nil {
			return nil, err
		}
		out[i] = judgment.GetDecision()
		if out[i] == nil {
			out[i] = &appv1.Decision{}
			continue
		}
		if b.results[i].Duplicate && len(judgment.Values) == 0 { // sealing keeps a decision without its features
			if archiveDown {
				continue
			}
			judgment, err = b.sealedJudgment(ctx, b.events[i], b.results[i].Seq)
			if err != nil {
				refusal := answer.Of(err)
				archiveDown = refusal.Reason == answer.ArchiveUnavailable
				if !archiveDown && refusal.Code != codes.DataLoss {
					return nil, err
				}
			}
			if judgment == nil {
				continue
			}
		}
		if number := out[i].Version; events[number] == nil {
			if events[number], err = b.service.Apps.EventAt(ctx, b.app, b.routed.Name, number); err != nil {
				return nil, err
			}
		}
		events[out[i].Version].AddFeatures(out[i], judgment.Values)
	}
	return out, nil
}

// judgment returns that of the event with an index, or nil.
func (b *Batch) judgment(ctx context.Context, index int) (*pb.Judgment, error) {
	stored, err := storedOf(b.results[index])
	if err == nil && stored.UndecidedId != "" {
		return b.service.lateJudgment(ctx, b.events[index].Key, b.results[index].Seq, stored.UndecidedId)
	}
	return stored.Judgment, err
}

// sealedJudgment reads the decision of a duplicate from its owner's history, or else from its case.
func (b *Batch) sealedJudgment(ctx context.Context, e actors.Event, seq uint64) (*pb.Judgment, error) {
	r, err := b.originalRecord(ctx, e, seq)
	if err != nil {
		return nil, err
	} else if r == nil {
		return b.copiedJudgment(ctx, e)
	}
	routing := &pb.Routing{}
	err = routing.UnmarshalVT(r.Value())
	return routing.Judgment, err
}

// copiedJudgment returns nil unless the event's case has a copy of it.
func (b *Batch) copiedJudgment(ctx context.Context, e actors.Event) (*pb.Judgment, error) {
	if e.Source != b.source { // the case has a generated id
		return nil, nil
	}
	c := &pb.Case{}
	err := b.service.Grains.Get(ctx, app.CaseGrain(plan.CaseKey(b.app, b.routed.Name, e.ID)), c)
	copied := c.Opened.GetEvent()
	if copied == nil || c.Opened.Owner != e.Key || !b.equal(e.Message.(*pb.Event).Json, copied.Json) {
		return nil, err
	}
	return c.Opened.Judgment, err
}

// incomplete returns the indexes of the new events whose decisions had an incomplete value.
func (b *Batch) incomplete(ctx context.Context) (indexes []uint32, _ error) {
	for i, r := range b.results {
		if r.Duplicate || r.Outcome != actors.Folded {
			continue
		}
		judgment, err := b.judgment(ctx, i)
		if err != nil {
			return nil, err
		}
		if plan.IncompleteValues(judgment.GetValues()) != nil {
			indexes = append(indexes, uint32(i))
		}
	}
	return indexes, nil
}

// lateJudgment waits for the Recheck that decides on the event at a seq. The case cannot tell: it may belong to another
// event with the same id.
func (s *Service) lateJudgment(ctx context.Context, owner string, seq uint64, id string) (*pb.Judgment, error) {
	var routing *pb.Routing
	err := s.Barrier.Poll(ctx, func() (bool, error) {
		records, err := s.Grains.History(ctx, app.EntityKind, owner, seq, 0)
		for _, r := range records {
			recheck := &pb.Recheck{}
			if seq = r.Seq; r.Type != entry.Input || r.Event != app.RecheckType {
				continue
			} else if err := recheck.UnmarshalVT(r.Payload); err != nil {
				return false, err
			} else if recheck.Id != id {
				continue
			}
			routing = &pb.Routing{}
			if err := routing.UnmarshalVT(r.Value()); err != nil || !routing.Undecided {
				return true, err
			}
		}
		return false, err
	})
	if err != nil && answer.Of(err).RetryAfter > 0 {
		err = answer.Outcome(actors.Unavailable,
			"the event is stored, but its decision waits for the shard of the app; send it again with the same id")
	}
	return routing.GetJudgment(), err
}
