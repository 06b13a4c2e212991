package appload

import (
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
)

const (
	// remembered is how many recent events of a type can be named.
	remembered = 4096
	// trueShare of a label's implicit events say true.
	trueShare = 0.15
)

// name is the id or an alias of an event. A shown item has the id of its list, and its key.
type name struct{ id, item string }

// history is a ring of names.
type history struct {
	ring  []name
	added int
}

func (h *history) add(n name) {
	if len(h.ring) < remembered {
		h.ring = append(h.ring, n)
	} else {
		h.ring[h.added%remembered] = n
	}
	h.added++
}

// reference is a field that names another event, to give it a label or an alias.
type reference struct {
	of          *eventType
	field, item int // indexes; item may be -1
	// inOrder names each event once, oldest first. A training waits until most events of a period are labelled.
	inOrder bool
	next    int
}

// claim is a field that gives another event an alias.
type claim struct {
	of        *eventType
	id, field int              // indexes
	where     *rule.Expression // or nil
}

func (f *Feed) addReferences() {
	for _, t := range f.types {
		for _, alias := range t.Aliases {
			c := claim{of: spec.Find(f.types, alias.Of), id: spec.Index(t.Fields, alias.Id),
				field: spec.Index(t.Fields, alias.Field)}
			if alias.Where != "" {
				c.where, _ = rule.NewExpression(alias.Where, spec.FieldVariables(t.EventSpec)) // applying has checked it
			}
			t.fields[c.field].isAlias = true
			t.claims = append(t.claims, c)
			t.refer(c.of, alias.Id, "", true)
		}
	}
	for _, label := range f.spec.Labels {
		of := spec.Find(f.types, label.Event)
		if request := spec.Find(f.types, spec.Find(f.spec.Events, label.Event).GetShownBy()); request != nil {
			of = request.ranker.shown
		}
		for _, source := range label.Sources {
			if t := spec.Find(f.types, source.Event); t != nil {
				t.refer(of, source.Field, source.Item, t.Implicit)
			}
		}
	}
	for _, r := range f.spec.Rank {
		if t := spec.Find(f.types, r.Revenue.GetRefundEvent()); t != nil {
			t.refer(spec.Find(f.types, r.Revenue.OrderEvent), r.Revenue.RefundOrder, "", false)
		}
	}
}

// refer adds a reference, unless the field has one or is the id by which the event names itself.
func (t *eventType) refer(of *eventType, field, item string, inOrder bool) {
	i := spec.Index(t.Fields, field)
	taken := slices.ContainsFunc(t.references, func(r *reference) bool { return r.field == i })
	if of == nil || i < 0 || taken || of == t && i == t.id {
		return
	}
	if item != "" && of.ranker != nil {
		of = of.ranker.shown
	}
	t.references = append(t.references,
		&reference{of: of, field: i, item: spec.Index(t.Fields, item), inOrder: inOrder || i == t.id})
}

// resolve makes a reference name an earlier event of the run.
func (f *Feed) resolve(e *Event, r *reference) {
	if e.row[r.field] == nil && e.kind.fields[r.field].Value == "" {
		return
	}
	f.traffic.References++
	n, found := f.pick(r, r.field != e.kind.id)
	if !found || e.kind.fields[r.field].Value != "" || !e.setKey(r.field, n.id) {
		f.traffic.Unmatched++
	} else if r.item >= 0 {
		e.setKey(r.item, n.item)
	}
}

func (f *Feed) pick(r *reference, mayRepeat bool) (_ name, found bool) {
	from := &r.of.names
	if r.inOrder && r.next < from.added {
		r.next = max(r.next, from.added-remembered) + 1
		return from.ring[(r.next-1)%remembered], true
	}
	if !r.inOrder && r.of.aliases.added > 0 && f.picks.IntN(2) == 0 {
		from = &r.of.aliases
	}
	if from.added == 0 || !mayRepeat {
		return name{}, false
	}
	return from.ring[f.picks.IntN(len(from.ring))], true
}

// noteNames lets later events name one. A ranked event, or one without an id, is named after its response.
func (f *Feed) noteNames(e *Event) {
	t := e.kind
	if id := t.reader.ID(e.row); id != "" && t.ranker == nil {
		t.names.add(name{id: id})
	}
	for _, c := range t.claims {
		if e.row[c.id] != nil && e.row[c.field] != nil && (c.where == nil || c.where.Evaluate(e.row) == true) {
			c.of.aliases.add(name{id: plan.KeyText(e.row[c.field])})
		}
	}
}
