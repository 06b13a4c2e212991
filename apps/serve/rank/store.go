package rank

import (
	"cmp"
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/serve/itemindex"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/listkind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/ranking"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Sizes of the caches of rankings, and what an entry and a decoded value take, in bytes.
	copyCacheBytes, sharedCacheBytes = 128 << 20, 64 << 20
	copyOverhead, valueOverhead      = 256, 32

	// A ranking waits for rankTimeout at most once, and then for probeTimeout in each round of reads. Only one ranking
	// in suspectFor gives an unresponsive shard the full time.
	rankTimeout, probeTimeout = 500 * time.Millisecond, 50 * time.Millisecond
	suspectFor                = 2 * time.Second
)

func errNoBlocks() error {
	return &answer.Refusal{Code: codes.Unavailable, Reason: answer.ShardUnavailable, RetryAfter: rankTimeout,
		Message: "this node has no copy of the app's blocked items, and their shard is unavailable; retry"}
}

type copyKey struct {
	view *plan.View
	key  string
}

// aged is a value with the start of its read, and the event time for which it was read.
type aged[T any] struct {
	value T
	read  time.Time
	at    int64
}

// rankStore reads for one ranking.
type rankStore struct {
	*Service
	ctx context.Context
	app *registry.App
	// owner stores the request. Its read has no timeout, because the list cannot be returned without it.
	owner string
	// at and now are as in [pb.CopyRequest].
	at         int64
	now, fresh bool
	// delayed says that a read with the full timeout has failed.
	delayed bool
	// err is that of a read without which there is no list: of the owner, or of the blocks.
	err error
}

// await limits the wait for a read of a shard that has started at a time.
func (r *rankStore) await(shard uint64, started time.Time, wait func(context.Context) error) error {
	timeout := rankTimeout
	last, failed := r.timeouts.Load(shard)
	switch {
	case r.fresh:
		timeout = grains.MaxLookupTimeout
	case r.delayed, failed && started.Sub(last.(time.Time)) < suspectFor:
		timeout = probeTimeout
	case failed:
		r.timeouts.Store(shard, started)
	}
	err := wait(shardcall.WithDeadline(r.ctx, started.Add(timeout)))
	switch {
	case err == nil && failed:
		r.timeouts.Delete(shard)
	case err != nil && r.ctx.Err() == nil:
		r.delayed = r.delayed || timeout == rankTimeout
		r.timeouts.LoadOrStore(shard, started)
	}
	return err
}

// Read never falls back on a copy that is too old, because its item may be out of stock.
func (r *rankStore) Read(v *plan.View, keys []string) func() []*ranking.Copy {
	started, copies := r.Grains.Clock.Now(), make([]*ranking.Copy, len(keys))
	var missing []string
	for i, key := range keys {
		copies[i] = r.cached(v, key, started)
		if copies[i] == nil {
			missing = append(missing, key)
		}
	}
	if missing == nil {
		return func() []*ranking.Copy { return copies }
	}
	wait := r.startCopies(v, missing)
	return func() []*ranking.Copy {
		found := wait()
		for i, key := range keys {
			c := found[key]
			copies[i] = cmp.Or(copies[i], c)
			if c != nil && v.MaxAge > 0 {
				size := copyOverhead + len(key) + sizeOf(c.Values)
				r.copies.Put(copyKey{v, key}, &aged[*ranking.Copy]{c, started, r.at}, int64(size))
			}
		}
		return copies
	}
}

func (r *rankStore) Current(q ranking.ItemQuery) ranking.Items {
	call := itemindex.Call{Caller: r.Grains.Caller, Await: r.await, At: r.at, Now: r.now, Fresh: r.fresh,
		Lag: r.Apps.Now().UnixMicro() - r.at}
	return r.items.Read(r.ctx, call, q)
}

// cached returns a copy that is recent by the clock and in event time, or nil.
func (r *rankStore) cached(v *plan.View, key string, now time.Time) *ranking.Copy {
	if r.fresh || v.MaxAge == 0 {
		return nil
	}
	c := r.copies.Get(copyKey{v, key})
	if c == nil || now.Sub(c.read) >= v.MaxAge || max(r.at-c.at, c.at-r.at) >= v.MaxAge.Microseconds() {
		return nil
	}
	return c.value
}

func sizeOf(values []any) (bytes int) {
	for _, value := range values {
		bytes += valueOverhead
		switch v := value.(type) {
		case string:
			bytes += len(v)
		case []any:
			bytes += sizeOf(v)
		}
	}
	return bytes
}

// loadShared returns a value that is at most [app.MaxAge] old. If it cannot, it returns the last one, or nil.
func (r *rankStore) loadShared(grain grains.Ref, read func(context.Context) (any, int, error)) (_ any, degraded bool) {
	now, last := r.Grains.Clock.Now(), r.shared.Get(grain)
	if last == nil || last.at != r.app.State.Created {
		last = &aged[any]{}
	} else if !r.fresh && now.Sub(last.read) < app.MaxAge {
		return last.value, false
	}
	err := r.await(r.Grains.Table().Shard("", grain.Kind, grain.Key), now, func(ctx context.Context) error {
		value, size, err := read(ctx)
		if err == nil {
			last = &aged[any]{value, now, r.app.State.Created}
			r.shared.Put(grain, last, int64(copyOverhead+size))
		}
		return err
	})
	return last.value, err != nil
}

func (r *rankStore) Model(m *plan.Model) (*pb.Model, bool) {
	grain := grains.Ref{Kind: app.ModelKind, Key: m.Key}
	if last := r.shared.Get(grain); last != nil && m.Label == "" { // its key is a digest of its contents
		return m.In(last.value.(*pb.Models)), false
	}
	value, degraded := r.loadShared(grain, func(ctx context.Context) (any, int, error) {
		state := &pb.Models{}
		err := r.Grains.Get(ctx, grain.String(), state)
		return state, state.SizeVT(), err
	})
	state, _ := value.(*pb.Models)
	return m.In(state), degraded
}

func (r *rankStore) Lists() (*plan.Lists, bool) {
	declared := r.app.Active.Spec
	grain := grains.Ref{Kind: app.ListsKind, Key: declared.App}
	value, degraded := r.loadShared(grain, func(ctx context.Context) (any, int, error) {
		lists, err := r.lists.Read(ctx, declared)
		return lists, 0, err // the caches of lists count the rows
	})
	switch {
	case degraded && r.kept(grain) != nil:
		// The node refreshes its kept copy even while it ranks nothing, so that one has the latest blocks.
		return listkind.LastLists(r.kept, declared, r.Grains.Clock.Now().UnixMicro()), true
	case value == nil:
		r.err = cmp.Or(r.err, errNoBlocks())
		return plan.NewLists(), true
	}
	return value.(*plan.Lists).Fresh(), degraded
}

func (r *rankStore) kept(grain grains.Ref) proto.Message {
	if r.Apps.LastCopy == nil {
		return nil
	}
	state, _ := r.Apps.LastCopy(grain)
	return state
}
