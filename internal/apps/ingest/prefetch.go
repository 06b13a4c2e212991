package ingest

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/internal/base/clusterversion"
	"github.com/granary-dev/granary/internal/cluster/shardcall"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxPrefetchedBytes bounds the values that a batch has in memory, and that it forwards with its events.
// maxCallBytes bounds those of one response.
const maxPrefetchedBytes, maxCallBytes = 2 << 20, 512 << 10

var errTooManyValues = errors.New("the prefetched features are too large")

var prefetchMethod = shardcall.NewPeek("granary.entity.v1/Prefetch", servePrefetch)

func servePrefetch(p actors.Peeker, req *pb.PrefetchRequest) (res *pb.PrefetchResponse, err error) {
	if !p.Supports(clusterversion.TransientFields) {
		return nil, actors.Fail(actors.LogicMissing, "an older node would ignore prefetched features")
	}
	defer func() {
		if cause := recover(); cause != nil { // package aggregate panics on corrupt bytes
			err = actors.Fail(actors.Rejected, "cannot prefetch features: %v", cause)
		}
	}()
	res, size := &pb.PrefetchResponse{}, 0
	for _, k := range req.Keys {
		state, _, _, err := p.State(app.EntityKind, k.Key)
		if err != nil {
			return nil, err
		}
		for values := range app.Prefetch(state.(*pb.Entity), req.Targets[k.Target], k) {
			size += len(values)
			if size > int(req.MaxBytes) {
				return nil, actors.Fail(actors.Rejected, "the prefetched features exceed %d bytes", req.MaxBytes)
			}
			res.Values = append(res.Values, values)
		}
	}
	return res, nil
}

// prefetch reads the features of shared keys for some events of a batch.
type prefetch struct {
	batch *historyBatch
	// byEvent has an element for each key of an event, by the event's index.
	byEvent map[int][]*pb.Prefetched
	// byShard has the keys with events that were not requested yet.
	byShard map[uint64][]*keyEvents
	byKey   map[string]*keyEvents
	// bytes is the size of the values so far.
	bytes int
}

// keyEvents is the events of one shared key, in order.
type keyEvents struct {
	key       string
	target    uint32
	times     []int64
	samples   [][]byte
	results   []*pb.Prefetched
	requested int
}

func (b *historyBatch) newPrefetch(indexes []int, shared map[string]bool) *prefetch {
	p := &prefetch{batch: b, byEvent: make(map[int][]*pb.Prefetched, len(indexes)),
		byShard: map[uint64][]*keyEvents{}, byKey: make(map[string]*keyEvents, len(shared))}
	firsts, _ := b.splitRepeats(indexes)
	for _, i := range firsts {
		p.add(i, shared)
	}
	return p
}

func (p *prefetch) add(index int, shared map[string]bool) {
	event, row := p.batch.routed, p.batch.rows[index]
	at := event.Time(row, 0)
	for target, t := range event.Targets {
		key := t.GrainKey(row)
		if key == "" || t.Repeats(row) {
			continue
		}
		result := &pb.Prefetched{Stamp: app.PrefetchStamp(t, key)}
		p.byEvent[index] = append(p.byEvent[index], result)
		if !shared[key] {
			continue
		}
		k := p.byKey[key]
		if k == nil {
			k = &keyEvents{key: key, target: uint32(target)}
			shard := p.batch.service.Grains.Table().Shard("", app.EntityKind, key)
			p.byKey[key], p.byShard[shard] = k, append(p.byShard[shard], k)
		}
		var samples aggregate.Builder
		t.Sample(&samples, row, plan.Fact{}, at, 0)
		k.times = append(k.times, at)
		k.samples = append(k.samples, samples.Update.GetSamples())
		k.results = append(k.results, result)
	}
}

// run makes one call at a time to each shard, so that its turns run in between.
func (p *prefetch) run(ctx context.Context) error {
	for len(p.byShard) > 0 {
		requests := map[uint64]*pb.PrefetchRequest{}
		results := map[uint64][]*pb.Prefetched{}
		for shard := range p.byShard {
			requests[shard], results[shard] = p.nextRequest(shard)
		}
		responses, err := prefetchMethod.OnShards(ctx, p.batch.service.Grains.Caller, requests)
		if err != nil {
			return err
		}
		for shard, res := range responses {
			for i, result := range results[shard] {
				result.Values = res.Values[i]
				p.bytes += len(result.Values)
			}
		}
		if p.bytes > maxPrefetchedBytes {
			return errTooManyValues
		}
		maps.DeleteFunc(p.byShard, func(_ uint64, keys []*keyEvents) bool { return len(keys) == 0 })
	}
	return nil
}

// nextRequest takes up to shardcall.PeekKeys reads of a shard. It also returns where their values belong.
func (p *prefetch) nextRequest(shard uint64) (_ *pb.PrefetchRequest, results []*pb.Prefetched) {
	b := p.batch
	req := &pb.PrefetchRequest{Targets: slices.Repeat([]*pb.PrefetchTarget{{}}, len(b.routed.Targets))}
	for len(p.byShard[shard]) > 0 && len(results) < shardcall.PeekKeys {
		k := p.byShard[shard][0]
		if req.Targets[k.target].Layout == nil {
			t := b.routed.Targets[k.target]
			_, entity, _ := plan.SplitKey(k.key)
			req.Targets[k.target] = &pb.PrefetchTarget{Queries: t.Queries, Layout: b.loaded.EncodedLayout(entity)}
		}
		from, to := k.requested, min(len(k.times), k.requested+shardcall.PeekKeys-len(results))
		req.Keys = append(req.Keys,
			&pb.PrefetchKey{Key: k.key, Target: k.target, Times: k.times[from:to], Samples: k.samples[:to-1]})
		results = append(results, k.results[from:to]...)
		k.requested = to
		if to == len(k.times) {
			p.byShard[shard] = p.byShard[shard][1:]
		}
	}
	req.MaxBytes = maxCallBytes
	return req, results
}

// attach gives the events their features.
func (p *prefetch) attach() {
	for i, results := range p.byEvent {
		e := &p.batch.events[i]
		e.Message.(*pb.Event).Prefetched = results
		setTransient(e)
	}
}

// detachPrefetched frees the features of some committed events.
func (b *historyBatch) detachPrefetched(indexes []int) {
	for _, i := range indexes {
		if e := &b.events[i]; e.Transient != nil {
			e.Transient, e.Message.(*pb.Event).Prefetched = nil, nil
		}
	}
}
