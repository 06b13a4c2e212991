package training

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/extsort"
)

// The labels of a type of event with aliases first pass through byAlias. It has: id, type of event, and these records.
const (
	// ownRecord shows that the id is an event's own, and so no alias.
	ownRecord = iota
	// claimRecord has the arrival, the event time and the claimed id. The first one wins.
	claimRecord
	// valueRecord has a label as byID takes it.
	valueRecord
)

// addLabel takes an encoded label of the event with an id or alias.
func (c *computation) addLabel(id, event string, aliased bool, value extsort.Record) error {
	c.labelled.Add(id)
	if !aliased {
		return c.addResolved(id, event, value, 0)
	}
	c.record = append(c.record[:0].Text(id).Text(event).Int(valueRecord), value...)
	return c.byAlias.Add(c.record)
}

// addResolved adds a label to byID. claimed is as in a label.
func (c *computation) addResolved(id, event string, value extsort.Record, claimed int64) error {
	c.record = append(c.record[:0].Text(id).Text(event).Int(labelRecord), value...).Int(claimed)
	return c.byID.Add(c.record)
}

func (c *computation) addOwnID(e *parsed) error {
	if e.declared.AliasScheme == 0 {
		return nil
	}
	c.record = c.record[:0].Text(e.id).Text(e.Type).Int(ownRecord)
	return c.byAlias.Add(c.record)
}

func (c *computation) addClaims(e *parsed) error {
	return c.addClaimsOf(e, func(string) bool { return true })
}

// addClaimsOf adds an event's claims of some aliases.
func (c *computation) addClaimsOf(e *parsed, wanted func(alias string) bool) error {
	for _, source := range e.declared.Claims {
		alias, id := source.Read(e.fields)
		if alias == "" || !c.needsLabels(source.Of) || !wanted(alias) {
			continue
		}
		c.labelled.Add(id)
		c.record = c.record[:0].Text(alias).Text(source.Of).Int(claimRecord).Int(e.Arrived).Int(e.time).Text(id)
		err := c.byAlias.Add(c.record)
		if err != nil {
			return err
		}
	}
	return nil
}

// readClaims follows the read of the labels, with the same bounds. It keeps only the claims of labelled aliases, so
// that most rows need no sort.
func (c *computation) readClaims(ctx context.Context, s Source, from, arrivedFrom int64) error {
	ranges := c.claimRanges(from, arrivedFrom)
	if ranges == nil || c.labelled == nil {
		return nil
	}
	return c.read(ctx, s.Read(ctx, ranges...), func(e *parsed) error { return c.addClaimsOf(e, c.labelled.MayHave) })
}

// claimRanges is [computation.labelRanges] for claims.
func (c *computation) claimRanges(from, arrivedFrom int64) (ranges []Range) {
	for _, e := range c.App.Active.Events {
		if slices.ContainsFunc(e.Claims, func(s *plan.ClaimSource) bool { return c.needsLabels(s.Of) }) {
			ranges = append(ranges, c.rangesSince(e, from, arrivedFrom)...)
		}
	}
	return ranges
}

// resolveAliases moves the labels from byAlias to byID, each under its event's own id.
func (c *computation) resolveAliases(ctx context.Context) error {
	defer c.byAlias.Close()
	var current [2]string
	var id string
	var claimed int64
	for record, err := range c.byAlias.All() {
		err = c.step(ctx, err)
		if err != nil {
			return err
		}
		r := extsort.Record(record)
		key := [2]string{r.NextText(), r.NextText()}
		kind := r.NextInt()
		if key != current { // the first record of an id says what it stands for
			current, id, claimed = key, key[0], 0
			if kind == claimRecord {
				claimed, _, id = r.NextInt(), r.NextInt(), r.NextText()
			}
		}
		if kind == valueRecord && c.joined.MayHave(id) {
			err = c.addResolved(id, key[1], r, claimed)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
