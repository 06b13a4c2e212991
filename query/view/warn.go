package view

import (
	"context"
	"fmt"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

// warningsOf takes a valid query with its source. It refuses nothing, because partial sums of batches have their uses,
// as do joins with rows that always come first.
func warningsOf(q *sqlv1.ContinuousQuery, catalog *sql.Catalog) []string {
	source := catalog.Table(q.Source)
	if source == nil {
		return nil
	}
	return append(batchWarnings(q, catalog, source), joinWarnings(q, catalog, source)...)
}

func joinWarnings(q *sqlv1.ContinuousQuery, catalog *sql.Catalog, source *sql.Table) []string {
	other := catalog.LateMatch(q.Sql, source)
	if other == nil {
		return nil
	}
	return []string{fmt.Sprintf("each row of %s is matched with %s only once, so the result misses the rows of %[2]s "+
		"that arrive later; to join events that arrive in either order, use the recipe \"Join two events\" "+
		"(docs/guides/cookbook.md#join-two-events)", q.Source, other.Name)}
}

func batchWarnings(q *sqlv1.ContinuousQuery, catalog *sql.Catalog, source *sql.Table) []string {
	if q.Window != nil {
		return nil
	}
	construct := sql.CombinesRows(q.Sql, func(name string) bool { return catalog.Table(name) == source })
	if construct == "" {
		return nil
	}
	return []string{fmt.Sprintf("without a window, %s sees only one batch of new rows of %s, often a single row, and "+
		"misses all earlier ones; set a window (--window), or use an app's features for running totals and its timers "+
		"for missing events (docs/guides/timers.md)", construct, q.Source)}
}

// storedWarnings returns those of a view, or none while its tables cannot be listed.
func (s *Service) storedWarnings(ctx context.Context, d *viewv1.Definition) []string {
	anyTable := func(string) bool { return true }
	combines := d.Query.Window == nil && sql.CombinesRows(d.Query.Sql, anyTable) != ""
	if !combines && len(sql.TableNames(d.Query.Sql)) < 2 { // most views need no catalog
		return nil
	}
	catalog, err := s.Catalog(ctx, d.Query.Sql)
	if err != nil {
		return nil
	}
	return warningsOf(d.Query, catalog.Pinned(d.Tables))
}

// ExpressionWarnings returns the likely mistakes in a view's expressions, or none while its tables cannot be listed.
// [Service.Describe] omits them, so that a listing need not load the tables of every view.
func (s *Service) ExpressionWarnings(ctx context.Context, d *viewv1.Definition) []string {
	catalog, err := s.Catalog(ctx, d.Query.Sql)
	if err != nil {
		return nil
	}
	q := &query{settings: d.Query}
	return catalog.Pinned(d.Tables).Warnings(d.Query.Sql, q.parameters(&window{}))
}
