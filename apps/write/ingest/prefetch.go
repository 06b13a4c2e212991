package ingest

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/entitykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxPrefetchedBytes bounds the values that a batch has in memory, and that it forwards with its events.
// maxCallBytes bounds those of one response.
const maxPrefetchedBytes, maxCallBytes = 2 << 20, 512 << 10

var errTooManyValues = errors.New("the prefetched features are too large")

var prefetchMethod = shardcall.NewPeek("granary.entity.v1/Prefetch", servePrefetch)

func servePrefetch(p actors.Peeker, req *pb.PrefetchRequest) (res *pb.PrefetchResponse, err error) {
	defer recoverCorruption(&err)
	res, size := &pb.PrefetchResponse{}, 0
	for _, k := range req.Keys {
		state, _, last, err := p.State(app.EntityKind, k.Key)
		if err != nil {
			return nil, err
		}
		for values := range entitykind.Prefetch(state.(*pb.Entity), req.Targets[k.Target], k, last) {
			size += len(values)
			if size > int(req.MaxBytes) {
				return nil, actors.Fail(actors.Rejected, "the prefetched features exceed %d bytes", req.MaxBytes)
			}
			res.Values = append(res.Values, values)
		}
	}
	return res, nil
}

// recoverCorruption must be deferred. Package aggregate panics on corrupt bytes.
func recoverCorruption(err *error) {
	if cause := recover(); cause != nil {
		*err = actors.Fail(actors.Rejected, "cannot prefetch features: %v", cause)
	}
}

// spanRead is a read of a span, after some samples.
type spanRead struct {
	*access
	after [][]byte
}

// prefetch sets the values of some spans. It makes one call at a time to each shard, so that its turns run in between.
func (s *schedule) prefetch(ctx context.Context, spans []*span) error {
	err := s.startReplays(ctx, stepsOf(spans))
	if err != nil {
		return err
	}
	g, now := s.service.Grains, s.service.Apps.Now().UnixMicro()
	unread := map[uint64][]spanRead{}
	for _, span := range spans {
		shard := g.Table().Shard("", app.EntityKind, span.key)
		unread[shard] = s.appendReads(unread[shard], span, now)
	}
	for size := 0; len(unread) > 0; {
		requests := map[uint64]*pb.PrefetchRequest{}
		for shard, reads := range unread {
			requests[shard] = s.prefetchRequest(reads[:min(len(reads), shardcall.PeekKeys)], now)
		}
		responses, err := prefetchMethod.OnShards(ctx, g.Caller, requests)
		if err != nil {
			return err
		}
		for _, shard := range slices.Sorted(maps.Keys(responses)) {
			for _, values := range responses[shard].Values {
				read := unread[shard][0]
				read.values, unread[shard] = values, unread[shard][1:]
				size += len(values)
				s.replayIfLate(ctx, read.access, read.after)
			}
		}
		if size > maxPrefetchedBytes {
			return errTooManyValues
		}
		maps.DeleteFunc(unread, func(_ uint64, reads []spanRead) bool { return len(reads) == 0 })
	}
	return nil
}

func (s *schedule) appendReads(reads []spanRead, span *span, now int64) []spanRead {
	t := s.timelineFrom(span.accesses[0])
	for _, a := range span.accesses {
		t.advance(a)
		if a.reads {
			reads = append(reads, spanRead{a, t.samples})
		}
		if a.at == 0 {
			a.sample(plan.Fact{}, now)
		}
		t.samples = append(t.samples, a.samples)
	}
	return reads
}

// prefetchRequest takes reads that are grouped by key.
func (s *schedule) prefetchRequest(reads []spanRead, now int64) *pb.PrefetchRequest {
	req := &pb.PrefetchRequest{MaxBytes: maxCallBytes}
	var targets []*plan.Entity
	var k *pb.PrefetchKey
	for _, read := range reads {
		e := read.target.Entity
		if !slices.Contains(targets, e) {
			_, name, _ := plan.SplitKey(read.key)
			target := &pb.PrefetchTarget{Queries: e.QueriesFor(s.header.History), Layout: s.loaded.EncodedLayout(name)}
			targets, req.Targets = append(targets, e), append(req.Targets, target)
		}
		if k.GetKey() != read.key {
			k = &pb.PrefetchKey{Key: read.key, Target: uint32(slices.Index(targets, e))}
			req.Keys = append(req.Keys, k)
		}
		k.Times = append(k.Times, cmp.Or(read.at, -now))
		k.Preceding = append(k.Preceding, uint32(len(read.after)))
		k.Samples = read.after
	}
	return req
}
