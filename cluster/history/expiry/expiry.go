// Package expiry makes the calls to shard leaders that retention needs. All of them are safe to repeat.
package expiry

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/cluster/routing/shardcall"
	"github.com/granary-dev/granary/grains"
	"github.com/granary-dev/granary/internal/pace"
	"github.com/granary-dev/granary/persistence"
	"github.com/granary-dev/granary/persistence/retention"
	retentionv1 "github.com/granary-dev/granary/proto/granary/retention/v1"
)

// call runs a method. Its request and response travel as JSON, so their field names are part of the peer protocol.
func call[Req, Res any](
	ctx context.Context, m shardcall.Method[Req, Res], c shardcall.Caller, shard uint64, req Req,
) (res Res, err error) {
	if shard > uint64(c.Table().Len()) {
		return res, fmt.Errorf("shard %d: not in this node's routing table yet", shard)
	}
	response, err := m.OnShard(ctx, c, shard, &req)
	pace.Yield(ctx)
	if err != nil {
		return res, fmt.Errorf("shard %d: %w", shard, cause(ctx, err))
	}
	return *response, nil
}

// cause prefers the error of an ended context to its refusal, whose advice is for clients that publish events.
func cause(ctx context.Context, err error) error { return cmp.Or(ctx.Err(), err) }

func register[Req, Res any](name string, run func(actors.Writer, Req) (Res, error)) shardcall.Method[Req, Res] {
	return shardcall.NewWrite(name, shardcall.JSON, func(w actors.Writer, req *Req) (*Res, error) {
		res, err := run(w, *req)
		return &res, err
	})
}

// Registry reads the current policies. A pass never caches them, because a stale one could expire wanted data.
func Registry(ctx context.Context, c shardcall.Caller, catalog *grains.Catalog) (*retentionv1.Registry, error) {
	kind, ok := catalog.Kind(retention.Kind.Name)
	if !ok {
		return nil, nil
	}
	get, state := &actors.Get{Kind: kind, Key: retention.RegistryKey}, &retentionv1.Registry{}
	err := c.Fetch(ctx, c.Table().Shard("", kind.Name, get.Key), &actors.Read{Get: get})
	if err == nil {
		err = state.UnmarshalVT(get.State)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read the retention policies: %w", cause(ctx, err))
	}
	return state, nil
}

type idleRequest struct {
	Kind, After, Prefix string
	TTL                 time.Duration
	// Now is the retention time.
	Now int64
}

type idleResponse struct {
	Deleted int
	Next    string
}

// maxLag keeps the sum with a time to live within a [time.Duration].
const maxLag = 190 * 365 * 24 * time.Hour

var (
	deleteIdle      = register("retention.DeleteIdle", deleteIdlePage)
	deleteIdleUnder = register("retention.DeleteIdleUnder", deleteIdlePage)
)

func deleteIdlePage(w actors.Writer, q idleRequest) (r idleResponse, err error) {
	q.TTL += time.Duration(min(max(w.Now()-q.Now, 0), maxLag.Microseconds())) * time.Microsecond
	r.Deleted, r.Next, err = w.DeleteIdleUnder(q.Kind, q.Prefix, q.After, q.TTL)
	return r, err
}

// DeleteIdle deletes the grains of a shard that have outlived their idle time to live at a retention time, which
// is 0 if it is unknown.
func DeleteIdle(ctx context.Context, c shardcall.Caller, shard uint64, all retention.Policies, now int64) (int, error) {
	deleted := 0
	for _, p := range all {
		n, err := DeleteIdleUnder(ctx, c, shard, p.GetKind(), "", p.GetIdleTtl().AsDuration(), now)
		if deleted += n; err != nil {
			return deleted, err
		}
	}
	return deleted, nil
}

// DeleteIdleUnder is [DeleteIdle] for the keys of one kind that have a prefix. A ttl of 0 deletes nothing.
func DeleteIdleUnder(ctx context.Context, c shardcall.Caller, shard uint64, kind, prefix string, ttl time.Duration,
	now int64,
) (deleted int, _ error) {
	method, q := deleteIdle, idleRequest{Kind: kind, Prefix: prefix, TTL: ttl, Now: now}
	if prefix != "" {
		method = deleteIdleUnder
	}
	for more := ttl > 0 && now != 0; more; more = q.After != "" {
		r, err := call(ctx, method, c, shard, q)
		if err != nil {
			return deleted, fmt.Errorf("cannot delete idle grains of kind %q: %w", kind, err)
		}
		deleted, q.After = deleted+r.Deleted, r.Next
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
func Forward(ctx context.Context, c shardcall.Caller, shard uint64, due []retention.Erasure) error {
	if len(due) == 0 {
		return nil
	}
	own, err := call(ctx, ancestry, c, shard, struct{}{})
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
			gave, err := call(ctx, erase, c, to, eraseRequest{own.Root, batch})
			if err != nil {
				return fmt.Errorf("cannot forward erasures: %w", err)
			}
			last = max(last, gave)
		}
	}
	return nil
}
