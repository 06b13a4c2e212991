package export

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"io/fs"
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
}

// NewDays chooses the column with a name, or else event_time or time.
func NewDays(store archive.Store, columns []*sqlv1.Column, name string) (*Days, error) {
	names := sqlvalue.UniqueNames(columns)
	d := &Days{Store: store, Column: slices.Index(names, cmp.Or(name, "event_time")), Key: "day"}
	if d.Column < 0 && name == "" {
		d.Column = slices.Index(names, "time")
	}
	if d.Column < 0 {
		return nil, fmt.Errorf("the result has no column %q for the day; choose one of %s with --day-of",
			cmp.Or(name, "event_time"), strings.Join(names, ", "))
	}
	for slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, d.Key) }) {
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
	kept, err := d.check(ctx, files)
	if err != nil {
		return DaysReport{}, err
	}
	temp, err := extsort.TempFile()
	if err != nil {
		return DaysReport{}, err
	}
	defer temp.Close()
	w := &dayWriter{spool: s, store: d.Store, temp: temp, report: DaysReport{Kept: kept}}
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

// check returns the number of days that the store has besides those of some files.
func (d *Days) check(ctx context.Context, files map[string]bool) (kept int, _ error) {
	objects, err := d.Store.List(ctx, d.Key+"=")
	if err != nil {
		return 0, err
	}
	for _, o := range objects {
		directory, name, _ := strings.Cut(o.Name, "/")
		switch own := files[directory+"/"+dayFile]; {
		case own && name != dayFile && strings.HasSuffix(name, ".parquet"):
			return 0, fmt.Errorf("%v has %s from another writer, which readers would add to that day's rows", d.Store, o.Name)
		case name != dayFile:
		case !own:
			kept++
		case !d.Replace:
			return 0, fmt.Errorf("%v has %s: %w", d.Store, o.Name, fs.ErrExist)
		}
	}
	return kept, nil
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
