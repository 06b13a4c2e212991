package view

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/granary-dev/granary/cluster/history/published"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/messaging/broker"
	pb "github.com/granary-dev/granary/proto/granary/messaging/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
	viewv1 "github.com/granary-dev/granary/proto/granary/view/v1"
	"github.com/granary-dev/granary/query/sql"
)

const (
	defaultSettle = 5 * time.Second
	defaultIdle   = time.Minute
	maxDuration   = 366 * 24 * time.Hour

	startParameter, endParameter = "window_start", "window_end"
)

// query is a compiled continuous query.
type query struct {
	*Service
	settings  *sqlv1.ContinuousQuery // with defaults
	statement *sql.Statement

	table   *sql.Table
	request scan.Request // selects the rows of the source
	source  broker.Source
	topic   *pb.Topic // nil unless the source is one
}

func invalid(field, format string, args ...any) error {
	return answer.Invalid(InvalidView, "query."+field, format, args...)
}

// withDefaults returns a validated copy of a query's settings.
func withDefaults(settings *sqlv1.ContinuousQuery) (*sqlv1.ContinuousQuery, error) {
	s := proto.CloneOf(cmp.Or(settings, &sqlv1.ContinuousQuery{}))
	for _, d := range []struct {
		name            string
		value           **durationpb.Duration
		least, fallback time.Duration
	}{
		{"window", &s.Window, time.Millisecond, 0}, {"lateness", &s.Lateness, 0, 0},
		{"settle", &s.Settle, 0, defaultSettle}, {"idle", &s.Idle, 0, defaultIdle},
	} {
		switch v := *d.value; {
		case v == nil && s.Window != nil:
			*d.value = durationpb.New(d.fallback)
		case v == nil:
		case s.Window == nil:
			return nil, invalid(d.name, "needs a window")
		case !v.IsValid() || v.AsDuration() < d.least || v.AsDuration() > maxDuration:
			return nil, invalid(d.name, "must be from %v to 366 days", d.least)
		}
	}
	return s, nil
}

// prepare compiles a query, which for a stored view has pinned tables. The caller must close its statement.
func (s *Service) prepare(ctx context.Context, tables CatalogFunc, settings *sqlv1.ContinuousQuery, allow Allow,
	pinned ...*sqlv1.Table) (_ *query, err error) {
	q := &query{Service: s}
	if q.settings, err = withDefaults(settings); err != nil {
		return nil, err
	}
	catalog, err := tables(ctx, q.settings.Sql)
	if err != nil {
		return nil, err
	}
	catalog = catalog.Pinned(pinned)
	q.statement, err = sql.Prepare(ctx, catalog, q.settings.Sql, sql.Options{Limits: s.Limits, Allow: allow})
	if err != nil {
		return nil, err
	}
	if err = q.resolveSource(ctx, catalog); err == nil {
		err = q.checkParameters(ctx)
	}
	if err == nil && len(pinned) == 0 {
		err = q.check(catalog)
	}
	if err != nil {
		q.statement.Close()
		return nil, err
	}
	return q, nil
}

func (q *query) resolveSource(ctx context.Context, catalog *sql.Catalog) (err error) {
	if name := q.statement.LabelColumn(); name != "" {
		return invalid("sql", "%s changes after its decision, so a continuous query cannot read it; "+
			"follow the table of the events that give the label", name)
	}
	var table *sql.Table
	var names []string
	for _, t := range q.statement.Tables {
		if t.NeedsHistory {
			return invalid("sql", "%s is computed from the whole history, so a continuous query cannot read it; "+
				"follow the table of its events and join those of the entities", t.Name)
		}
		if t.Type == sqlv1.TableType_TABLE_TYPE_STATE || t.Type == sqlv1.TableType_TABLE_TYPE_SYSTEM {
			continue
		}
		if names = append(names, t.Name); q.settings.Source == "" || t == catalog.Table(q.settings.Source) {
			table = t
		}
	}
	switch {
	case len(names) == 0:
		return invalid("sql", "the statement must read a stream, topic or event table; states cannot be followed")
	case table == nil, len(names) > 1 && q.settings.Source == "":
		return invalid("source", "must name the table to follow, one of: %s", strings.Join(names, ", "))
	}
	q.settings.Source, q.table, q.request = table.Name, table, table.Scan
	q.request.Details, q.source = true, broker.Source{Selector: published.Selector{Kind: table.Scan.Name}}
	if table.Type == sqlv1.TableType_TABLE_TYPE_TOPIC {
		q.topic, err = q.Broker.Topic(ctx, table.Scan.Name)
	}
	if table.Scan.Source == scan.Messages {
		q.source = broker.NewSource(table.Scan.Name, q.topic)
	}
	return err
}

// checkParameters runs the statement over empty tables, so that a mistake shows before the first window closes.
func (q *query) checkParameters(ctx context.Context) error {
	ofWindow := func(name string) bool { return name == startParameter || name == endParameter }
	if q.settings.Window == nil && slices.ContainsFunc(q.statement.Parameters(), ofWindow) {
		return invalid("window", "is required, because the statement uses :%s or :%s", startParameter, endParameter)
	}
	bound := errors.New("the parameters are valid")
	in := sql.Input{Scanner: &scan.Buffer{}, Parameters: q.parameters(&window{})}
	if err := q.statement.Run(ctx, in, func(*sqlv1.Row) error { return bound }); !errors.Is(err, bound) {
		return err
	}
	return nil
}

func (q *query) parameters(w *window) []*sqlv1.Parameter {
	timestamp := func(name string, t int64) *sqlv1.Parameter {
		text := time.Unix(0, t).UTC().Format(time.DateTime + ".999999999")
		return &sqlv1.Parameter{Name: name, Value: &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: text}}}
	}
	return append(slices.Clip(q.settings.Parameters), timestamp(startParameter, w.start), timestamp(endParameter, w.end))
}

// evaluate runs the statement for a window, with the given rows as the source table.
func (q *query) evaluate(ctx context.Context, w *window, yield func(*sqlv1.Row) error, rows ...*scan.Buffer) error {
	return q.statement.Run(ctx, sql.Input{Scanner: q.Scanner, Parameters: q.parameters(w),
		Overlays: map[*sql.Table]scan.Scanner{q.table: buffers(rows)}}, yield)
}

// buffers serves a query's source from memory.
type buffers []*scan.Buffer

func (b buffers) Scan(ctx context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	return func(yield func([]scan.Row, error) bool) {
		for _, buffer := range b {
			for rows, err := range buffer.Scan(ctx, r) {
				if !yield(rows, err) {
					return
				}
			}
		}
	}
}

// firstCheckpoint is where a query starts.
func firstCheckpoint(d *viewv1.Definition) *viewv1.Checkpoint {
	return &viewv1.Checkpoint{Cursors: d.Start.Points, Oldest: d.Start.Points, Progress: &sqlv1.Progress{}}
}
