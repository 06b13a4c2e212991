package plan

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

const (
	// Unowned stands for the entity in the keys of the grains that store events without an owner.
	Unowned = "_events"
	// unownedGrains spreads those events over the shards.
	unownedGrains = 1024
)

// Event is a type of event.
type Event struct {
	*appv1.EventSpec
	// Targets are the entities whose key the event has, once for each role.
	Targets []*Target
	// Columns are the event's fields, the features of its targets, and its derived values, in that order.
	Columns []Column
	// Decider is nil unless the event is decided.
	Decider *Decider
	// Ranker is nil unless the event asks for a list.
	Ranker *Ranker
	// Labels are those that the event can get, and Gives those that it gives.
	Labels []*Label
	Gives  []*LabelSource
	// Claims are the aliases that it claims. AliasScheme is that of its own aliases, or 0.
	Claims      []*ClaimSource
	AliasScheme uint32
	// Aggregated has the series that take a derived value or a feature from its decisions.
	Aggregated []*Aggregated
	// Listeners are the types of actors that it calls.
	Listeners []Listener
	// ItemFields are those that name the items of a ranked catalogue.
	ItemFields []ItemField

	// featureNames are those of the columns that are not read from the JSON.
	featureNames []string
	// stamp starts the journaled values of a decision. It may be empty.
	stamp []byte
	// anticipated has the columns of a pending version that the active one's decisions journal too.
	anticipated []int
	// Unread has the targets with new features that those columns need.
	Unread []*Target

	byID     map[uint32]int
	file     *appv1.Spec
	app      string
	fields   map[string]int
	members  []*member
	objects  map[string]*Event
	computed []computedField
	trims    bool
	pairs    bool
	// weight is the sum over all its expressions.
	weight   int64
	id, time int // indexes of fields, or -1
	derived  []*rule.Expression

	// parent is nil unless the event is a timer or a line.
	parent   *Event
	children []*Event

	ownership *appv1.Ownership
	owners    []*Target
	// listNames is nil unless the event is decided or a shown item.
	listNames []*listName

	// lines has the sources of together that take a list. Their entities need not be targets.
	lines []source
	// triggers has the timers that it starts or cancels.
	triggers []trigger

	selection func() *selection
}

// Row has a value for each field of an event, or for each of its columns. A value is nil, or of a type that
// [aggregate.Evaluate] returns. A list of objects has elements of the type map[string]any.
type Row []any

// Target is an entity as one type of event names it in one role.
type Target struct {
	*Entity
	// Role is the entity's name if it has no roles.
	Role string
	// FirstColumn is the index of its first feature among the event's columns.
	FirstColumn int
	// Contested has the indexes of the features that select the decisions on the event, and that its live rules read.
	Contested []int
	// KeyFields has the indexes of the fields that form the key.
	KeyFields []int

	// earlier has the entity's roles before this one. They all have the same sources.
	earlier []*Target
	sources []source
}

// Target returns the target with a role, or nil.
func (e *Event) Target(role string) *Target {
	for _, t := range e.Targets {
		if t.Role == role {
			return t
		}
	}
	return nil
}

// Repeats reports whether an earlier role has the same key, as in a transfer to oneself. That role stands for both.
func (t *Target) Repeats(row Row) bool {
	return slices.ContainsFunc(t.earlier, func(other *Target) bool { return t.sameKey(other, row) })
}

func (t *Target) sameKey(other *Target, row Row) bool {
	return slices.EqualFunc(t.KeyFields, other.KeyFields, func(a, b int) bool { return row[a] == row[b] })
}

// source fills a series.
type source struct {
	*pb.SeriesSpec
	field int // or -1
	where *rule.Expression
	label *Label  // or nil
	role  *Target // or nil for every role
	kind  aggregate.Kind
	item  *Target // only for a visit
	mode  int64   // only for a visit
	// Each may be nil.
	amountOf   *Label
	unless     *Label
	voidedBy   *Label
	aggregated *Aggregated

	event *Event
	// feature is one of those that share the series.
	feature *appv1.Feature
}

// takes reports whether a fact counts in the series. Only the label of a mark has a since.
func (s *source) takes(fact Fact) bool {
	switch {
	case s.Since <= fact.counted && !spec.OfDecisions(s.feature), fact.Only != nil && !s.isSupplied(fact.Only):
		return false
	case !s.takesDecision(fact):
		return false
	case fact.Adjustments != nil:
		return s.takesAdjustments(fact)
	}
	l := fact.Label
	if l == nil {
		return s.label == nil || !fact.Stopped
	}
	return s.label != nil && l.Id == s.label.Id && s.takesMark(l)
}

