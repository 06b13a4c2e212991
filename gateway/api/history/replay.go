package history

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const maxReplayStates = 1000

// listRanges is ReplayService.ListRanges.
func (s *Service) listRanges(ctx context.Context, req *v1.ListRangesRequest) (*v1.ListRangesResponse, error) {
	if _, refusal := s.Intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	table := s.Shards.Table()
	ends, err := s.listJournals(ctx, &v1.ListJournalsRequest{})
	if err != nil {
		return nil, err
	}
	out := &v1.ListRangesResponse{}
	for _, j := range ends.GetJournals() {
		r := &v1.JournalRange{Shard: j.GetShard(), LastIndex: j.GetIndex()}
		r.FirstHash, r.LastHash = table.Range(r.Shard)
		out.Ranges = append(out.Ranges, r)
	}
	return out, s.Shards.CheckNoSplit(table.Len())
}

// readRecords is ReplayService.ReadRecords.
func (s *Service) readRecords(ctx context.Context, req *v1.ReadRecordsRequest) (*v1.ReadRecordsResponse, error) {
	if _, refusal := s.Intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	shard := req.GetRange().GetShard()
	if shard == 0 || shard > uint64(s.Shards.Table().Len()) {
		return nil, answer.Invalid(answer.InvalidPage, "range", "must come from ListRanges: there is no shard %d", shard)
	}
	return recordsPage.OnShard(ctx, s.Shards, shard, req)
}

// readStates is ReplayService.ReadStates.
func (s *Service) readStates(ctx context.Context, req *v1.ReadStatesRequest) (*v1.ReadStatesResponse, error) {
	kind, refusal := s.Intake.Kind("kind", req.GetKind())
	if refusal != nil {
		return nil, refusal
	}
	if n := len(req.GetGrains()); n == 0 || n > maxReplayStates {
		return nil, answer.Invalid(answer.InvalidPage, "grains", "has %d elements; want 1 to %d", n, maxReplayStates)
	}
	for i, want := range req.GetGrains() {
		if grains.CheckKey(want.GetKey()) != nil || want.GetSeq() == 0 {
			return nil, answer.Invalid(answer.InvalidGrain, fmt.Sprintf("grains[%d]", i), "needs a valid key and a seq")
		}
	}
	shardOf := func(state *v1.GrainState) uint64 { return s.Shards.Table().Shard("", kind.Name, state.GetKey()) }
	out, err := statesPage.OnShard(ctx, s.Shards, shardOf(req.Grains[0]), req)
	if err != nil {
		return nil, err
	}
	// The job misses few grains, such as those that a split has moved.
	for i, size := 0, out.SizeVT(); i < len(out.Grains); i++ {
		state := out.Grains[i]
		if state.State != nil {
			continue
		}
		get := &actors.Get{Kind: kind, Key: state.Key, AtSeq: state.Seq}
		if err := s.Shards.Fetch(ctx, shardOf(state), &actors.Read{Get: get}); err == nil {
			state.State = append([]byte{}, get.State...)
		} else if why := answer.Of(err).Reason; why != answer.LogicMissing && why != answer.SeqOutOfRange &&
			why != answer.HistoryExpired {
			return nil, err
		}
		if size += len(state.State); size > 2*replayPageBytes {
			out.Grains = out.Grains[:i+1]
		}
	}
	return out, nil
}
