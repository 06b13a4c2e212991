package training

import (
	"cmp"
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// The samples of together come from visitors, so those are replayed first, once for each replay of the items.
// byVisitor has: grain key, the use, and either a contact or the time by which that use sorts, the order and samples.

// deletedSince reports whether a grain key was deleted after an event had arrived.
func (c *computation) deletedSince(key string, arrived int64) bool {
	if c.Deleted == nil {
		return false
	}
	deleted := c.Deleted(key)
	return deleted != 0 && arrived <= deleted
}

// deletedByAlias returns the keys of an event that were since deleted in another generation.
func (c *computation) deletedByAlias(declared *plan.Event, json string, fields plan.Row, lost []string, arrived int64,
) []string {
	deleted := func(key string) bool { return c.deletedSince(key, arrived) }
	return plan.DeletedByAlias(declared.Aliases(json, fields, lost), deleted)
}

// addVisits adds an event or a mark to byVisitor if a selected feature pairs by the target.
func (c *computation) addVisits(t *plan.Target, fields plan.Row, from contribution) (err error) {
	if !c.visitors[t.Name] {
		return nil
	}
	key, o := t.GrainKey(fields), from.order
	if key == "" || c.deletedSince(key, from.event.arrived) || slices.Contains(from.fact.Gone, key) {
		return nil
	}
	var all, visits aggregate.Builder
	t.Sample(&all, fields, from.fact, o.time, 0)
	aggregate.Samples(all.Update, func(series uint32, s aggregate.Sample) {
		if s.Kind == aggregate.Visit && c.series[series] && !c.deletedSince(c.itemKey(s.Text), o.arrived) {
			visits.Add(series, s)
		}
	})
	for u, at := range map[use]int64{pastSamples: o.time, liveSamples: o.arrived} {
		replayed := visits.Update != nil && from.use.has(u)
		if t.TtlMicros != 0 && (all.Update != nil || ownerHash(key) == o.owner) {
			c.record = contact{o.arrived, from.event.arrived, t.TtlMicros, true, replayed}.
				appendTo(c.record[:0].Text(key).Int(int64(u)))
			err = cmp.Or(err, c.byVisitor.Add(c.record))
		}
		if replayed {
			c.record = o.appendTo(c.record[:0].Text(key).Int(int64(u)).Int(max(0, at)))
			err = cmp.Or(err, c.byVisitor.Add(append(c.record, visits.Update.Samples...)))
		}
	}
	return err
}

func (c *computation) itemKey(item string) string { return c.App.Active.Spec.App + "/" + item }

// replayVisitors adds the pairs to byKey.
func (c *computation) replayVisitors(ctx context.Context) error {
	defer c.byVisitor.Close()
	var current lives
	var currentKey string
	var currentUse use
	for record, err := range c.byVisitor.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		key, u, part := r.NextText(), use(r.NextInt()), r.NextInt()
		if key != currentKey || u != currentUse {
			current, currentKey, currentUse = lives{}, key, u
		}
		switch {
		case u == pastSamples && !c.uses.has(pastRow), u == liveSamples && !c.uses.has(liveRow):
		case part == arrivalPart:
			current.arrive(r)
		default:
			o := nextOrder(&r)
			state := current.at(o.arrived).take(nil)
			err = c.addPairs(aggregate.Change(state, false, nil, r, nil), o, u)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *computation) addPairs(pairs []*pb.Delivery, o order, u use) (err error) {
	for _, d := range pairs {
		key := c.itemKey(d.Key)
		_, name, _ := plan.SplitKey(key)
		index := slices.IndexFunc(c.entities, func(e *entity) bool { return e.roles[0].GrainName() == name })
		if ttl := c.entities[index].roles[0].TtlMicros; ttl != 0 {
			c.record = contact{o.arrived, o.arrived, ttl, false, true}.appendTo(c.record[:0].Text(key))
			err = cmp.Or(err, c.byKey.Add(c.record))
		}
		c.record = o.appendTo(c.record[:0].Text(key).Int(int64(index))).Int(o.arrived)
		c.record = append(append(c.record, byte(u|paired)), d.Update.Samples...)
		err = cmp.Or(err, c.byKey.Add(c.record))
	}
	return err
}