func (s *source) takesDecision(fact Fact) bool {
	f := s.feature
	switch {
	case fact.held:
		return !spec.OfDecisions(f) || s.countsHeld(fact.assumption)
	case len(f.Outcomes) > 0 && !slices.Contains(f.Outcomes, fact.Decision.GetOutcome()):
		return false
	}
	return f.Rule == "" || slices.Contains(fact.Decision.GetMatched(), f.Rule)
}

// takesMark lets a series from before a rebuild of its label take every change, but no value that it has already.
func (s *source) takesMark(l *pb.Label) bool {
	if s.Since < l.OldestSeries {
		return false
	}
	if l.Refill {
		return l.Since == s.label.Since && s.Since >= l.Since
	}
	return l.Since == 0 || l.Since >= s.label.Since || s.label.Rebuilt && s.Since < s.label.Since
}

// ID returns the event's id, or "".
func (e *Event) ID(row Row) string {
	if e.id < 0 || row[e.id] == nil {
		return ""
	}
	return KeyText(row[e.id])
}

// FieldKey returns the value of a field as a key, or "". Unlike [Event.ListKey], it ignores entities of that name.
func (e *Event) FieldKey(row Row, name string) string {
	i, declared := e.fields[name]
	if !declared || row[i] == nil {
		return ""
	}
	return KeyText(row[i])
}

// Time returns the event time in Unix microseconds, or arrived if the event has none.
func (e *Event) Time(row Row, arrived int64) int64 {
	if e.time < 0 || row[e.time] == nil {
		return arrived
	}
	return row[e.time].(time.Time).UnixMicro()
}

// WithTime is [Event.DefaultTime] for a row that must not be modified.
func (e *Event) WithTime(row Row, at int64) Row {
	if e.time >= 0 && row[e.time] == nil {
		return e.DefaultTime(slices.Clone(row), at)
	}
	return row
}

// DefaultTime gives a row without a time its event time, and returns it. Otherwise a model that has learnt from the
// hours of imported events would lack that input for live ones.
func (e *Event) DefaultTime(row Row, at int64) Row {
	if e.time >= 0 && row[e.time] == nil {
		row[e.time] = time.UnixMicro(at).UTC()
	}
	return row
}

// OwnerKey returns the key of the grain that stores an event. spread chooses one for an event without an owner.
func (e *Event) OwnerKey(row Row, spread uint64) string {
	for _, t := range e.owners {
		if key := t.GrainKey(row); key != "" {
			return key
		}
	}
	if by := e.ownership.GetBy(); by != "" && row[e.fields[by]] != nil {
		if id := KeyText(row[e.fields[by]]); id != "" && ValidID(id) {
			return LabelStore(CaseKey(e.app, e.ownership.Of, id))
		}
	}
	return e.app + "/" + Unowned + "/" + strconv.FormatUint(spread%unownedGrains, 10)
}

// LabelStore returns the key of the grain with the ownerless events that label the event of a case. They are apart from
// all others, because only a whole grain can be erased.
func LabelStore(caseKey string) string {
	app, event, _ := strings.Cut(caseKey, "/")
	return app + "/" + Unowned + "/" + event
}

// MayBeOwnedBy reports whether an entity of the same version stores some of these events.
func (e *Event) MayBeOwnedBy(entity *Entity) bool {
	return slices.ContainsFunc(e.owners, func(t *Target) bool { return t.Entity == entity })
}

// HasOtherOwner reports whether an entity with another [GrainName] stores some of these events.
func (e *Event) HasOtherOwner(grainName string) bool {
	return slices.ContainsFunc(e.owners, func(t *Target) bool { return t.GrainName() != grainName })
}

// Widen returns a row of all columns, with only the fields set.
func (e *Event) Widen(row Row) Row { return append(row, make(Row, len(e.Columns)-len(row))...) }

