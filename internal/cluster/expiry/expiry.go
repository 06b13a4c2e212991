// Package expiry makes the calls to shard leaders that retention needs. All of them are safe to repeat.
package expiry

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/storage/retention"
	"github.com/granary-dev/granary/persistence"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
)

// Registry reads the current policies. A pass never caches them, because a stale one could expire wanted data.
func Registry(ctx context.Context, router Router, catalog *grains.Catalog) (*retentionv1.Registry, error) {
	kind, ok := catalog.Kind(retention.Kind.Name)
	if !ok {
		return nil, nil
	}
	get, state := &actors.Get{Kind: kind, Key: retention.RegistryKey}, &retentionv1.Registry{}
	err := read(ctx, router, router.Table().Shard("", kind.Name, get.Key), &actors.Read{Get: get})
	if err == nil {
		err = state.UnmarshalVT(get.State)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the retention policies: %w", err)
	}
	return state, nil
}

type idleRequest struct {
	Kind, After string
	TTL         time.Duration
	// Now is the retention time. An earlier release sends none, and means the leader's clock.
	Now int64
}

type idleResponse struct {
	Deleted int
	Next    string
}

// maxLag keeps the sum with a time to live within a [time.Duration].
const maxLag = 190 * 365 * 24 * time.Hour

var deleteIdle = register("retention.DeleteIdle", func(w actors.Writer, q idleRequest) (r idleResponse, err error) {
	if q.Now != 0 {
		q.TTL += time.Duration(min(max(w.Now()-q.Now, 0), maxLag.Microseconds())) * time.Microsecond
	}
	r.Deleted, r.Next, err = w.DeleteIdle(q.Kind, q.After, q.TTL)
	return r, err
})

// DeleteIdle deletes the grains of a shard that have outlived their idle time to live at a retention time, which
// is 0 if it is unknown.
func DeleteIdle(ctx context.Context, router Router, shard uint64, policies retention.Policies, now int64) (int, error) {
	deleted := 0
	for _, p := range policies {
		q := idleRequest{Kind: p.GetKind(), TTL: p.GetIdleTtl().AsDuration(), Now: now}
		for more := q.TTL > 0 && now != 0; more; more = q.After != "" {
			r, err := deleteIdle.call(ctx, router, shard, q)
			if err != nil {
				return deleted, fmt.Errorf("cannot delete idle grains of kind %q: %w", q.Kind, err)
			}
			deleted, q.After = deleted+r.Deleted, r.Next
		}
	}
	return deleted, nil
}

// eraseBatch is how many erasures one call carries.
const eraseBatch = 256

type eraseRequest struct {
	Root     uint64
	Erasures []retention.Erasure
}

var (
	ancestry = register("retention.Ancestry", func(w actors.Writer, _ struct{}) (actors.Ancestry, error) {
		return w.Ancestry(), nil
	})
	erase = register("retention.Erase", func(w actors.Writer, q eraseRequest) (uint64, error) {
		return w.Erase(q.Root, q.Erasures)
	})
)

// Forward passes the erasures of a shard's own grains to every shard that shares history with it. It must succeed
// before the shard forgets them.
func Forward(ctx context.Context, router Router, shard uint64, due []retention.Erasure) error {
	if len(due) == 0 {
		return nil
	}
	own, err := ancestry.call(ctx, router, shard, struct{}{})
	if err != nil || own.Root == shard && own.Gave == 0 {
		return err
	}
	due = slices.DeleteFunc(slices.Clone(due), func(e retention.Erasure) bool {
		hash := persistence.GrainHash("", e.Kind, []byte(e.Key))
		return hash < own.FirstHash || hash > own.LastHash
	})
	for batch := range slices.Chunk(due, eraseBatch) {
		// A shard's id is above its parent's, so the responses reveal all descendants even if the table is stale.
		for to, last := own.Root, max(shard, own.Gave); to <= last; to++ {
			if to == shard {
				continue
			}
			gave, err := erase.call(ctx, router, to, eraseRequest{own.Root, batch})
			if err != nil {
				return fmt.Errorf("cannot forward erasures: %w", err)
			}
			last = max(last, gave)
		}
	}
	return nil
}
