package export

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/parquet-go/parquet-go"

	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// writeDays exports pairs of a time and a number.
func writeDays(t *testing.T, store archive.Store, replace bool, all ...*sqlv1.Value) (DaysReport, error) {
	return writeColumn(t, store, "n", replace, false, all...)
}

func writeColumn(t *testing.T, store archive.Store, name string, replace, allowLoss bool, all ...*sqlv1.Value,
) (DaysReport, error) {
	columns := []*sqlv1.Column{{Name: "time"}, {Name: name}}
	s, err := NewSpool(columns, nil, false)
	must(t, err)
	defer s.Close()
	for row := range slices.Chunk(all, 2) {
		must(t, s.Add(&sqlv1.Row{Values: row}))
	}
	days, err := NewDays(store, columns, "")
	must(t, err)
	days.Replace, days.AllowLoss = replace, allowLoss
	return s.WriteDays(t.Context(), days, func(string, int64) {})
}

func describeDays(t *testing.T, store archive.Store) (text string) {
	objects, err := store.List(t.Context(), "")
	must(t, err)
	for _, o := range objects {
		data, err := archive.ReadAll(t.Context(), store, o.Name)
		must(t, err)
		f, err := parquet.OpenFile(bytes.NewReader(data), o.Size)
		must(t, err)
		text += fmt.Sprintln(o.Name, f.Schema().Fields()[1].Type(), read(t, f))
	}
	return text
}

func TestExportReplacesOnlyItsOwnDays(t *testing.T) {
	store := archive.NewDir(vfs.NewMem(), "lake")
	first, second := text("2024-03-01 23:59:59"), text("2024-03-02 00:00:00")
	_, err := writeDays(t, store, false, second, integer(1), first, integer(2), &sqlv1.Value{}, integer(3),
		second, double(.5))
	must(t, err)
	want := `day=2024-03-01/data.parquet DOUBLE 2024-03-01 23:59:59,2
day=2024-03-02/data.parquet DOUBLE 2024-03-02 00:00:00,1,2024-03-02 00:00:00,0.5
day=__HIVE_DEFAULT_PARTITION__/data.parquet DOUBLE <null>,3
`
	_, err = writeDays(t, store, false, text("2024-02-01 00:00:00"), double(1), first, double(7))
	if got := describeDays(t, store); got != want || !errors.Is(err, fs.ErrExist) {
		t.Fatalf("got %v and\n%s", err, got)
	}
	_, err = writeDays(t, store, true, text("soon"), double(1))
	if err == nil || !strings.Contains(err.Error(), `"soon" is no time`) {
		t.Errorf("got %v", err)
	}
	report, err := writeDays(t, store, true, first, double(7))
	want = strings.Replace(want, ":59,2", ":59,7", 1)
	if got := describeDays(t, store); got != want || err != nil || report.Files != 1 || report.Kept != 2 {
		t.Errorf("got %+v, %v and\n%s", report, err, got)
	}
}

func TestPartitionKeyIsNoColumn(t *testing.T) {
	days, err := NewDays(nil, []*sqlv1.Column{{Name: "time"}, {Name: "Day"}, {Name: "event_time"}}, "")
	if err != nil || days.Key != "partition_day" || days.Column != 2 {
		t.Errorf("got %+v, %v", days, err)
	}
}

func TestExportChecksTheDaysThatItKeeps(t *testing.T) {
	store := archive.NewDir(vfs.NewMem(), "lake")
	first, second := text("2024-03-01 00:00:00"), text("2024-03-02 00:00:00")
	_, err := writeDays(t, store, false, first, integer(1))
	must(t, err)
	want := describeDays(t, store)
	for name, refusal := range map[string]string{"n": `column "n" is DOUBLE, but INT`, "day": `"partition_day"`} {
		_, err = writeColumn(t, store, name, false, false, second, double(.5))
		if err == nil || !strings.Contains(err.Error(), refusal) || describeDays(t, store) != want {
			t.Errorf("%s: got %v", name, err)
		}
	}
	report, err := writeColumn(t, store, "m", false, false, second, double(.5))
	if err != nil || fmt.Sprint(report.Unshared) != "[m n]" {
		t.Errorf("got %+v, %v", report, err)
	}
}

