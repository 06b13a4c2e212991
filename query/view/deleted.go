package view

import (
	"context"
	"errors"
	"strings"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/system/queue"
	"github.com/granary-dev/granary/internal/entry"
)

// maxDeletions is how many deletions a runner collects before it applies them to all open windows.
const maxDeletions = 4096

// errMissedDeletion makes a query read its open windows again. An erased tombstone no longer names its grain.
var errMissedDeletion = errors.New("a grain was erased before the query read its deletion")

// deletions are the tombstones that a runner has read after rows that it still holds. Reads of the journal hide the
// other rows of a deleted grain.
type deletions struct {
	// indexes has the entry of each grain's latest tombstone. Rows from earlier entries are deleted.
	indexes map[string]uint64
	// redacted says that an erasure may have changed rows that the runner holds.
	redacted bool
	// The last row that a window took.
	lastWindow   *window
	lastGrain    []byte
	lastPosition entry.Position
}

func (d *deletions) noteRow(w *window, row *scan.Row) {
	d.lastWindow, d.lastGrain, d.lastPosition = w, row.Grain, row.Position
}

// noteTombstone takes the deletion of any grain.
func (r *runner) noteTombstone(index uint64, record *entry.Record) error {
	d, grain := &r.deleted, string(record.Key)
	switch {
	case r.progress.Pending == 0:
		d.indexes = nil
		return nil
	case r.source.Stream != "":
		grain = record.Kind + "/" + grain
		if w := d.lastWindow; d.lastPosition.Index == index && string(d.lastGrain) == grain {
			if w.final == nil {
				w.final = map[entry.Position]bool{}
			}
			w.final[d.lastPosition] = true
		}
	case r.topic != nil || record.Kind != r.source.Kind:
		return nil
	}
	if d.indexes == nil {
		d.indexes = map[string]uint64{}
	}
	if d.indexes[grain] = index; len(d.indexes) < maxDeletions {
		return nil
	}
	open := []*window{&r.batch}
	if r.windows != nil {
		open = r.windows.open
	}
	for _, w := range open {
		if err := r.dropDeleted(w); err != nil {
			return err
		}
	}
	d.indexes = nil
	return nil
}

// noteRedaction takes the redaction of any grain.
func (r *runner) noteRedaction(record *entry.Record) {
	ofSource := record.Kind == r.source.Kind || app.IsStream(r.source.Stream) && !queue.IsKind(record.Kind)
	if ofSource && r.progress.Pending > 0 && strings.HasPrefix(string(record.Key), r.source.Prefix) {
		r.deleted.redacted = true
	}
}

// checkDeletions returns [errMissedDeletion] if the open windows may have rows of an erased grain, or redacted ones.
func (r *runner) checkDeletions(ctx context.Context) error {
	if r.windows == nil {
		return nil
	}
	missed, err := r.journal.MissedDeletion(ctx)
	if missed || r.deleted.redacted {
		return errMissedDeletion
	}
	return err
}

// dropDeleted removes the rows of deleted grains from a window, which may leave it empty.
func (r *runner) dropDeleted(w *window) error {
	if len(r.deleted.indexes) == 0 {
		return nil
	}
	rows, size := w.rows.Len(), w.size()
	err := w.rows.DeleteFunc(func(row *scan.Row) bool {
		grain := row.Key
		if r.source.Stream != "" {
			grain = row.Grain
		}
		return row.Position.Index < r.deleted.indexes[string(grain)] && !w.final[row.Position]
	})
	r.progress.Pending -= uint64(rows - w.rows.Len())
	r.bytes -= size - w.size()
	return err
}
