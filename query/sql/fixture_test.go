package sql

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/catalog"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

var builtin = NewCatalog(catalog.Builtin()).WithTopics(Topic{Name: "orders"})

// memory is a scanner that applies requests exactly and records them.
type memory struct {
	rows     map[scan.Source][]scan.Row
	requests []scan.Request
	// err ends each scan after its rows.
	err error
}

func (m *memory) add(source scan.Source, row scan.Row, message proto.Message) {
	if m.rows == nil {
		m.rows = map[scan.Source][]scan.Row{}
	}
	if row.Seq = uint64(len(m.rows[source]) + 1); message != nil {
		row.Type = string(proto.MessageName(message))
		row.Data, _ = proto.Marshal(message)
	}
	m.rows[source] = append(m.rows[source], row)
}

func (m *memory) Scan(_ context.Context, r scan.Request) iter.Seq2[[]scan.Row, error] {
	m.requests = append(m.requests, r)
	in := func(i scan.Interval, t int64) bool { return (i.From == 0 || t >= i.From) && (i.To == 0 || t < i.To) }
	return func(yield func([]scan.Row, error) bool) {
		for _, row := range m.rows[r.Source] {
			if key := string(row.Key); key < r.Keys.From || r.Keys.To != "" && key >= r.Keys.To ||
				!in(r.Time, row.Time) || !in(r.EventTime, row.EventTime) {
				continue
			}
			if r.Project {
				row.Data = project(row, r.Fields)
			}
			if !r.Details {
				row.ID, row.Grain, row.Reason, row.Headers = nil, nil, nil, nil
			}
			if !yield([]scan.Row{row}, nil) {
				return
			}
		}
		yield(nil, m.err)
	}
}

func project(row scan.Row, fields []int32) (kept []byte) {
	for data := row.Data; len(data) > 0 && len(fields) > 0; {
		number, _, n := protowire.ConsumeField(data)
		if n < 0 {
			return data
		}
		if slices.Contains(fields, int32(number)) {
			kept = append(kept, data[:n]...)
		}
		data = data[n:]
	}
	return kept
}

// format shows a row with the type of each value.
func format(row *sqlv1.Row) string {
	var values []string
	for _, v := range row.Values {
		switch k := v.Kind.(type) {
		case *sqlv1.Value_Integer:
			values = append(values, fmt.Sprint(k.Integer))
		case *sqlv1.Value_Real:
			values = append(values, fmt.Sprint(k.Real, "r"))
		case *sqlv1.Value_Text:
			values = append(values, "'"+k.Text+"'")
		case *sqlv1.Value_Blob:
			values = append(values, fmt.Sprintf("x'%x'", k.Blob))
		default:
			values = append(values, "NULL")
		}
	}
	return strings.Join(values, " ")
}

func collect(ctx context.Context, s *Statement, in Input) (rows []string, _ error) {
	err := s.Run(ctx, in, func(row *sqlv1.Row) error {
		rows = append(rows, format(row))
		return nil
	})
	return rows, err
}

func try(ctx context.Context, c *Catalog, text string, opts Options, in Input) ([]string, error) {
	s, err := Prepare(ctx, c, text, opts)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	return collect(ctx, s, in)
}

func expect(t *testing.T, c *Catalog, in Input, text string, want ...string) {
	t.Helper()
	if got, err := try(t.Context(), c, text, Options{}, in); err != nil || !slices.Equal(got, want) {
		t.Errorf("%s\n got %q, %v\nwant %q", text, got, err, want)
	}
}

func parameter(name string, v any) *sqlv1.Parameter {
	p := &sqlv1.Parameter{Name: name, Value: &sqlv1.Value{}}
	switch v := v.(type) {
	case int:
		p.Value.Kind = &sqlv1.Value_Integer{Integer: int64(v)}
	case float64:
		p.Value.Kind = &sqlv1.Value_Real{Real: v}
	case string:
		p.Value.Kind = &sqlv1.Value_Text{Text: v}
	case []byte:
		p.Value.Kind = &sqlv1.Value_Blob{Blob: v}
	}
	return p
}
