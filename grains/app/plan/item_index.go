package plan

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/granary-dev/granary/grains/app/spec"
	"github.com/granary-dev/granary/grains/compute/rule"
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
	i := column - r.Item.FirstColumn
	if i < 0 || i >= len(r.Item.Features) {
		return nil
	}
	return r.Item.liveQueries[i]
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
	d := &pb.ItemIndex{Prefix: r.Item.Prefix, Order: r.itemQuery(spec.Index(columns, s.Name)), Ascending: s.Ascending,
		Categories: r.itemQuery(spec.Index(columns, s.Match)), Impressions: r.itemQuery(r.ImpressionsColumn)}
	for i, f := range r.Item.Features {
		if spec.Find(r.Shown.file.Events, f.Event).ShownBy == "" {
			d.Series = append(d.Series, r.Item.Queries[i].Series)
		}
	}
	var used []int
	if feature := r.Item.Delisting(); feature >= 0 {
		i := r.Item.FirstColumn + feature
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
		case IsElapsedTime(q) && condition != "has("+r.Shown.Columns[i].Name+")":
			return false
		}
	}
	return true
}

// IsElapsedTime reports whether a query returns the time since an event.
func IsElapsedTime(q *pb.Query) bool {
	return q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_FIRST || q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_LAST ||
		q.Aggregate == appv1.Aggregate_AGGREGATE_SINCE_STREAK
}
