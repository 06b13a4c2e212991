package ingest

import (
	"context"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/kinds/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// formerOwner is another grain in which an earlier version may have stored the event with an index.
type formerOwner struct {
	event int
	key   string
}

// noteFormerOwners takes the batch's next event, with its text as it was sent.
func (b *Batch) noteFormerOwners(e *actors.Event, json string, spread uint64) {
	if e.ID == "" || len(b.loaded.State.FormerOwners) == 0 {
		return
	}
	now := b.service.Apps.Now().UnixMicro()
	for _, key := range b.loaded.FormerOwnerKeys(b.routed.Name, json, spread, e.Time/1000, now) {
		if key != e.Key {
			b.former = append(b.former, formerOwner{len(b.events), key})
		}
	}
}

// routeRetries addresses each event whose id a former owner remembers to that owner, which answers it as a retry.
func (b *Batch) routeRetries(ctx context.Context) error {
	if len(b.former) == 0 {
		return nil
	}
	table, requests := b.service.Grains.Table(), map[uint64]*pb.PrecheckRequest{}
	for n, f := range b.former {
		shard, e := table.Shard("", app.EntityKind, f.key), &b.events[f.event]
		if requests[shard] == nil {
			requests[shard] = &pb.PrecheckRequest{}
		}
		req := requests[shard]
		req.Events = append(req.Events, &pb.PrecheckEvent{Index: uint32(n), Owner: f.key, Source: e.Source, Id: e.ID})
	}
	responses, err := precheckMethod.OnShards(ctx, b.service.Grains.Caller, requests)
	known := make([]bool, len(b.former))
	for _, res := range responses {
		for _, n := range res.Known {
			known[n] = true
		}
	}
	for n, f := range b.former {
		if known[n] {
			b.events[f.event].Key = f.key
		}
	}
	b.former = nil
	return err
}
