package entitykind

import (
	"iter"

	"github.com/cespare/xxhash/v2"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Prefetch yields the features that consecutive events would see if each arrived before the next was decided. It does
// not modify the entity. A negative time is the caller's clock, for an event without a time. That event follows the
// entity's last record, whatever the clocks say.
func Prefetch(entity *pb.Entity, t *pb.PrefetchTarget, k *pb.PrefetchKey, last int64) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		s, applied := entity, 0
		if len(k.Samples) > 0 {
			s = proto.CloneOf(entity)
		}
		var layout []byte
		if aggregate.SharedLayout(t.Layout).GetRevision() > aggregate.LayoutOf(s).GetRevision() {
			layout = t.Layout
		}
		skipped := len(k.Samples) + 1 - len(k.Times)
		for i, at := range k.Times {
			preceding := skipped + i
			if len(k.Preceding) > 0 {
				preceding = int(k.Preceding[i])
			}
			if at < 0 {
				at = max(-at, last)
			}
			for ; applied < preceding; applied++ {
				aggregate.Change(s, false, layout, k.Samples[applied], nil)
				layout = nil
			}
			if !yield(appendFeatures(make([]byte, 0, 8*len(t.Queries)), s, nil, t.Queries, at)) {
				return
			}
		}
	}
}

// PrefetchStamp identifies a key and its features, in every version of the app that leaves them unchanged.
func PrefetchStamp(t *plan.Target, key string) uint64 {
	return app.KeyHash(key) ^ xxhash.Sum64(t.EncodedQueriesFor(true))
}

// prefetched returns the features of a key that came with an event, if any. outdated means that the event's batch was
// ordered for other features, so a read may miss the earlier events of that batch.
func prefetched(e *pb.Event, t *plan.Target, key string) (values []byte, outdated bool) {
	if len(e.Prefetched) == 0 {
		return nil, false
	}
	stamp := PrefetchStamp(t, key)
	for _, p := range e.Prefetched {
		if p.Stamp == stamp && p.Seq != 0 { // see [router.takeReplayed]
			return nil, false
		}
		if p.Stamp == stamp {
			return p.Values, false
		}
	}
	return nil, true
}
