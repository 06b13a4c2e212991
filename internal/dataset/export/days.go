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

	"github.com/granary-dev/granary/internal/archive"
	"github.com/granary-dev/granary/internal/base/extsort"
	"github.com/granary-dev/granary/internal/base/sqlvalue"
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
}

// DaysReport describes the files of an export.
type DaysReport struct {
	Files int
	Bytes int64
	// Kept counts the days that were there before, and for which the export had no rows.
	Kept int
	// Unshared has the columns that only the new files have, or only the last of the kept days.
	Unshared []string
}

// NewDays chooses the column with a name, or else event_time or time.
func NewDays(store archive.Store, columns []*sqlv1.Column, name string) (*Days, error) {
	names := sqlvalue.UniqueNames(columns)
	index := func(name string) int {
		return slices.IndexFunc(names, func(other string) bool { return strings.EqualFold(name, other) })
	}
	d := &Days{Store: store, Column: index(cmp.Or(name, "event_time")), Key: "day"}
	if d.Column < 0 && name == "" {
		d.Column = index("time")
	}
	if d.Column < 0 {
		return nil, fmt.Errorf("the result has no column %q for the day; choose one of %s with --day-of",
			cmp.Or(name, "event_time"), strings.Join(names, ", "))
	}
	for index(d.Key) >= 0 {
		d.Key = "partition_" + d.Key
	}
	return d, nil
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

// WriteDays replaces each file at once, and leaves those of other days. It writes nothing if a file is in the way.
func (s *Spool) WriteDays(ctx context.Context, d *Days, progress func(phase string, rows int64)) (DaysReport, error) {
	var sorted extsort.Sorter
	defer sorted.Close()
	files, err := s.sortByDay(ctx, d, &sorted, func(rows int64) { progress("sorting", rows) })
	if err != nil {
		return DaysReport{}, err
	}
	report, err := d.check(ctx, files, s.schema())
	if err != nil {
		return DaysReport{}, err
	}
	temp, err := extsort.TempFile()
	if err != nil {
		return DaysReport{}, err
	}
	defer temp.Close()
	w := &dayWriter{spool: s, store: d.Store, temp: temp, report: report}
	var rows int64
	for record, err := range sorted.All() {
		if rows%progressRows == 0 {
			progress("writing", rows)
		}
		rows++
		if err == nil {
			err = w.add(ctx, record)
		}
		if err != nil {
			return w.report, err
		}
	}
	err = w.finishDay(ctx)
	return w.report, err
}

// sortByDay adds records of a file's name, a row's number and the row. It returns the names.
func (s *Spool) sortByDay(ctx context.Context, d *Days, sorted *extsort.Sorter, progress func(int64),
) (map[string]bool, error) {
	files := map[string]bool{}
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
		files[d.fileOf(day)] = true
		record = append(record[:0].Text(d.fileOf(day)).Int(number), data...)
		return sorted.Add(record)
	})
}

// dayWriter writes each day to a temporary file, because a store needs an object's size first.
type dayWriter struct {
	spool  *Spool
	store  archive.Store
	temp   *os.File
	report DaysReport
	// open is nil between two days.
	open *writer
	name string
}

func (w *dayWriter) add(ctx context.Context, record extsort.Record) error {
	name, _ := record.NextText(), record.NextInt()
	var row sqlv1.Row
	err := cmp.Or(ctx.Err(), row.UnmarshalVT(record))
	if err == nil && name != w.name {
		err = w.finishDay(ctx)
	}
	if err != nil {
		return err
	}
	if w.open == nil {
		w.open, w.name = w.spool.newWriter(w.temp), name
	}
	return w.open.add(&row)
}

func (w *dayWriter) finishDay(ctx context.Context) error {
	if w.open == nil {
		return nil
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
