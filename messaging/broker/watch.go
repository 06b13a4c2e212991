package broker

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	brokerv1 "github.com/granary-dev/granary/proto/granary/broker/v1"
)

// ends returns the current ends of the shards' journals.
func (b *Broker) ends(ctx context.Context, shards []uint64) ([]*brokerv1.Point, error) {
	tails, err := b.tails(ctx, shards, routing.Filter{})
	var points []*brokerv1.Point
	for _, tail := range tails {
		points = append(points, &brokerv1.Point{Index: tail.Place.Index, Data: tail.Place.Data})
	}
	return points, err
}

// watcher follows the commit indexes of shards for one pull.
type watcher struct {
	router  shardcall.Caller
	changed chan struct{}

	mu     sync.Mutex
	reads  map[uint64]*actors.Read // outstanding
	seen   map[uint64]routing.Place
	failed error
}

func (b *Broker) newWatcher() *watcher {
	return &watcher{router: b.router, changed: make(chan struct{}, 1),
		reads: map[uint64]*actors.Read{}, seen: map[uint64]routing.Place{}}
}

// watch signals changed at a shard's next commit. The first read of a shard is linearizable and returns at once.
func (w *watcher) watch(shard uint64) {
	w.mu.Lock()
	if w.reads[shard] != nil {
		w.mu.Unlock()
		return
	}
	after := w.seen[shard].Index
	r := &actors.Read{Stale: after != 0, Tail: &actors.Tail{After: after}}
	r.Done = func(*actors.Read) { w.done(shard, r.Tail.Place, answer.Read(r)) }
	w.reads[shard] = r
	w.mu.Unlock()
	if err := w.router.Read(shard, r); err != nil {
		w.done(shard, routing.Place{}, answer.Routing(err))
	}
}

func (w *watcher) done(shard uint64, end routing.Place, refusal *answer.Refusal) {
	w.mu.Lock()
	if delete(w.reads, shard); refusal != nil {
		w.failed = refusal
	} else if end.Index >= w.seen[shard].Index {
		w.seen[shard] = end
	}
	w.mu.Unlock()
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

// end returns how far a shard is committed, or zero if it has not responded.
func (w *watcher) end(shard uint64) routing.Place {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.seen[shard]
}

// ends returns the last index of each shard that has responded.
func (w *watcher) ends() map[uint64]uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	ends := make(map[uint64]uint64, len(w.seen))
	for shard, place := range w.seen {
		ends[shard] = place.Index
	}
	return ends
}

// confirm starts a linearizable read of a shard's end, and returns a function that waits for it.
func (w *watcher) confirm(shard uint64) func(context.Context) error {
	tail := &actors.Tail{}
	pending := w.router.Start(shard, &actors.Read{Tail: tail})
	return func(ctx context.Context) error {
		err := pending.Wait(ctx)
		w.mu.Lock()
		defer w.mu.Unlock()
		if err == nil && tail.Place.Index > w.seen[shard].Index {
			w.seen[shard] = tail.Place
		}
		return err
	}
}

// check returns an error until each of the shards has responded.
func (w *watcher) check(shards []uint64) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if slices.ContainsFunc(shards, func(shard uint64) bool { return w.seen[shard].Index == 0 }) {
		return cmp.Or(w.failed, error(answer.Outcome(actors.Unavailable, "a shard of the stream did not respond in time")))
	}
	return nil
}

func (w *watcher) close() {
	w.mu.Lock()
	reads := maps.Clone(w.reads)
	w.mu.Unlock()
	for _, shard := range slices.Sorted(maps.Keys(reads)) {
		w.router.GiveUpRead(shard, reads[shard])
	}
}
