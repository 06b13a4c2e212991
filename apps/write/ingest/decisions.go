package ingest

import (
	"context"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/plan"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxDecisionValues bounds the features in one response.
const maxDecisionValues = 1_000_000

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
	stored, _, err := eventlog.DecodeReply(b.results[index].Reply)
	if err == nil && stored.UndecidedId != "" {
		return b.service.lateJudgment(ctx, b.events[index].Key, b.results[index].Seq, stored.UndecidedId)
	}
	return stored.Judgment, err
}

// sealedJudgment reads the decision of a duplicate from its owner's history, or else from its case.
func (b *Batch) sealedJudgment(ctx context.Context, e actors.Event, seq uint64) (*pb.Judgment, error) {
	stored, _, err := b.storedEvent(ctx, e, seq)
	if err != nil {
		return nil, err
	} else if stored == nil {
		return b.copiedJudgment(ctx, e)
	}
	return stored.Judgment, nil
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
	var judgment *pb.Judgment
	err := s.Barrier.Poll(ctx, func() (bool, error) {
		records, err := s.Grains.History(ctx, app.EntityKind, owner, seq, 0)
		for i := range records {
			seq = records[i].Seq
			e, err := eventlog.DecodeRecord(&records[i])
			if err != nil {
				return false, err
			}
			if e != nil && e.Decides(id) {
				judgment = e.Judgment
				return true, nil
			}
		}
		return false, err
	})
	if err != nil && answer.Of(err).RetryAfter > 0 {
		err = answer.Outcome(actors.Unavailable,
			"the event is stored, but its decision waits for the shard of the app; send it again with the same id")
	}
	return judgment, err
}
