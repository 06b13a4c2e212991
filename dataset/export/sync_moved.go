package export

import (
	"context"

	"github.com/granary-dev/granary/internal/extsort"
	sqlv1 "github.com/granary-dev/granary/proto/granary/sql/v1"
)

// The name of the file with moved rows hides it from Spark, Trino and a pattern such as */*.parquet.
const (
	movedDirectory = "_granary_moved"
	movedName      = movedDirectory + "/rows"
)

// movedRows is a write-ahead log of the rows that change their day. Their old file may be replaced first,
// and the table may lack some of their values. A run writes the log before any day, and deletes it after the last.
type movedRows struct {
	// file was left by an interrupted run, or is nil. Its rows stay in the log.
	file    *syncedFile
	rows    extsort.Sorter
	content digest
}

func (r *syncRun) loadMoved(ctx context.Context, table *sqlv1.DescribeSyncResponse) error {
	objects, err := r.store.List(ctx, movedName)
	if err != nil || len(objects) == 0 {
		return err
	}
	r.moved.file, err = r.loadFooter(ctx, objects[0], table)
	return err
}

func (r *syncRun) writeMoved(ctx context.Context) error {
	w, err := newDayWriter(r.store, r.layout.columns)
	if err != nil {
		return err
	}
	defer w.temp.Close()
	w.footer = func(string) string { return r.manifest.footer(r.moved.content) }
	return w.addAll(ctx, &r.moved.rows, func(n int64) { r.Progress("saving moved row", n+1) })
}

func (r *syncRun) deleteMoved(ctx context.Context) error {
	if r.moved.file == nil && r.moved.content.Rows == 0 {
		return nil
	}
	return r.store.Delete(ctx, movedName)
}
