package group

import (
	"context"
	"slices"

	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/grains/app/wire"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Sieve drops the records of one page that the caller would discard. Keeping a record is always correct, so that is how
// unusual ones are handled.
type Sieve struct {
	event      string
	conditions []*condition
	top        *top // may be nil
}

// NewSieve returns nil if there is none. It omits the parts that this release cannot apply.
func NewSieve(spec *scanv1.Sieve) *Sieve {
	if spec == nil {
		return nil
	}
	s := &Sieve{event: spec.Event, top: newTop(spec.Top)}
	for _, c := range spec.Conditions {
		if isKnown(c.Input) {
			s.conditions = append(s.conditions, &condition{c, input{Input: c.Input}})
		}
	}
	return s
}

// Keeps reports whether the page needs a record. The page must then have it, because it may displace later ones.
func (s *Sieve) Keeps(r *Record) bool {
	if string(wire.Event(r.Data).Type()) != s.event {
		return true
	}
	for _, c := range s.conditions {
		if !c.holds(c.input.read(r, nil)) {
			return false
		}
	}
	return s.top == nil || s.top.offer(r, nil, func() bool { return true })
}

// Narrow drops rows of a table, and decodes only the columns that it compares. selected reports whether the page will
// have the current row unless it is dropped. Narrow reports false if the assembled records must pass [Sieve.Keeps].
func (s *Sieve) Narrow(ctx context.Context, t *columns.Table, selected func() bool) (narrowed bool, _ error) {
	if !t.HasEvents(s.event) {
		return false, nil
	}
	for _, c := range s.conditions {
		if !c.input.bind(t) {
			return false, nil
		}
		err := c.narrow(ctx, t)
		if err != nil || t.Done() {
			return true, err
		}
	}
	if s.top == nil {
		return true, nil
	}
	return s.top.narrow(ctx, t, selected)
}

type condition struct {
	*scanv1.Condition
	input input
}

// holds takes the results of [input.read].
func (c *condition) holds(v value, ok bool) bool {
	switch {
	case !ok:
		return true
	case v.kind == null:
		return c.KeepsNull
	}
	return slices.ContainsFunc(c.Ranges, func(r *scanv1.Range) bool {
		if v.kind == appv1.Type_TYPE_STRING {
			return v.text >= string(r.From) && (len(r.To) == 0 || v.text < string(r.To))
		}
		return r.Least <= v.number && v.number <= r.Greatest
	})
}

// narrow tests each cell of a dictionary once.
func (c *condition) narrow(ctx context.Context, t *columns.Table) error {
	in := &c.input
	if in.isOfRow() { // the scan's own ranges of time select these
		return nil
	}
	err := t.LoadInput(ctx, c.Input)
	if err != nil {
		return err
	}
	var holds []bool
	if len(in.columns) == 1 {
		for _, cell := range in.columns[0].Dictionary(t) {
			v := in.decode(cell)
			holds = append(holds, c.holds(v, !in.isUnusual(v)))
		}
	}
	t.Keep(func() bool {
		if holds != nil {
			return holds[in.columns[0].Choice(t)]
		}
		return c.holds(in.read(nil, t))
	})
	return nil
}