func TestEveryTypeEqualsItselfInAKeptDay(t *testing.T) {
	for kind := range sqlv1.ColumnType_name {
		store := archive.NewDir(vfs.NewMem(), "lake")
		columns := []*sqlv1.Column{{Name: "Time"}, {Name: "n", Type: sqlv1.ColumnType(kind)}}
		for _, day := range []string{"2024-03-01 00:00:00", "2024-03-02 00:00:00"} {
			s, err := NewSpool(columns, nil, false)
			must(t, err)
			must(t, s.Add(&sqlv1.Row{Values: []*sqlv1.Value{text(day), {}}}))
			days, err := NewDays(store, columns, "")
			must(t, err)
			_, err = s.WriteDays(t.Context(), days, func(string, int64) {})
			must(t, errors.Join(err, s.Close()))
		}
	}
}

func TestQuietDaysShareTheTypesOfBusyOnes(t *testing.T) {
	null := &sqlv1.Value{}
	for _, nights := range []values{{double(.5), integer(0), null}, {null, integer(0), double(.5)}} {
		store := archive.NewDir(vfs.NewMem(), "lake")
		for i, v := range nights {
			_, err := writeDays(t, store, true, march(i+1), v)
			must(t, err)
		}
		_, err := writeDays(t, store, true, march(9), text("many"))
		got := describeDays(t, store)
		if err == nil || strings.Count(got, "DOUBLE") != 3 || !strings.Contains(got, ",0\n") ||
			!strings.Contains(got, ",0.5\n") {
			t.Errorf("got %v and\n%s", err, got)
		}
	}
}

func TestExportLosesDataOnlyIfAllowed(t *testing.T) {
	early, late, one := text("2024-03-01 01:00:00.0000005"), march(1), integer(1)
	for _, c := range []struct {
		rows values
		want string
	}{
		{values{early, one, late, integer(2), late, one}, "[]"},
		{values{late, one}, "[{2024-03-01 1 []}]"},
		{values{late, one, late, one}, "[{2024-03-01 1 []}]"},
		{values{early, {}, late, one}, "[{2024-03-01 0 [n]}]"},
	} {
		store := archive.NewDir(vfs.NewMem(), "lake")
		_, err := writeDays(t, store, false, early, one, late, one)
		must(t, err)
		before := describeDays(t, store)
		_, err = writeDays(t, store, true, c.rows...)
		_, refused := errors.AsType[LossError](err)
		if refused != (c.want != "[]") || refused && describeDays(t, store) != before {
			t.Errorf("%s: got %v and\n%s", c.want, err, describeDays(t, store))
		}
		report, err := writeColumn(t, store, "n", true, true, c.rows...)
		if err != nil || fmt.Sprint(report.Losses) != c.want {
			t.Errorf("got %v, %v; want %s", report.Losses, err, c.want)
		}
	}
}

func TestStoredValuesAreReadBack(t *testing.T) {
	for name, v := range map[string]*sqlv1.Value{"boolean": integer(1), "unsigned": text("18446744073709551615"),
		"timestamp": text("1969-03-01 12:00:00.25"), "json": text("[1]"), "text": text(""), "integer": integer(-1),
		"real": double(.1), "blob": blob("\xff")} {
		declared, err := ParseType(name)
		must(t, err)
		var data bytes.Buffer
		w, want := newWriter(&data, []*column{newColumn("c", declared, 0, false)}), values{v, {}, v}
		for _, v := range want {
			must(t, errors.Join(w.add(&sqlv1.Row{Values: values{v}}), w.Flush())) // a row group for each
		}
		must(t, w.Close())
		f, err := parquet.OpenFile(bytes.NewReader(data.Bytes()), int64(data.Len()))
		must(t, err)
		var got values
		err = (&storedFile{File: f}).each([]string{"c"}, func(row *sqlv1.Row) error {
			got = append(got, row.Values...)
			return nil
		})
		if err != nil || fmt.Sprint(got) != fmt.Sprint(want) {
			t.Errorf("%s: got %v, %v", name, got, err)
		}
	}
}
