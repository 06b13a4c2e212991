package gateway

import (
	"context"
	"fmt"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	"github.com/granary-dev/granary/grains"
	v1 "github.com/granary-dev/granary/proto/granary/v1"
)

const maxReplayStates = 1000

// listRanges is ReplayService.ListRanges.
func (g *Gateway) listRanges(ctx context.Context, req *v1.ListRangesRequest) (*v1.ListRangesResponse, error) {
	if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	table := g.router.Table()
	ends, err := g.listJournals(ctx, &v1.ListJournalsRequest{})
	if err != nil {
		return nil, err
	}
	out := &v1.ListRangesResponse{}
	for _, j := range ends.GetJournals() {
		r := &v1.JournalRange{Shard: j.GetShard(), LastIndex: j.GetIndex()}
		r.FirstHash, r.LastHash = table.Range(r.Shard)
		out.Ranges = append(out.Ranges, r)
	}
	return out, g.shards.CheckNoSplit(table.Len())
}

// readRecords is ReplayService.ReadRecords.
func (g *Gateway) readRecords(ctx context.Context, req *v1.ReadRecordsRequest) (*v1.ReadRecordsResponse, error) {
	if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	shard := req.GetRange().GetShard()
	if shard == 0 || shard > uint64(g.router.Table().Len()) {
		return nil, answer.Invalid(answer.InvalidPage, "range", "must come from ListRanges: there is no shard %d", shard)
	}
	return recordsPage.OnShard(ctx, g.shards, shard, req)
}

// readStates is ReplayService.ReadStates.
func (g *Gateway) readStates(ctx context.Context, req *v1.ReadStatesRequest) (*v1.ReadStatesResponse, error) {
	kind, refusal := g.intake.Kind("kind", req.GetKind())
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
	shardOf := func(s *v1.GrainState) uint64 { return g.router.Table().Shard("", kind.Name, s.GetKey()) }
	out, err := statesPage.OnShard(ctx, g.shards, shardOf(req.Grains[0]), req)
	if err != nil {
		return nil, err
	}
	// The job misses few grains, such as those that a split has moved.
	for i, size := 0, out.SizeVT(); i < len(out.Grains); i++ {
		s := out.Grains[i]
		if s.State != nil {
			continue
		}
		get := &actors.Get{Kind: kind, Key: s.Key, AtSeq: s.Seq}
		if err := g.shards.Fetch(ctx, shardOf(s), &actors.Read{Get: get}); err == nil {
			s.State = append([]byte{}, get.State...)
		} else if why := answer.Of(err).Reason; why != answer.LogicMissing && why != answer.SeqOutOfRange &&
			why != answer.HistoryExpired {
			return nil, err
		}
		if size += len(s.State); size > 2*replayPageBytes {
			out.Grains = out.Grains[:i+1]
		}
	}
	return out, nil
}
