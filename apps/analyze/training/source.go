package training

import (
	"cmp"
	"context"
	"iter"
	"slices"

	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/internal/bloom"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Range selects the stored events of one type. Times are in Unix microseconds, and a bound of 0 is absent.
type Range struct {
	Type string
	// From and To bound the event time, excluding To. ArrivedFrom bounds the journal time.
	From, To, ArrivedFrom int64
	// Spec defines the event time, and may be a draft. Nil means the active version.
	Spec *appv1.Spec
	// Needs is nil if the reader uses all of each event.
	Needs *Needs
	// IDs, if set, lets a source leave out the events with other ids.
	IDs *bloom.Filter
}

// Needs names what a reader uses of each event's JSON and journaled values. A source may leave out the rest.
type Needs struct {
	Paths     [][]string
	WholeJSON bool
	// Values are the ids of columns.
	Values []uint32
}

// NeedsOf returns the needs of a reader of some fields. It skips empty names.
func NeedsOf(e *plan.Event, names ...string) *Needs {
	var fields []int
	for i, f := range e.Fields {
		if slices.Contains(names, f.Name) {
			fields = append(fields, i)
		}
	}
	return &Needs{Paths: e.PathsOf(fields)}
}

// Source has the stored events of an app.
type Source interface {
	// Read yields each event of the ranges once, in any order, and may yield others too. No range means all events.
	// Reads may be repeated and nested.
	Read(ctx context.Context, ranges ...Range) iter.Seq2[Event, error]
}

// Cases is implemented by a source whose events may share an id, or may have labels from long before them.
type Cases interface {
	// HasUniqueIDs reports whether that is known for a type of event, as a file reads it.
	HasUniqueIDs(ctx context.Context, file *appv1.Spec, event string) (bool, error)
	// LabelMayHaveWaited reports whether an event from a journal time on may have arrived after its label.
	LabelMayHaveWaited(ctx context.Context, label uint32, since int64) (bool, error)
}

// parsed is an event as the query's version reads it.
type parsed struct {
	Event
	order
	declared *plan.Event
	fields   plan.Row
	// id and gone are as in [Row].
	id   string
	gone []string
}

// needs reports whether a type of event, which may be nil, can affect the rows.
func (c *computation) needs(declared *plan.Event) bool {
	return declared != nil && (declared == c.Event || c.entities != nil || c.WithLabels)
}

// read passes each event, and each item of its list, to all handlers. They must not keep the pointer.
func (c *computation) read(ctx context.Context, events iter.Seq2[Event, error], handlers ...func(*parsed) error) error {
	var p parsed
	visit := func(e Event) error {
		declared := c.App.Active.Event(e.Type)
		if !c.needs(declared) {
			return nil
		}
		p = c.parse(e, declared)
		for _, handle := range handlers {
			err := handle(&p)
			if err != nil {
				return err
			}
		}
		return nil
	}
	for e, err := range events {
		err = c.step(ctx, err)
		if err == nil {
			err = visit(e)
		}
		if err == nil {
			err = c.visitShown(e, visit)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *computation) parse(e Event, declared *plan.Event) parsed {
	if c.Recomputed != nil && e.Judgment != nil {
		e.Judgment = &pb.Judgment{Decision: e.Judgment.Decision, Values: plan.WithoutValues(e.Judgment.Values, c.Recomputed)}
	}
	if c.Recomputed != nil {
		e.Backfilled = declared.WithoutBackfilled(e.Backfilled, c.Recomputed)
	}
	p := parsed{Event: e, declared: declared, fields: declared.Read(e.JSON)}
	at := declared.Time(p.fields, e.FallbackTime())
	p.order = order{at, e.Arrived, ownerHash(e.Owner), int64(e.Seq), itemAt(e.Position), e.IsLive(at)}
	p.id = cmp.Or(e.Judgment.GetDecision().GetId(), e.Ranked.GetRanking().GetId(), declared.ID(p.fields))
	p.gone = c.deletedByAlias(declared, e.JSON, p.fields, e.Lost, e.Arrived)
	declared.DefaultTime(p.fields, e.FallbackTime())
	return p
}
