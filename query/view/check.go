package view

import (
	"cmp"
	"context"

	"github.com/granary-dev/granary/cluster/routing/answer"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

// checkComplete refuses a query whose result would depend on when its rows arrive. It takes a valid query with its
// source. The stored views of earlier releases run without this check.
func checkComplete(q *sqlv1.ContinuousQuery, catalog *sql.Catalog) error {
	source := catalog.Table(q.Source)
	if source == nil {
		return nil
	}
	construct := sql.CombinesRows(q.Sql, func(name string) bool { return catalog.Table(name) == source })
	if construct != "" && q.Window == nil {
		return invalid("window", "is required, because %s would see only an arbitrary batch of the new rows of %s; set "+
			"--window, or use an app's features for running totals and its timers for missing events", construct, q.Source)
	}
	switch other := catalog.LateMatch(q.Sql, source); {
	case other == nil:
		return nil
	case other.Type == sqlv1.TableType_TABLE_TYPE_STATE:
		return invalid("sql", "a row of %s would be dropped if its match in %s does not exist yet; use LEFT JOIN",
			q.Source, other.Name)
	default:
		return invalid("sql", "each row of %s is evaluated once, so the result would miss the rows of %s that arrive "+
			"later; look them up in the states of an app, or use the recipe docs/guides/cookbook.md#join-two-events",
			q.Source, other.Name)
	}
}

// check refuses a new query whose result would mislead.
func (q *query) check(catalog *sql.Catalog) error {
	return cmp.Or(checkComplete(q.settings, catalog), catalog.Check(q.settings.Sql, q.parameters(&window{})))
}

// Warnings says why a stored view could not be created again. It returns nothing while its tables cannot be listed.
// [Service.Describe] omits them, so that a listing need not load the tables of every view.
func (s *Service) Warnings(ctx context.Context, d *viewv1.Definition) []string {
	catalog, err := s.Catalog(ctx, d.Query.Sql)
	if err != nil {
		return nil
	}
	q := &query{settings: d.Query}
	err = q.check(catalog.Pinned(d.Tables))
	if err == nil {
		return nil
	}
	return []string{"a new view with this query is refused: " + answer.Of(err).Message}
}
