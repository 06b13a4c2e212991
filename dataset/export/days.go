package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/persistence/archive"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

const (
	// nullDay is how Hive, Spark and Trino name the partition of NULL.
	nullDay = "__HIVE_DEFAULT_PARTITION__"
	dayFile = "data.parquet"
)

// Days describes an export with a file for each day in UTC, at KEY=2024-03-01/data.parquet.
type Days struct {
	Store archive.Store
	// Column is the index of the column with the time.
	Column int
	// Key is the name of the partition column.
	Key string
	// Replace allows the export to replace the files of its days.
	Replace bool
	// AllowLoss allows it to replace a file by one with fewer rows or values.
	AllowLoss bool
}

// DaysReport describes the files of an export.
type DaysReport struct {
	Files int
	Bytes int64
	// Kept counts the days that were there before, and for which the export had no rows.
	Kept int
	// Unshared has the columns that only the new files have, or only the last of the kept days.
	Unshared []string
	// Widened counts the kept days that were rewritten with a wider type.
	Widened int
	// Losses has the replaced days that had more than the export.
	Losses []Loss
}

// NewDays chooses the column with a name, or else event_time or time.
func NewDays(store archive.Store, columns []*sqlv1.Column, name string) (*Days, error) {
	names := sqlvalue.UniqueNames(columns)
	index := func(name string) int {
		return slices.IndexFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
	}
	d := &Days{Store: store, Column: index(cmp.Or(name, "event_time"))}
	if d.Column < 0 && name == "" {
		d.Column = index("time")
	}
	if d.Column < 0 {
		return nil, fmt.Errorf("the result has no column %q for the day; choose one of %s with --day-of",
			cmp.Or(name, "event_time"), strings.Join(names, ", "))
	}
	d.Key = partitionKey(func(name string) bool { return index(name) >= 0 })
	return d, nil
}

// partitionKey returns a name that no column has.
func partitionKey(taken func(string) bool) string {
	key := "day"
	for taken(key) {
		key = "partition_" + key
	}
	return key
}

// DayOf returns the day of a row.
func (d *Days) DayOf(row *sqlv1.Row) (string, error) {
	v := row.Values[d.Column]
	if v.GetKind() == nil {
		return nullDay, nil
	}
	t, ok := sqlvalue.Timestamp(v)
	if !ok {
		return "", fmt.Errorf("%s is no time, so its row has no day; choose another column with --day-of", describe(v))
	}
	return t.UTC().Format(time.DateOnly), nil
}

func (d *Days) fileOf(day string) string { return d.Key + "=" + day + "/" + dayFile }

func dayOfFile(name string) string {
	directory, _, _ := strings.Cut(name, "/")
	_, day, _ := strings.Cut(directory, "=")
	return day
}

// WriteDays replaces each file at once, and leaves those of other days. It writes nothing if a file is in the way,
// or has more than its replacement.
func (s *Spool) WriteDays(ctx context.Context, d *Days, progress func(phase string, rows int64)) (DaysReport, error) {
	var sorted extsort.Sorter
	defer sorted.Close()
	files, err := s.sortByDay(ctx, d, &sorted, func(rows int64) { progress("sorting", rows) })
	if err != nil {
		return DaysReport{}, err
	}
	kept, replaced, err := d.check(ctx, files)
	if err != nil {
		return DaysReport{}, err
	}
	losses, err := d.losses(ctx, replaced, files, s.columns)
	if err != nil {
		return DaysReport{}, err
	}
	if len(losses) > 0 && !d.AllowLoss {
		return DaysReport{}, LossError(losses)
	}
	w, err := newDayWriter(d.Store, s.columns)
	if err != nil {
		return DaysReport{}, err
	}
	defer w.temp.Close()
	if len(kept) > 0 && len(files) > 0 {
		w.report.Unshared, err = unifyTypes(ctx, d, kept, w)
	}
	if err != nil {
		return DaysReport{}, err
	}
	w.report.Kept, w.report.Losses = len(kept), losses
	err = w.addAll(ctx, &sorted, func(rows int64) { progress("writing", rows) })
	return w.report, err
}

// sortByDay adds the records for a [dayWriter], and describes the files by their names.
func (s *Spool) sortByDay(ctx context.Context, d *Days, sorted *extsort.Sorter, progress func(int64),
) (map[string]*daySummary, error) {
	files := map[string]*daySummary{}
	var record extsort.Record
	var number int64
	return files, s.each(ctx, progress, func(row *sqlv1.Row) error {
		day, err := d.DayOf(row)
		if err != nil {
			return err
		}
		data, err := row.MarshalVT()
		if err != nil {
			return err
		}
		number++
		name := d.fileOf(day)
		if files[name] == nil {
			files[name] = &daySummary{values: make([]int64, len(s.columns))}
		}
		files[name].add(row, d.Column)
		record = append(record[:0].Text(name).Int(number).Text(""), data...)
		return sorted.Add(record)
	})
}

// dayWriter writes each day to a temporary file, because a store needs an object's size first.
type dayWriter struct {
	columns []*column
	store   archive.Store
	temp    *os.File
	report  DaysReport
	// only, if set, has the files to write, and footer returns the metadata of each.
	only   map[string]bool
	footer func(name string) string
	// open is nil between two days.
	open *writer
	name string
}

func newDayWriter(store archive.Store, columns []*column) (*dayWriter, error) {
	temp, err := extsort.TempFile()
	return &dayWriter{columns: columns, store: store, temp: temp}, err
}

// addAll writes records of a file's name, a number and a text that order its rows, and a row.
func (w *dayWriter) addAll(ctx context.Context, sorted *extsort.Sorter, progress func(rows int64)) error {
	var rows int64
	for record, err := range sorted.All() {
		if rows%progressRows == 0 {
			progress(rows)
		}
		rows++
		if err == nil {
			err = w.add(ctx, record)
		}
		if err != nil {
			return err
		}
	}
	return w.finishDay(ctx)
}

func (w *dayWriter) add(ctx context.Context, record extsort.Record) error {
	name, _, _ := record.NextText(), record.NextInt(), record.NextText()
	if w.only != nil && !w.only[name] {
		return nil
	}
	row, err := sqlvalue.DecodeRow(record)
	err = cmp.Or(ctx.Err(), err)
	if err == nil && name != w.name {
		err = w.finishDay(ctx)
	}
	if err != nil {
		return err
	}
	if w.open == nil {
		w.open, w.name = newWriter(w.temp, w.columns), name
	}
	return w.open.add(row)
}

func (w *dayWriter) finishDay(ctx context.Context) error {
	if w.open == nil {
		return nil
	}
	if w.footer != nil {
		w.open.SetKeyValueMetadata(footerKey, w.footer(w.name))
	}
	err := w.open.Close()
	w.open = nil
	if err != nil {
		return err
	}
	size, err := w.temp.Seek(0, io.SeekCurrent)
	if err == nil {
		err = w.store.Put(ctx, w.name, io.NewSectionReader(w.temp, 0, size), size)
	}
	if err != nil {
		return err
	}
	w.report.Files++
	w.report.Bytes += size
	_, err = w.temp.Seek(0, io.SeekStart)
	return err
}
