package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

type values = []*sqlv1.Value

func integer(n int64) *sqlv1.Value  { return &sqlv1.Value{Kind: &sqlv1.Value_Integer{Integer: n}} }
func double(f float64) *sqlv1.Value { return &sqlv1.Value{Kind: &sqlv1.Value_Real{Real: f}} }
func text(s string) *sqlv1.Value    { return &sqlv1.Value{Kind: &sqlv1.Value_Text{Text: s}} }
func blob(s string) *sqlv1.Value    { return &sqlv1.Value{Kind: &sqlv1.Value_Blob{Blob: []byte(s)}} }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func write(ctx context.Context, all values, columns ...*sqlv1.Column) (*parquet.File, error) {
	s, err := NewSpool(columns, nil, false)
	if err != nil {
		return nil, err
	}
	defer s.Close()
	for row := range slices.Chunk(all, len(columns)) {
		if err := s.Add(&sqlv1.Row{Values: row}); err != nil {
			return nil, err
		}
	}
	var out bytes.Buffer
	if err := s.WriteParquet(ctx, &out, func(int64) {}); err != nil {
		return nil, err
	}
	return parquet.OpenFile(bytes.NewReader(out.Bytes()), int64(out.Len()))
}

func read(t *testing.T, f *parquet.File) string {
	var all []string
	r := parquet.NewReader(f)
	defer r.Close()
	for range f.NumRows() {
		rows := make([]parquet.Row, 1)
		if _, err := r.ReadRows(rows); !errors.Is(err, io.EOF) {
			must(t, err)
		}
		for _, v := range rows[0] {
			all = append(all, v.String())
		}
	}
	return strings.Join(all, ",")
}

func TestTypes(t *testing.T) {
	const second, nano = "1970-01-01 00:00:01", "1970-01-01 00:00:00.000000001"
	for _, c := range []struct {
		declared string
		values   values
		want     string
	}{
		{"", values{{}, integer(math.MaxInt64)}, "INT(64,true) <null>,9223372036854775807"},
		{"", values{integer(1), double(1.5)}, "DOUBLE 1,1.5"},
		{"", values{text("007"), text(""), {}}, "STRING 007,,<null>"},
		{"", values{text(second)}, "STRING " + second},
		{"", values{text("a"), blob("\xff"), blob("")}, "BYTE_ARRAY a,\xff,"},
		{"", nil, "STRING "},
		{"boolean", nil, "BOOLEAN "},
		{"boolean", values{integer(1), {}, integer(0)}, "BOOLEAN true,<null>,false"},
		{"boolean", values{integer(1), integer(2)}, "INT(64,true) 1,2"},
		{"unsigned", values{integer(1), text("18446744073709551615")}, "INT(64,false) 1,-1"},
		{"unsigned", values{integer(-1)}, "INT(64,true) -1"},
		{"json", values{text("[1]")}, "JSON [1]"},
		{"json", values{text("[1")}, "STRING [1"},
		{"timestamp", values{text(second)}, "MICROS) 1000000"},
		{"timestamp", values{text(second), text(nano)}, "MICROS) 1000000,0"},
		{"timestamp", values{text("1969-12-31 23:59:59.9999999"), text("9999-01-01 00:00:00")}, "MICROS) -1,2533707648"},
		{"timestamp", values{text(nano), text("soon")}, "STRING " + nano},
		{"", values{integer(1<<53 + 1), double(0.5)}, "DOUBLE 9.007199254740992e+15,0.5"},
		{"integer", values{double(1e19), integer(math.MaxInt64)}, "DOUBLE 1e+19,9.223372036854776e+18"},
		{"real", values{integer(math.MaxInt64)}, "INT(64,true) 9223372036854775807"},
		{"", values{integer(1), text("1")}, `row 2: the text "1" does not fit`},
	} {
		declared, _ := ParseType(c.declared)
		f, err := write(t.Context(), c.values, &sqlv1.Column{Type: declared})
		got := fmt.Sprint(err)
		if err == nil {
			got = f.Schema().Fields()[0].Type().String() + " " + read(t, f)
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%s %v: got %q, want %q", c.declared, c.values, got, c.want)
		}
	}
}

