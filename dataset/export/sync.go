package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/granary-dev/granary/internal/extsort"
	"github.com/granary-dev/granary/internal/sqlvalue"
	"github.com/granary-dev/granary/persistence/archive"
	appv1 "github.com/granary-dev/granary/proto/granary/app/v1"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// Sync keeps a copy of a table in a store, with a file for each day.
//
// Invariant: a row leaves the copy only if the cluster confirms that it was erased or retracted, or with Force.
//
// A run reads the whole table and hashes each day. It joins the files of the days whose hash has changed with the new
// rows, by row id, and then replaces each file whose contents differ. Every file describes itself, so the next run
// completes an interrupted one.
type Sync struct {
	Store  archive.Store
	Table  string
	Client sqlv1.SyncServiceClient
	// Query passes all rows of a statement to add.
	Query func(ctx context.Context, statement string, add func(*sqlv1.Row) error) error
	// ActiveSpec returns the active version of an app.
	ActiveSpec func(ctx context.Context, app string) (*appv1.Spec, error)
	// Force allows the run to remove the rows of a [MissingRowsError].
	Force bool
	// Progress is called from time to time with the number of rows or files that a phase has handled.
	Progress func(phase string, done int64)
}

// SyncReport describes a run.
type SyncReport struct {
	Columns []*sqlv1.Column
	// Rows are those of the table, and ExpiredRows those that only the copy has.
	Rows, ExpiredRows, RemovedRows int64
	// Written, Kept and Deleted count days.
	Written, Kept, Deleted int
	Bytes                  int64
	// Renamed has the new name of each column that this run has renamed.
	Renamed map[string]string
	// IncompleteRows counts the written rows with incomplete values.
	IncompleteRows int64
	// Missed is set if rows may have expired before any run could copy them.
	Missed *Period
}

// Period is a range of journal times.
type Period struct {
	From time.Time `json:"from"`
	To   time.Time `json:"to"`
}

// MissingRowsError means that the table has lost rows for an unknown reason. The run has changed nothing.
type MissingRowsError struct {
	Rows int64
	// Day is the first that is affected.
	Day string
}

func (e *MissingRowsError) Error() string {
	return fmt.Sprintf("the table lacks %d of the exported rows, from %s on, that were neither expired, erased nor "+
		"retracted; the cluster may have been restored from a backup", e.Rows, e.Day)
}

var errAppChanged = errors.New("the app changed during the export, so nothing was written; run it again")

// syncRun is the state of one run.
type syncRun struct {
	*Sync
	store     archive.Store // fails once the lock is lost
	manifest  *manifest
	layout    *layout
	spool     *Spool
	days      map[string]*syncDay // by the name of the file
	moved     movedRows
	retracted retractedLabels
	erasures  erasures
	// schemaFile is that of an empty copy, or nil.
	schemaFile *syncedFile
	report     SyncReport
}

// syncDay is a day that the table or the copy has.
type syncDay struct {
	// file is nil for a new day.
	file *syncedFile
	// table covers the day's rows in the table.
	table digest
	// merged describes the day after the run. It is nil if the day needs no merge.
	merged *mergedDay
}

func (r *syncRun) day(name string) *syncDay {
	if r.days[name] == nil {
		r.days[name] = &syncDay{}
	}
	return r.days[name]
}

// Run syncs the store.
func (s *Sync) Run(ctx context.Context) (SyncReport, error) {
	table, err := s.Client.DescribeSync(ctx, &sqlv1.DescribeSyncRequest{Table: s.Table})
	if err != nil {
		return SyncReport{}, err
	}
	store, unlock, err := lockStore(ctx, s.Store)
	if err != nil {
		return SyncReport{}, err
	}
	defer unlock()
	r := &syncRun{Sync: s, store: store, days: map[string]*syncDay{}}
	err = r.run(ctx, table)
	return r.report, err
}

