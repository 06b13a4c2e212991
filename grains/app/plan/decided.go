package plan

import (
	"fmt"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/spec"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// A series of a derived value or of a feature takes what the event's decision has journaled. If that lacks the column,
// a backfill supplies the value. It does so for each series, because a later backfill may read other lists.

// Aggregated is a series that takes a column of decisions.
type Aggregated struct {
	*pb.SeriesSpec
	Column int
	// suppliedID identifies the value that a backfill has supplied for the series.
	suppliedID uint32
	// lookedUp says that the column depends on a list, and readsFeatures that it is or depends on a feature.
	lookedUp, readsFeatures bool
}

// compileAggregated follows the identification of the columns.
func (e *Event) compileAggregated() {
	for _, t := range e.Targets {
		for i := range t.sources {
			s := &t.sources[i]
			if !s.feature.Decided || s.feature.Score || s.aggregated != nil { // roles share their sources
				continue
			}
			column := spec.Index(e.Columns, s.feature.Field.Name)
			s.aggregated = &Aggregated{SeriesSpec: s.SeriesSpec, Column: column,
				suppliedID:    uint32(xxhash.Sum64String(fmt.Sprint("series ", s.Shape.Id))),
				lookedUp:      e.DependsOn(column, e.readsList),
				readsFeatures: e.DependsOn(column, e.isFeature)}
			e.Aggregated = append(e.Aggregated, s.aggregated)
		}
	}
}

func (e *Event) isFeature(column int) bool { return column >= len(e.Fields) && !e.IsDerived(column) }

func (e *Event) readsList(column int) bool { return e.listsOf(column) != nil }

// listsOf returns the indexes of the lists that a column reads itself.
func (e *Event) listsOf(column int) (lists []int) {
	if !e.IsDerived(column) {
		return nil
	}
	for _, variable := range e.derived[column-len(e.Columns)+len(e.derived)].Uses {
		if variable >= column {
			lists = append(lists, variable-column)
		}
	}
	return lists
}

// DependsOn reports whether a column matches, or is derived from one that does.
func (e *Event) DependsOn(column int, matches func(column int) bool) bool {
	needed := map[int]bool{column: true}
	for i := column; i >= 0; i-- {
		if !needed[i] {
			continue
		}
		if matches(i) {
			return true
		}
		for _, input := range e.Inputs(i) {
			needed[input] = true
		}
	}
	return false
}

// findValue returns the flags and the value with an id, or nil.
func findValue(values []byte, id uint32) []byte {
	for other, value := range SplitValues(values) {
		if other == id {
			return value
		}
	}
	return nil
}

// Lacks reports whether journaled and supplied values have none for a series.
func (e *Event) Lacks(values []byte, a *Aggregated) bool { return e.valueFor(values, a) == nil }

func (e *Event) valueFor(values []byte, a *Aggregated) []byte {
	if value := findValue(values, e.Columns[a.Column].ID); value != nil {
		return value
	}
	return findValue(values, a.suppliedID)
}

// Supply returns the values of a row for those of some series that the journaled values lack.
func (e *Event) Supply(series []*Aggregated, journaled []byte, row Row, precisions []aggregate.Precision,
) (data []byte) {
	for _, a := range series {
		if e.Lacks(journaled, a) {
			supplied := Column{ID: a.suppliedID}
			data = supplied.appendValue(data, row[a.Column], precisions[a.Column])
		}
	}
	return data
}

func (s *source) isSupplied(values []byte) bool {
	return s.aggregated != nil && findValue(values, s.aggregated.suppliedID) != nil
}

// decided returns the value that a series takes from a decision, or nil, and whether that is all there is to it.
func (s *source) decided(fact Fact) (value any, complete bool) {
	if s.feature.Score {
		return scoreOf(fact.Decision, s.feature.Field.Name)
	}
	data := s.event.valueFor(fact.Values, s.aggregated)
	if data == nil {
		return nil, true
	}
	value, _ = ConsumeValue(data[1:])
	precision := aggregate.Precision(data[0] &^ sampledFlag)
	_, isDouble := value.(float64)
	switch {
	case precision == aggregate.Cut, isDouble && !s.Shape.Doubles: // a sum of integers may have overflowed
		return nil, false
	case value == nil && s.aggregated.lookedUp && s.feature.Aggregate == appv1.Aggregate_AGGREGATE_SUM:
		return nil, false // a limit must not silently pass over a currency without a rate
	}
	return s.event.asField(value, s.feature.Field.Type), precision < aggregate.Incomplete
}

func scoreOf(d *appv1.Decision, model string) (value any, complete bool) {
	for _, score := range d.GetScores() {
		if score.Model == model && score.Value != nil {
			return *score.Value, true
		}
	}
	return nil, !slices.Contains(d.GetUnavailable(), model)
}

// ForFeatures returns what features take from a decision, or nil for nil.
func ForFeatures(d *appv1.Decision) *appv1.Decision {
	if d == nil {
		return nil
	}
	return &appv1.Decision{Outcome: d.Outcome, Matched: d.Matched, Stopped: d.Stopped, Scores: d.Scores,
		Unavailable: d.Unavailable}
}

// LoadRemedy says how to end a backfill's wait for a list.
func LoadRemedy(app, list string) string {
	return fmt.Sprintf("run granary app list %s %s with --from FILE, or with --clear to leave it empty", app, list)
}

// BackfilledLists returns the lists from which a backfill computes the values that an earlier spec did not journal.
func (v *Version) BackfilledLists(before *appv1.Spec, since int64) (known, added []*appv1.ListSpec) {
	for n, list := range v.Spec.Lists {
		isRead := slices.ContainsFunc(v.Events, func(e *Event) bool {
			reads := func(column int) bool {
				return slices.Contains(e.listsOf(column), n) && !journaledColumns(before, e.Name)[e.Columns[column].ID]
			}
			return slices.ContainsFunc(e.Aggregated, func(a *Aggregated) bool {
				return a.UnsuppliedFrom != 0 && a.Since == since && e.DependsOn(a.Column, reads)
			})
		})
		if isRead && isNewList(before, list) {
			added = append(added, list)
		} else if isRead {
			known = append(known, list)
		}
	}
	return known, added
}

func isNewList(before *appv1.Spec, list *appv1.ListSpec) bool {
	return !CoversList(spec.Find(before.GetLists(), list.Name), list)
}

// CoversList reports whether a declaration exists, and has all columns of another.
func CoversList(list, other *appv1.ListSpec) bool {
	isMissing := func(column string) bool { return spec.Index(list.Columns, column) < 0 }
	return list != nil && !slices.ContainsFunc(spec.Names(other.Columns), isMissing)
}

// journaledColumns returns the ids of the columns that a spec's decisions on a type of event have.
func journaledColumns(s *appv1.Spec, event string) map[uint32]bool {
	ids := map[uint32]bool{}
	if spec.Index(s.GetDecide(), event) >= 0 {
		for _, hash := range columnHashes(s, spec.Find(s.Events, event)) {
			ids[uint32(hash)] = true
		}
	}
	return ids
}