func TestTimestampUnit(t *testing.T) {
	const second, nano = "1970-01-01 00:00:01", "1970-01-01 00:00:00.000001999"
	timestamp := sqlv1.ColumnType_COLUMN_TYPE_TIMESTAMP
	for nanoseconds, want := range map[bool]string{
		false: "MICROS) MICROS) 1000000,1 map[b:1]", true: "NANOS) NANOS) 1000000000,1999 map[]",
	} {
		s, err := NewSpool([]*sqlv1.Column{{Name: "a", Type: timestamp}, {Name: "b"}},
			map[string]sqlv1.ColumnType{"b": timestamp}, nanoseconds)
		must(t, err)
		defer s.Close()
		must(t, s.Add(&sqlv1.Row{Values: values{text(second), text(nano)}}))
		var out bytes.Buffer
		must(t, s.WriteParquet(t.Context(), &out, func(int64) {}))
		f, err := parquet.OpenFile(bytes.NewReader(out.Bytes()), int64(out.Len()))
		must(t, err)
		got := ""
		for _, field := range f.Schema().Fields() {
			_, unit, _ := strings.Cut(field.Type().String(), "unit=")
			got += unit + " "
		}
		if got += fmt.Sprint(read(t, f), " ", s.Truncated()); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestRoundedIntegersAreCounted(t *testing.T) {
	s, err := NewSpool([]*sqlv1.Column{{Name: "mixed"}, {Name: "integers"}, {Name: "exact"}}, nil, false)
	must(t, err)
	defer s.Close()
	for _, row := range []values{
		{integer(math.MaxInt64), integer(math.MaxInt64), integer(1 << 60)},
		{double(1e19), integer(1), double(1e19)},
		{integer(1<<53 + 1), integer(2), integer(3)},
		{integer(4), {}, {}},
	} {
		must(t, s.Add(&sqlv1.Row{Values: row}))
	}
	if got := fmt.Sprint(s.Rounded()); got != "map[mixed:2]" {
		t.Errorf("got %s, want 2 in mixed", got)
	}
}

func TestColumnOrderAndNames(t *testing.T) {
	f, err := write(t.Context(), values{integer(1), text("b"), double(3.5), {}, integer(5)},
		[]*sqlv1.Column{{Name: "z"}, {Name: "Z"}, {Name: "z_2"}, {Name: "max(a.b,1)"}, {}}...)
	must(t, err)
	const want = "[[z] [Z_3] [z_2] [max(a.b,1)] [column]]1,b,3.5,<null>,5"
	if got := fmt.Sprint(f.Schema().Columns(), read(t, f)); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestRowGroupsAreBounded(t *testing.T) {
	for kind, all := range map[parquet.Kind]values{
		parquet.Double:    append(slices.Repeat(values{integer(1)}, groupRows), double(0.5)), // the last row sets the type
		parquet.ByteArray: slices.Repeat(values{text(strings.Repeat("x", groupBytes/512))}, 513),
	} {
		f, err := write(t.Context(), all, &sqlv1.Column{})
		must(t, err)
		if len(f.RowGroups()) != 2 || f.NumRows() != int64(len(all)) || f.Schema().Fields()[0].Type().Kind() != kind {
			t.Errorf("%v: %d rows in %d groups of %v", kind, f.NumRows(), len(f.RowGroups()), f.Schema())
		}
	}
}

func TestCommitKeepsAFileCreatedMeanwhile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a")
	f, err := Create(path, false)
	must(t, err)
	defer f.Discard()
	must(t, os.WriteFile(path, []byte("other"), 0o600))
	err = f.Commit()
	if data, _ := os.ReadFile(path); !errors.Is(err, fs.ErrExist) || string(data) != "other" {
		t.Errorf("Commit returned %v and left %q", err, data)
	}
}
