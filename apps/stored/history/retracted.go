package history

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/granary-dev/granary/actors"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// maxAsked is the number of records from which one scan of the retractions costs less than asking each owner.
const maxAsked = 10_000

// retractionFields are those that an index uses: seq, arrived, rechecks, type, time, labels and keys.
var retractionFields = []int32{1, 2, 3, 4, 5, 12, 14}

// retractions is what a reader knows of an app's retractions.
type retractions struct {
	scanLock
	// index is nil if the app has none, or until that is checked.
	checked bool
	index   *retractionIndex
	// asked counts the records that were checked.
	asked int
}

// WithoutRetracted returns the Event and Recheck records that are not retracted, whatever [Reader.At] is. It may miss
// a retraction that is newer than the reader, and does not modify the rows.
func (r *Reader) WithoutRetracted(ctx context.Context, rows []scan.Row) ([]scan.Row, error) {
	return r.withoutRetracted(ctx, rows, maxAsked)
}

// withoutRetracted fills the index once it has asked for a number of records.
func (r *Reader) withoutRetracted(ctx context.Context, rows []scan.Row, limit int) ([]scan.Row, error) {
	if len(rows) == 0 {
		return rows, nil
	}
	candidates, err := r.candidates(ctx, rows, limit)
	if err != nil {
		return nil, err
	}
	return eventlog.Remaining(ctx, r.Locate.Grains, rows, candidates)
}

// candidates returns the indexes of the records that may be retracted, wholly or in part.
func (r *Reader) candidates(ctx context.Context, rows []scan.Row, limit int) (indexes []int, _ error) {
	known := &r.retractions
	known.Lock()
	defer known.Unlock()
	err := r.checkRetractions(ctx)
	if err != nil || known.index == nil {
		return nil, err
	}
	known.asked += len(rows)
	for i := range rows {
		row := &rows[i]
		if row.Group != nil { // see [Reader.SeparateRetracted]; a later retraction must not drop the whole group
			continue
		}
		if known.asked > limit {
			err := r.extendIndex(ctx, row.Time-deliveryLag)
			if err != nil {
				return nil, err
			}
		}
		if known.index.mayHave(row) {
			indexes = append(indexes, i)
		}
	}
	return indexes, nil
}

// checkRetractions creates the index if the app has any retraction. The caller holds the lock.
func (r *Reader) checkRetractions(ctx context.Context) error {
	known := &r.retractions
	if known.checked {
		return nil
	}
	first, err := entities.FirstRetraction(ctx, r.Locate.Grains, r.App.Active.Spec.App)
	if err != nil {
		return err
	}
	known.checked = true
	if first != 0 {
		known.index = &retractionIndex{}
	}
	return nil
}

// extendIndex adds the retractions from a journal time on. Earlier ones affect no later record.
func (r *Reader) extendIndex(ctx context.Context, from int64) error {
	index := r.retractions.index
	if index.covers(from) {
		return nil
	}
	age := max(0, r.Locate.Apps.Now().UnixMicro()-from)
	from = max(1, from-age/4) // the records of the other shards then rarely need another scan
	request := eventlog.Request(r.App.Active.Spec.App, app.RetractEventType)
	request.Time = scan.Interval{From: from, To: index.from}
	request.Details, request.Project, request.Fields = false, true, retractionFields
	for page, err := range r.Scanner.Pages(ctx, request) {
		if err != nil {
			return err
		}
		r.Scanned.Add(uint64(len(page.Rows)))
		index.expiredBefore = max(index.expiredBefore, page.ExpiredBefore)
		for i := range page.Rows {
			e, err := eventlog.DecodeRetraction(&page.Rows[i], r.App.State)
			if err != nil {
				return err
			}
			if e != nil {
				index.add(&page.Rows[i], e)
			}
		}
	}
	err := r.addErased(ctx, from) // after the scan, because a deletion copies them before it erases them
	if err != nil {
		return err
	}
	index.from = from
	if index.earliest == 0 {
		return nil
	}
	// Overlapping spans merge, so readers of different ranges agree only if each has all parts of its spans.
	return r.extendIndex(ctx, max(1, index.earliest-deliveryLag))
}

// addErased adds the retractions of the owners that were deleted from a journal time on.
func (r *Reader) addErased(ctx context.Context, from int64) error {
	g, key := r.Locate.Grains, app.RetractionsKey(r.App.Active.Spec.App)
	shard := g.Table().Shard("", app.DeletionsKind, key)
	for record, err := range g.Records(ctx, shard, app.DeletionsKind, actors.History{Key: key, NewestFirst: true}) {
		if err != nil || record.Time < from {
			return err
		}
		e := &pb.ErasedRetractions{}
		if record.Event == string(proto.MessageName(e)) {
			err = e.UnmarshalVT(record.Payload)
		}
		if err != nil {
			return err
		}
		for _, scope := range e.Scopes {
			r.retractions.index.addScope(scope)
		}
	}
	return nil
}
