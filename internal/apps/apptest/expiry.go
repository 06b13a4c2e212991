package apptest

import (
	"context"
	"strings"

	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/kinds/app/plan"
	"github.com/granary-dev/granary/persistence/entry"
)

// expiry knows when each key becomes idle. A node instead examines all keys now and then, which before every step
// would take quadratic time.
type expiry []*idleQueue

// idleQueue has the records of an entity with a ttl, oldest first.
type idleQueue struct {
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
			e = append(e, &idleQueue{entity: entity, last: map[string]int64{}})
		}
	}
	return e
}

func (e *expiry) observe(r *entry.Record) {
	if r.Kind != app.EntityKind || !r.Type.Numbered() {
		return
	}
	for _, q := range *e {
		key := string(r.Key)
		if strings.HasPrefix(key, q.entity.Prefix) && q.last[key] != r.Time {
			q.last[key] = r.Time
			q.records = append(q.records, renewal{key, r.Time})
		}
	}
}

// expireKeys deletes the keys whose ttl has ended.
func (n *node) expireKeys(ctx context.Context) error {
	now := n.shard.Now().UnixMicro()
	for _, q := range n.expiry {
		for len(q.records) > 0 && q.records[0].time < now-q.entity.TtlMicros {
			oldest := q.records[0]
			q.records = q.records[1:]
			if q.last[oldest.key] != oldest.time {
				continue
			}
			delete(q.last, oldest.key)
			err := n.Erase.DeleteIdleUnder(ctx, n.app, q.entity.EntitySpec, 1, oldest.key, now)
			if err != nil {
				return err
			}
		}
	}
	return nil
}
