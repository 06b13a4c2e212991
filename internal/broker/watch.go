package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/gateway/answer"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

func (b *Broker) knownCommitted(shard uint64) uint64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.committed[shard]
}

// forgetCommitted keeps scans away from a shard until it responds again.
func (b *Broker) forgetCommitted(shard uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.committed, shard)
}

// ends returns the current ends of the shards' journals.
func (b *Broker) ends(ctx context.Context, shards []uint64) ([]*brokerv1.Point, error) {
	tails, waits := make([]actors.Tail, len(shards)), make([]func() error, len(shards))
	for i, shard := range shards {
		waits[i] = b.startRead(ctx, shard, &actors.Read{Tail: &tails[i]})
	}
	points := make([]*brokerv1.Point, len(shards))
	for i, wait := range waits {
		if err := wait(); err != nil {
			return nil, err
		}
		points[i] = &brokerv1.Point{Index: tails[i].Place.Index, Data: tails[i].Place.Data}
	}
	return points, nil
}

// watcher follows the commit indexes of shards for one pull. Its maps are guarded by the broker's mutex.
type watcher struct {
	b       *Broker
	changed chan struct{}
	reads   map[uint64]*actors.Read // outstanding
	seen    map[uint64]uint64
	failed  error
}

func (b *Broker) newWatcher() *watcher {
	return &watcher{b: b, changed: make(chan struct{}, 1), reads: map[uint64]*actors.Read{}, seen: map[uint64]uint64{}}
}

// watch signals changed at a shard's next commit. The first read of a shard is linearizable and returns at once.
func (w *watcher) watch(shard uint64) {
	w.b.mu.Lock()
	if w.reads[shard] != nil {
		w.b.mu.Unlock()
		return
	}
	after := min(w.seen[shard], w.b.committed[shard])
	r := &actors.Read{Stale: after != 0, Tail: &actors.Tail{After: after}}
	r.Done = func(*actors.Read) { w.done(shard, r.Tail.Place.Index, answer.Read(r)) }
	w.reads[shard] = r
	w.b.mu.Unlock()
	if err := w.b.router.Read(shard, r); err != nil {
		w.done(shard, 0, answer.Routing(err))
	}
}

func (w *watcher) done(shard, index uint64, refusal *answer.Refusal) {
	w.b.mu.Lock()
	if delete(w.reads, shard); refusal != nil {
		w.failed = refusal
	} else {
		w.seen[shard], w.b.committed[shard] = index, max(index, w.b.committed[shard])
	}
	w.b.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// check returns an error until each of the shards has responded.
func (w *watcher) check(shards []uint64) error {
	w.b.mu.Lock()
	defer w.b.mu.Unlock()
	if slices.ContainsFunc(shards, func(shard uint64) bool { return w.seen[shard] == 0 }) {
		return cmp.Or(w.failed, error(answer.Outcome(actors.Unavailable, "a shard of the stream did not respond in time")))
	}
	return nil
}

func (w *watcher) close() {
	w.b.mu.Lock()
	reads := maps.Clone(w.reads)
	w.b.mu.Unlock()
	for _, shard := range slices.Sorted(maps.Keys(reads)) {
		w.b.router.GiveUpRead(shard, reads[shard])
	}
}
