package ingest

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

var precheckMethod = shardcall.NewPeek("granary.entity.v1/Precheck", servePrecheck)

func servePrecheck(p actors.Peeker, req *pb.PrecheckRequest) (*pb.PrecheckResponse, error) {
	res := &pb.PrecheckResponse{}
	for _, e := range req.Events {
		known, err := p.Knows(app.EntityKind, e.Owner, e.Source, e.Id)
		if err != nil {
			return nil, err
		} else if known {
			res.Known = append(res.Known, e.Index)
		}
	}
	waiting := func(v *pb.Verdict) bool { return !v.Open && v.Latest.GetValue() }
	for _, key := range req.Cases {
		state, _, _, err := p.State(app.CaseKind, key)
		if err != nil {
			return nil, err
		}
		res.Labelled = res.Labelled || slices.ContainsFunc(state.(*pb.Case).Verdicts, waiting)
	}
	return res, nil
}

// precheck tests what a prefetch assumes: that each event adds its own samples and no others. It returns the indexes
// of those whose ids are taken, and whether a true label waits for one. It fails if an owner cannot take events.
func (b *Batch) precheck(ctx context.Context, indexes []int) (known []int, labelled bool, _ error) {
	table, requests := b.service.Grains.Table(), map[uint64]*pb.PrecheckRequest{}
	requestFor := func(kind, key string) *pb.PrecheckRequest {
		shard := table.Shard("", kind, key)
		if requests[shard] == nil {
			requests[shard] = &pb.PrecheckRequest{}
		}
		return requests[shard]
	}
	for _, i := range indexes {
		e := &b.events[i]
		req := requestFor(app.EntityKind, e.Key)
		req.Events = append(req.Events, &pb.PrecheckEvent{Index: uint32(i), Owner: e.Key, Source: e.Source, Id: e.ID})
	}
	for _, key := range b.caseKeys(indexes) {
		req := requestFor(app.CaseKind, key)
		req.Cases = append(req.Cases, key)
	}
	responses, err := precheckMethod.OnShards(ctx, b.service.Grains.Caller, requests)
	for _, res := range responses {
		labelled = labelled || res.Labelled
		for _, i := range res.Known {
			known = append(known, int(i))
		}
	}
	slices.Sort(known)
	return known, labelled, err
}
