package ingest

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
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
	for _, key := range req.Cases {
		state, _, _, err := p.State(app.CaseKind, key)
		if err != nil {
			return nil, err
		}
		for _, v := range state.(*pb.Case).Verdicts {
			if !v.Open && v.Latest != nil {
				res.Labelled, res.Waiting = res.Labelled || v.Latest.Value, append(res.Waiting, key)
			}
		}
	}
	for _, key := range req.LabelledCases {
		state, _, _, err := p.State(app.CaseKind, key)
		if err != nil {
			return nil, err
		}
		if c := state.(*pb.Case); c.Opened != nil || c.Remnant != nil {
			res.Events = append(res.Events, &pb.LabelledEvent{Case: key, Event: c.Opened.GetEvent(),
				Owner: c.Opened.GetOwner(), Seq: c.Opened.GetSeq()})
		}
	}
	return res, nil
}

// prechecks has a request for each shard.
type prechecks map[uint64]*pb.PrecheckRequest

func (p prechecks) of(s *Service, kind, key string) *pb.PrecheckRequest {
	shard := s.Grains.Table().Shard("", kind, key)
	if p[shard] == nil {
		p[shard] = &pb.PrecheckRequest{}
	}
	return p[shard]
}

// known returns the events whose ids are taken, in order. It fails if an owner cannot take events.
func known[E any](ctx context.Context, s *Service, events []E, id func(E) eventID) (taken []E, _ error) {
	if len(events) == 0 {
		return nil, nil
	}
	requests := prechecks{}
	for i, event := range events {
		e := id(event)
		req := requests.of(s, app.EntityKind, e.owner)
		req.Events = append(req.Events, &pb.PrecheckEvent{Index: uint32(i), Owner: e.owner, Source: e.source, Id: e.id})
	}
	responses, err := precheckMethod.OnShards(ctx, s.Grains.Caller, requests)
	var indexes []uint32
	for _, res := range responses {
		indexes = append(indexes, res.Known...)
	}
	slices.Sort(indexes)
	for _, i := range indexes {
		taken = append(taken, events[i])
	}
	return taken, err
}
