package ranking

import (
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/aggregate"
	"github.com/granary-dev/granary/grains/app/plan"
	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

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
		return plan.EvaluateFor(e, q, at, math.MaxInt64)
	}
	values := make(plan.Row, len(x.Variables))
	retired := false // the item then stays in the index, so that the request's filter reports the failure
	for i, v := range x.Variables {
		values[i] = plan.UsableValue(read(v.Query))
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
		entry.Categories = append(entry.Categories, plan.KeyText(category))
	}
	order, _ := read(x.Order)
	entry.Value = x.sortValue(order, at)
	impressions, _ := read(x.Impressions)
	count, explores := impressions.(int64)
	entry.New = explores && count < fewImpressions
	return entry
}

// sortValue makes values comparable that were read at different times.
func (x *Indexer) sortValue(value any, at int64) float64 {
	if t, ok := value.(time.Time); ok {
		value = t.UnixMicro()
	}
	number := plan.InputOf(value, nil)
	if plan.IsElapsedTime(x.Order) {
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
