package apptest

import (
	"context"
	"strings"
	"time"

	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/actorkind"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/entry"
)

// expiry knows when each key becomes idle. A node instead examines all keys now and then, which before every step
// would take quadratic time.
type expiry []*idleQueue

// idleQueue has the records of an entity or an actor with a ttl, oldest first.
type idleQueue struct {
	kind, prefix string
	ttl          int64
	// entity is nil for an actor.
	entity  *plan.Entity
	records []renewal
	// last has the time of each key's last record.
	last map[string]int64
}

type renewal struct {
	key  string
	time int64
}

func newExpiry(a *registry.App) (e expiry) {
	for _, entity := range a.Active.Entities {
		if entity.TtlMicros > 0 {
			e = append(e, &idleQueue{kind: app.EntityKind, prefix: entity.Prefix, ttl: entity.TtlMicros, entity: entity,
				last: map[string]int64{}})
		}
	}
	for _, declared := range registrykind.ExpiringActors(a.State) {
		e = append(e, &idleQueue{kind: app.ActorKind, prefix: actorkind.Prefix(a.Active.Spec.App, declared.Name),
			ttl: declared.TtlMicros, last: map[string]int64{}})
	}
	return e
}

func (e *expiry) observe(r *entry.Record) {
	if !app.HoldsUserData(r.Kind) || !r.Type.Numbered() {
		return
	}
	for _, q := range *e {
		key := string(r.Key)
		if r.Kind == q.kind && strings.HasPrefix(key, q.prefix) && q.last[key] != r.Time {
			q.last[key] = r.Time
			q.records = append(q.records, renewal{key, r.Time})
		}
	}
}

// nextStop returns when the next actor may expire, or a limit if that comes first. The clock must stop then, because a
// timer of another actor would otherwise reach the expired one.
func (e *expiry) nextStop(limit time.Time) time.Time {
	next := limit.UnixMicro()
	for _, q := range *e {
		if q.entity == nil && len(q.records) > 0 {
			next = min(next, q.records[0].time+q.ttl+1)
		}
	}
	return time.UnixMicro(next)
}

// expireKeys deletes the keys whose ttl has ended.
func (n *node) expireKeys(ctx context.Context) error {
	now := n.shard.Now().UnixMicro()
	for _, q := range n.expiry {
		for len(q.records) > 0 && q.records[0].time < now-q.ttl {
			oldest := q.records[0]
			q.records = q.records[1:]
			if q.last[oldest.key] != oldest.time {
				continue
			}
			delete(q.last, oldest.key)
			err := n.expireKey(ctx, q, oldest.key, now)
			if err != nil {
				return err
			}
		}
	}
	return nil
}

func (n *node) expireKey(ctx context.Context, q *idleQueue, key string, now int64) error {
	if q.entity == nil {
		return n.Actors.ExpireUnder(ctx, 1, key, now-q.ttl)
	}
	return n.Erase.DeleteIdleUnder(ctx, n.app, q.entity.EntitySpec, 1, key, now)
}