func (r *syncRun) run(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	err := r.load(ctx, table)
	if err != nil {
		return err
	}
	r.layout, r.report.Renamed = r.manifest.evolve(table)
	r.spool, err = newSpool(r.layout.columns)
	if err != nil {
		return err
	}
	defer r.spool.Close()
	started, err := r.clusterTime(ctx)
	if err != nil {
		return err
	}
	err = r.loadErasures(ctx, table)
	if err != nil {
		return err
	}
	watermark := r.retractionWatermark(started)
	r.manifest.RetractionsFrom = cmp.Or(r.manifest.RetractionsFrom, watermark)
	err = r.scan(ctx, table)
	if err != nil {
		return err
	}
	err = r.selectDays(ctx, table.LastErasure != r.manifest.LastErasure)
	if err != nil {
		return err
	}
	err = r.selectRetracted(ctx)
	if err != nil {
		return err
	}
	var rows extsort.Sorter
	defer rows.Close()
	defer r.moved.rows.Close()
	err = r.merge(ctx, &rows)
	if err != nil {
		return err
	}
	err = r.write(ctx, &rows)
	if err != nil {
		return err
	}
	r.manifest.LastErasure, r.manifest.RetractionsFrom = table.LastErasure, watermark // from before the scan
	return r.finish(ctx, started)
}

func (r *syncRun) clusterTime(ctx context.Context) (now time.Time, _ error) {
	err := r.Query(ctx, "SELECT datetime('now', 'subsec')", func(row *sqlv1.Row) error {
		now, _ = sqlvalue.Timestamp(row.Values[0])
		return nil
	})
	return now, err
}

// noteMissed takes the times up to which rows may have expired, and the entities that own the table's rows.
func (r *syncRun) noteMissed(expiredThrough map[string]int64, owners map[string]bool) {
	last := r.manifest.Scanned
	for prefix, through := range expiredThrough {
		entity, _, _ := strings.Cut(prefix, "/")
		if prefix == "" || owners[entity] || len(owners) == 0 {
			last = max(last, through)
		}
	}
	if r.manifest.Scanned != 0 && last > r.manifest.Scanned {
		r.report.Missed = &Period{time.UnixMicro(r.manifest.Scanned).UTC(), time.UnixMicro(last).UTC()}
	}
}

// scan spools and hashes the table, and then notes what may have expired and which labels were retracted.
func (r *syncRun) scan(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	owners := map[string]bool{}
	err := r.Query(ctx, r.layout.statement(table), func(row *sqlv1.Row) error {
		name, err := r.layout.fileOf(row)
		if err != nil {
			return err
		}
		data, err := row.MarshalVT()
		if err != nil {
			return err
		}
		r.day(name).table.add(data)
		entity, _, _ := strings.Cut(ownerOf(row.Values[r.layout.id].GetText()), "/")
		owners[entity] = true
		return r.spool.Add(row)
	})
	if err != nil {
		return err
	}
	after, err := r.Client.DescribeSync(ctx, &sqlv1.DescribeSyncRequest{Table: table.Table})
	if err != nil {
		return err
	}
	if after.Created != table.Created || after.Version != table.Version {
		return errAppChanged
	}
	for prefix, through := range after.ExpiredThrough {
		r.manifest.ExpiredThrough[prefix] = max(r.manifest.ExpiredThrough[prefix], through)
	}
	r.noteMissed(r.manifest.ExpiredThrough, owners)
	r.report.Rows, r.report.Columns = r.spool.Rows(), r.spool.Columns()
	for i, c := range r.report.Columns {
		r.manifest.Columns[i].Stored = c.Type
	}
	return r.loadRetractedLabels(ctx)
}

// selectDays marks the days that need a merge.
func (r *syncRun) selectDays(ctx context.Context, newErasures bool) error {
	checker := r.newChecker(true)
	var checked int64
	for name, d := range r.days {
		if r.moved.file != nil || !r.hasColumns(d.file) || r.manifest.Days[name] != (dayHashes{d.table, d.file.Content}) {
			d.merged = &mergedDay{}
			continue
		}
		if !newErasures || d.file.Content.Rows == d.table.Rows && !r.layout.restoresValues() {
			continue
		}
		checked++
		r.Progress("looking for erasures in expired day", checked)
		err := r.selectErased(ctx, d, checker)
		if err != nil {
			return err
		}
	}
	return checker.flush(ctx)
}

