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
	call := actors.Call{Method: v1.BackupService_ListJournals_FullMethodName}
	ends, err := g.listJournals(ctx, nil, shardCall[v1.ListJournalsResponse]{g: g, call: call})
	if err != nil {
		return nil, err
	}
	out := &v1.ListRangesResponse{}
	for _, j := range ends.GetJournals() {
		r := &v1.JournalRange{Shard: j.GetShard(), LastIndex: j.GetIndex()}
		r.FirstHash, r.LastHash = table.Range(r.Shard)
		out.Ranges = append(out.Ranges, r)
	}
	return out, g.undivided(table.Len())
}

// readRecords is ReplayService.ReadRecords.
func (g *Gateway) readRecords(ctx context.Context, req *v1.ReadRecordsRequest) (*v1.ReadRecordsResponse, error) {
	if _, refusal := g.intake.Kind("kind", req.GetKind()); refusal != nil {
		return nil, refusal
	}
	shard, out := req.GetRange().GetShard(), &v1.ReadRecordsResponse{}
	if shard == 0 || shard > uint64(g.router.Table().Len()) {
		return nil, answer.Invalid(answer.InvalidPage, "range", "must come from ListRanges: there is no shard %d", shard)
	}
	return out, g.runJob(ctx, shard, v1.ReplayService_ReadRecords_FullMethodName, req, out)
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
	out := &v1.ReadStatesResponse{}
	if err := g.runJob(ctx, shardOf(req.Grains[0]), v1.ReplayService_ReadStates_FullMethodName, req, out); err != nil {
		return nil, err
	}
	// The job misses few grains, such as those that a split has moved.
	for i, size := 0, out.SizeVT(); i < len(out.Grains); i++ {
		s := out.Grains[i]
		if s.State != nil {
			continue
		}
		get := &actors.Get{Kind: kind, Key: s.Key, AtSeq: s.Seq}
		if err := g.read(ctx, shardOf(s), &actors.Read{Get: get}); err == nil {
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

func (g *Gateway) runJob(ctx context.Context, shard uint64, method string,
	req interface{ MarshalVT() ([]byte, error) }, res interface{ UnmarshalVTUnsafe([]byte) error },
) error {
	data, err := req.MarshalVT()
	if err != nil {
		return malformed(err)
	}
	call := &actors.Call{Method: method, Request: data}
	if err := g.read(ctx, shard, &actors.Read{Call: call}); err != nil {
		return err
	}
	return res.UnmarshalVTUnsafe(call.Response)
}
