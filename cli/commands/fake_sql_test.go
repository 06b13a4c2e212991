package commands

import (
	"context"
	"math"
	"strings"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/granary-dev/granary/cli"
	"github.com/granary-dev/granary/dataset/export"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// fakeSQL returns the result that a statement names, and echoes any other request.
type fakeSQL struct {
	sqlv1.UnimplementedSQLServiceServer
}

func (fakeSQL) ListTables(context.Context, *sqlv1.ListTablesRequest) (*sqlv1.ListTablesResponse, error) {
	return &sqlv1.ListTablesResponse{Tables: []*sqlv1.Table{
		{Name: "account", Description: "states", Columns: fakeResult("key:text cents:integer").Columns},
		{Name: "account_charged", Description: "events", Columns: fakeResult("time:timestamp").Columns},
	}}, nil
}

func (fakeSQL) StreamQuery(r *sqlv1.StreamQueryRequest, s sqlv1.SQLService_StreamQueryServer) error {
	switch strings.Trim(strings.TrimPrefix(r.Sql, "SELECT * FROM "), `";`) {
	case "types":
		return s.Send(fakeResult("n u:unsigned r ok:boolean t:timestamp j:json N",
			math.MaxInt64, "18446744073709551615", 2.0, 1, "2018-04-01 12:30:00.25", `{"a": 9007199254740993}`, []byte{0, 255},
			-5, 7, math.Inf(1), 2, "never", "not JSON", []byte{},
			nil, nil, nil, nil, nil, nil, nil))
	case "text":
		return s.Send(fakeResult(">a\x1b", "\x1b[2J\u009b\u202e", "a\nb\tc", "é<"))
	case "formulas":
		return s.Send(fakeResult("=a b c", "=1+1", " @x", "-2", "007", "4111111111111111", "1e5", "42", `a,"b"`, ""))
	case "doubtful":
		result := fakeResult("n", 1)
		result.Warnings = []string{"time - 7: a time is text"}
		return s.Send(result)
	case "empty":
		return s.Send(fakeResult("a b"))
	case "broken":
		_ = s.Send(fakeResult("n", 1))
		return refusal(codes.Unavailable, "SHARD_UNAVAILABLE", "shard 3 has no leader", nil)
	case "endless":
		for r := fakeResult("n", 1); s.Send(r) == nil; r = new(sqlv1.StreamQueryResponse) {
			time.Sleep(10 * time.Millisecond)
		}
		return s.Context().Err()
	}
	names, values := "sql", []any{r.Sql}
	if r.At != nil {
		names, values = names+" at", append(values, cli.JSONTime(r.At))
	}
	for _, p := range r.Parameters {
		names, values = names+" $"+p.Name, append(values, p.Value)
	}
	return s.Send(fakeResult(names, values...))
}

// fakeResult takes columns as "NAME[:TYPE] ..." and the values of all rows.
func fakeResult(columns string, values ...any) *sqlv1.StreamQueryResponse {
	r, row := &sqlv1.StreamQueryResponse{}, &sqlv1.Row{}
	for column := range strings.FieldsSeq(columns) {
		name, typeName, _ := strings.Cut(column, ":")
		t, _ := export.ParseType(typeName)
		r.Columns = append(r.Columns, &sqlv1.Column{Name: name, Type: t})
	}
	for _, value := range values {
		v := &sqlv1.Value{}
		switch value := value.(type) {
		case int:
			v.Kind = &sqlv1.Value_Integer{Integer: int64(value)}
		case string:
			v.Kind = &sqlv1.Value_Text{Text: value}
		case float64:
			v.Kind = &sqlv1.Value_Real{Real: value}
		case []byte:
			v.Kind = &sqlv1.Value_Blob{Blob: value}
		case *sqlv1.Value:
			v = value
		}
		if row.Values = append(row.Values, v); len(row.Values) == len(r.Columns) {
			r.Rows, row = append(r.Rows, row), &sqlv1.Row{}
		}
	}
	return r
}