// eachText visits one column of a file that has the current columns.
func (r *syncRun) eachText(ctx context.Context, file *syncedFile, column int, visit func(string) error) error {
	f, err := openStored(ctx, r.store, file.object)
	if err != nil {
		return err
	}
	names := []string{r.layout.columns[column].name}
	return f.each(names, func(row *sqlv1.Row) error { return visit(row.Values[0].GetText()) })
}

// hasColumns reports whether a file exists and has the current columns.
func (r *syncRun) hasColumns(f *syncedFile) bool {
	return f != nil && slices.Equal(f.Columns, r.manifest.Columns)
}

// write replaces the files whose contents have changed.
func (r *syncRun) write(ctx context.Context, rows *extsort.Sorter) error {
	changed := map[string]bool{}
	for name, d := range r.days {
		if d.merged != nil && (!r.hasColumns(d.file) || d.file.Content != d.merged.content) {
			changed[name] = true
			r.report.IncompleteRows += d.merged.incomplete
		}
	}
	if len(changed) == 0 {
		return nil
	}
	r.manifest.Generation++
	err := r.manifest.save(ctx, r.store) // no file may have a column that the manifest lacks
	if err != nil {
		return err
	}
	err = r.writeMoved(ctx)
	if err != nil {
		return err
	}
	w, err := newDayWriter(r.store, r.layout.columns)
	if err != nil {
		return err
	}
	defer w.temp.Close()
	w.only = changed
	w.footer = func(name string) string { return r.manifest.footer(r.days[name].merged.content) }
	err = w.addAll(ctx, rows, func(n int64) { r.Progress("writing row", n+1) })
	r.report.Written, r.report.Bytes = w.report.Files, w.report.Bytes
	return err
}

// finish deletes the days without rows, and records the hashes of the others.
func (r *syncRun) finish(ctx context.Context, started time.Time) error {
	r.manifest.Days = map[string]dayHashes{}
	for _, name := range slices.Sorted(maps.Keys(r.days)) {
		d := r.days[name]
		hashes := dayHashes{Table: d.table}
		if d.merged != nil {
			hashes.File = d.merged.content
		} else {
			hashes.File = d.file.Content
		}
		if hashes.File.Rows > 0 {
			r.manifest.Days[name] = hashes
			r.report.ExpiredRows += hashes.File.Rows - hashes.Table.Rows
			continue
		}
		err := r.store.Delete(ctx, name)
		if err != nil {
			return err
		}
		r.report.Deleted++
	}
	err := r.deleteMoved(ctx)
	if err != nil {
		return err
	}
	err = r.updateSchemaFile(ctx)
	if err != nil {
		return err
	}
	r.report.Kept = len(r.manifest.Days) - r.report.Written
	r.manifest.Scanned = started.UnixMicro()
	return r.manifest.save(ctx, r.store)
}

// updateSchemaFile gives a copy a file without rows while it has no other, so that queries find its columns.
func (r *syncRun) updateSchemaFile(ctx context.Context) error {
	name := r.layout.days.fileOf(nullDay)
	switch _, hasRows := r.manifest.Days[name]; {
	case len(r.manifest.Days) > 0 && r.schemaFile != nil && !hasRows:
		return r.store.Delete(ctx, name)
	case len(r.manifest.Days) > 0, r.hasColumns(r.schemaFile):
		return nil
	}
	r.manifest.Generation++
	err := r.manifest.save(ctx, r.store)
	if err != nil {
		return err
	}
	w, err := newDayWriter(r.store, r.layout.columns)
	if err != nil {
		return err
	}
	defer w.temp.Close()
	w.open, w.name = newWriter(w.temp, w.columns), name
	w.footer = func(string) string { return r.manifest.footer(digest{}) }
	return w.finishDay(ctx)
}