// Fact is what a record says about an event: that it has happened, or that its label has changed.
type Fact struct {
	// Label is the new value, or nil for the event itself.
	Label *pb.Label
	// Stopped says that the event was stopped, and had no label before. A stopped event is no evidence, so it joins the
	// series of a label only with its first value.
	Stopped bool
	// Decision is that of the event itself, if it has one yet. Values has those that it journaled, and the supplied ones.
	Decision *appv1.Decision
	Values   []byte
	// Adjustments, if set, are all that the fact says.
	Adjustments *pb.Adjustments
	// Only, if set, has supplied values. The fact counts only in their series.
	Only []byte
	// Gone has the grain keys of the event that were deleted or have expired since. No visitor pairs them.
	Gone []string
	// Retracted says that the samples of a mark are removed.
	Retracted bool
	// counted is the apply time up to which series have taken the event without that decision.
	counted int64
	// held says that the event has yet to be decided.
	held       bool
	assumption Assumption
	// undated says that a stopped event counts at all times once it has a label, as before release 0.7.0.
	undated bool
	// pending says that a backfill may have yet to add the samples that the fact removes.
	pending bool
}

// FactOf returns the fact of a stored event or mark. A mark itself has what it needs of its event's decision.
func FactOf(event *pb.Event, decision *appv1.Decision, values []byte) Fact {
	if mark := event.GetMark(); mark != nil {
		return Fact{Label: mark.Label, Stopped: mark.Stopped, Retracted: mark.Retracted, Adjustments: mark.Adjustments,
			Decision: mark.Judgment.GetDecision(), Values: mark.Judgment.GetValues(), Only: mark.Supplied, undated: !mark.Dated}
	}
	return Fact{Stopped: decision.GetStopped(), Decision: decision, Values: values}
}

func (f Fact) signed(s aggregate.Sample) aggregate.Sample {
	if f.Retracted {
		return s.Removal()
	}
	return s
}

// Sample adds a fact about an event to the series that were added after an apply time. With 0, those are all.
func (t *Target) Sample(b *aggregate.Builder, row Row, fact Fact, at, after int64) {
	if t.Repeats(row) {
		return
	}
	budget := rule.NewBudget(row)
	for i := range t.sources {
		s := &t.sources[i]
		if s.Since <= after || s.skips(row) || !s.takes(fact) {
			continue
		}
		if s.role != nil && !t.sameKey(s.role, row) || !s.selects(row, &budget) {
			continue
		}
		switch {
		case s.kind != aggregate.Plain:
			s.sampleTogether(b, row, fact, at)
		case fact.Label == nil:
			s.sample(b, row, fact, at)
		default:
			s.sampleMark(b, fact, at)
		}
	}
}

// sampleMark adds the change of a label to the series of that label.
func (s *source) sampleMark(b *aggregate.Builder, fact Fact, at int64) {
	label, event := fact.Label, aggregate.Sample{Time: at}
	switch {
	case fact.Stopped && fact.undated:
		b.Add(s.Shape.Id, fact.signed(event))
	case fact.Stopped:
		b.Add(s.Shape.Id, event.Adjusting(&pb.Adjustment{Time: label.Time, Untimed: label.Untimed}, fact.Retracted))
	}
	switch {
	case fact.Stopped && !label.Value: // a first false value has nothing to withdraw
	case fact.Retracted && fact.pending: // the opposite mark cancels it in either order
		b.Add(s.Shape.Id, aggregate.NewMark(at, &pb.Label{Value: !label.Value, Time: label.Time, Untimed: label.Untimed}))
	default:
		b.Add(s.Shape.Id, fact.signed(aggregate.NewMark(at, label)))
	}
}

// EvaluateFor is [aggregate.EvaluateFor], and also knows what a backfill missed. A series that a later version has
// retired is null and cut, so that a rule or a filter reports a failure instead of taking the value for absent.
func EvaluateFor(e *pb.Entity, q *pb.Query, at, arrived int64) (any, aggregate.Precision) {
	if aggregate.Of(e).Retired(q.Series) || q.SinceSeries != 0 && aggregate.Of(e).Retired(q.SinceSeries) {
		return nil, aggregate.Cut
	}
	value, precision := aggregate.EvaluateFor(e, q, at, arrived)
	if MissesHistory(q, at) {
		precision = max(precision, aggregate.Incomplete)
	}
	return value, precision
}

// MissesHistory reports whether a window reaches history that its backfill skipped, or that had expired before.
func MissesHistory(q *pb.Query, at int64) bool {
	before := max(q.IncompleteBefore, q.SkippedBefore)
	return before != 0 && (q.Window == 0 || at-q.Window < before)
}

// FieldError says why an event is refused.
type FieldError struct {
	// Field is empty if the fault is not in one.
	Field, Reason string
}

func (e *FieldError) Error() string {
	if e.Field == "" {
		return e.Reason
	}
	return e.Field + ": " + e.Reason
}

func fieldError(field, format string, args ...any) *FieldError {
	return &FieldError{field, fmt.Sprintf(format, args...)}
}
