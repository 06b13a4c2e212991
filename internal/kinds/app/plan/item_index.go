package plan

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/internal/kinds/app/aggregate"
	"github.com/granary-dev/granary/internal/kinds/app/spec"
	"github.com/granary-dev/granary/internal/kinds/rule"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// ItemIndex is the index behind a source of current items.
type ItemIndex struct {
	// Name and Definition are as in [pb.ItemsRequest].
	Name       string
	Definition []byte
	// MaxAge is how old a read of it may be.
	MaxAge time.Duration
	// Backdated is set if a condition has a window. It lacks such conditions, because an index evaluates them at the
	// latest time of any list, and would omit items that qualified earlier.
	Backdated *ItemIndex
}

// itemQuery returns the feature of the ranked entity in a column, or nil.
func (r *Ranker) itemQuery(column int) *pb.Query {
	i := column - r.each.FirstColumn
	if i < 0 || i >= len(r.each.Features) {
		return nil
	}
	return r.each.liveQueries[i]
}

func (r *Ranker) compileIndex(s *appv1.RankSource, variables []rule.Variable) *ItemIndex {
	index, backdated := r.defineIndex(s, variables, true), r.defineIndex(s, variables, false)
	if !bytes.Equal(index.Definition, backdated.Definition) {
		backdated.Name += "/backdated"
		index.Backdated = backdated
	}
	return index
}

func (r *Ranker) defineIndex(s *appv1.RankSource, variables []rule.Variable, withWindows bool) *ItemIndex {
	columns := r.Shown.Columns
	d := &pb.ItemIndex{Prefix: r.each.Prefix, Order: r.itemQuery(spec.Index(columns, s.Name)), Ascending: s.Ascending,
		Categories: r.itemQuery(spec.Index(columns, s.Match)), Impressions: r.itemQuery(r.impressions)}
	for i, f := range r.each.Features {
		if spec.Find(r.Shown.file.Events, f.Event).ShownBy == "" {
			d.Series = append(d.Series, r.each.Queries[i].Series)
		}
	}
	var used []int
	if feature := r.each.Delisting(); feature >= 0 {
		i := r.each.FirstColumn + feature
		used = append(used, i)
		d.Conditions = append(d.Conditions, fmt.Sprintf("!has(%s) || !%[1]s", columns[i].Name))
	}
	for _, term := range rule.Conjuncts(r.Where) {
		e, fault := rule.NewExpression(term, variables)
		if fault == nil && r.canIndex(term, e.Uses, withWindows) {
			d.Conditions = append(d.Conditions, term)
			used = append(used, e.Uses...)
		}
	}
	for i, c := range columns {
		if slices.Contains(used, i) {
			d.Variables = append(d.Variables, &pb.ItemVariable{Name: c.Name, Type: c.Type, List: c.List, Query: r.itemQuery(i)})
		}
	}
	definition, _ := d.MarshalVT() // it cannot fail
	name := fmt.Sprintf("%s/%s/%d", r.Shown.app, r.Name, slices.Index(r.Sources, s))
	return &ItemIndex{Name: name, Definition: definition, MaxAge: r.itemAge()}
}

// canIndex reports whether a condition changes only with the item's state, and at [aggregate.NextChange].
func (r *Ranker) canIndex(condition string, columns []int, withWindows bool) bool {
	for _, i := range columns {
		q := r.itemQuery(i)
		switch {
		case q == nil, q.Labels, q.Aggregate == appv1.Aggregate_AGGREGATE_TOGETHER, hasWindow(q) && !withWindows:
			return false
		case isElapsedTime(q) && condition != "has("+r.Shown.Columns[i].Name+")":
			return false
		}
	}
	return true
}

func isElapsedTime(q *pb.Query) bool {
	return q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_FIRST || q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_LAST ||
		q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_STREAK
}

// Indexer computes the entries of an [ItemIndex]. It needs no copy of the app.
type Indexer struct {
	*pb.ItemIndex
	conditions []*rule.Expression
}

// IndexEntry is what an index knows of an item.
type IndexEntry struct {
	// Categories includes "", the whole catalogue. It is empty for an item that no list may have.
	Categories []string
	// Value sorts the best item first.
	Value float64
	// New items have few impressions.
	New bool
	// Until is the event time at which the entry must be computed again.
	Until int64
}

// NewIndexer compiles the definition of an [ItemIndex].
func NewIndexer(definition []byte) (*Indexer, error) {
	x := &Indexer{ItemIndex: &pb.ItemIndex{}}
	err := x.UnmarshalVT(definition)
	if err != nil {
		return nil, err
	}
	var variables []rule.Variable
	for _, v := range x.Variables {
		variables = append(variables, spec.FeatureVariable(v.Name, v.Type, v.List))
	}
	for _, text := range x.Conditions {
		condition, fault := rule.NewExpression(text, variables)
		if fault != nil {
			return nil, fmt.Errorf("cannot compile %s: %w", text, fault)
		}
		x.conditions = append(x.conditions, condition)
	}
	return x, nil
}

// Entry evaluates an unpacked item at an event time.
func (x *Indexer) Entry(e *pb.Entity, at int64) IndexEntry {
	entry := IndexEntry{Until: aggregate.Never}
	exists := func(s *pb.Series) bool { return slices.Contains(x.Series, s.Id) && !aggregate.OnlyPaired(s) }
	if !slices.ContainsFunc(e.Series, exists) {
		return entry
	}
	read := func(q *pb.Query) (any, aggregate.Precision) {
		if q == nil {
			return nil, aggregate.Exact
		}
		entry.Until = min(entry.Until, aggregate.NextChange(e, q, at))
		return EvaluateFor(e, q, at, math.MaxInt64)
	}
	values := make(Row, len(x.Variables))
	retired := false // the item then stays in the index, so that the request's filter reports the failure
	for i, v := range x.Variables {
		values[i] = usableValue(read(v.Query))
		retired = retired || v.Query != nil && aggregate.Of(e).Retired(v.Query.Series)
	}
	for _, condition := range x.conditions {
		budget := rule.NewBudget(nil)
		met, exceeded := condition.EvaluateChecked(values, &budget)
		if met != true && !exceeded && !retired { // a request has a larger budget
			return entry
		}
	}
	entry.Categories = []string{""}
	for _, category := range wholeKeys(read(x.Categories)) {
		entry.Categories = append(entry.Categories, keyText(category))
	}
	order, _ := read(x.Order)
	entry.Value = x.sortValue(order, at)
	impressions, _ := read(x.Impressions)
	count, explores := impressions.(int64)
	entry.New = explores && count < FewImpressions
	return entry
}

// sortValue makes values comparable that were read at different times.
func (x *Indexer) sortValue(value any, at int64) float64 {
	if t, ok := value.(time.Time); ok {
		value = t.UnixMicro()
	}
	number := inputOf(value, nil)
	if isElapsedTime(x.Order) {
		number = math.Round(number*1e6) - float64(at)
	}
	switch {
	case value == nil:
		return math.Inf(1)
	case x.Ascending:
		return number
	}
	return -number
}
