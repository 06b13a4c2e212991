// Package history reads the stored events of an app from the shards, for training sets and backtests.
//
// Invariant: each event is read once, with its decision, even if a later record made that.
package history

import (
	"context"
	"iter"
	"strings"
	"sync/atomic"

	"github.com/granary-dev/granary/internal/apps"
	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/query/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
)

// Request returns the scan of some types of records in the histories of an app's entities.
func Request(name string, types ...string) scan.Request {
	return scan.Request{Source: scan.Events, Name: app.EntityKind, Types: types, Keys: scan.Prefix(name + "/"),
		Details: true}
}

// Reader makes one pass over the events of an app.
type Reader struct {
	App     *apps.App
	Service *apps.Service
	Scanner *scan.Cluster
	// At is as in [scan.Request], and Scanned counts the records that were read.
	At      int64
	Scanned *atomic.Uint64

	expiredBefore int64
	// undecided has the events whose Recheck has not been read yet, by owner and generated id.
	undecided map[[2]string]training.Event
}

// Deleted returns the function for [training.Query.Deleted].
func (r *Reader) Deleted(ctx context.Context) (func(key string) int64, error) {
	deletions, err := r.Service.Deletions(ctx, r.App.Active.Spec.App)
	return func(key string) int64 { return deletions[app.KeyHash(key)] }, err
}

// ExpiredBefore returns the function for [training.Query.ExpiredBefore]. The version need not have been applied.
func (r *Reader) ExpiredBefore(v *pb.Version) func(*pb.SeriesSpec) int64 {
	return func(series *pb.SeriesSpec) int64 {
		return max(r.expiredBefore, app.ExpiredWithOwners(r.App.State, v, series, r.Service.Now().UnixMicro()))
	}
}

// Events yields the events of all types, in no particular order.
func (r *Reader) Events(ctx context.Context) iter.Seq2[training.Event, error] {
	request := Request(r.App.Active.Spec.App, app.EventType, app.RecheckType)
	request.At, r.undecided = r.At, map[[2]string]training.Event{}
	return func(yield func(training.Event, error) bool) {
		for page, err := range r.Scanner.Pages(ctx, request) {
			if err != nil {
				yield(training.Event{}, err)
				return
			}
			if page.ExpiredBefore >= r.App.State.Created {
				r.expiredBefore = max(r.expiredBefore, page.ExpiredBefore)
			}
			r.Scanned.Add(uint64(len(page.Rows)))
			for i := range page.Rows {
				if e, ok, err := r.read(&page.Rows[i]); (ok || err != nil) && (!yield(e, err) || err != nil) {
					return
				}
			}
		}
		for _, e := range r.undecided {
			if !yield(e, nil) {
				return
			}
		}
	}
}

// read returns the event that a record completes, if any. A mark is no event, nor is an event of a deleted app.
func (r *Reader) read(row *scan.Row) (e training.Event, ok bool, err error) {
	routing, event, recheck := &pb.Routing{}, &pb.Event{}, &pb.Recheck{}
	if err = routing.UnmarshalVTUnsafe(row.Value); err != nil || row.Outcome != scan.Applied ||
		routing.Applied != 0 && routing.Applied < r.App.State.Created {
		return e, false, err
	}
	if row.Type == app.RecheckType {
		if err = recheck.UnmarshalVTUnsafe(row.Data); err != nil || !recheck.Undecided || routing.Undecided {
			return e, false, err
		}
		key := [2]string{string(row.Key), recheck.Id}
		e, ok = r.undecided[key]
		e.Judgment = routing.Judgment
		delete(r.undecided, key)
		return e, ok, nil
	}
	if err = event.UnmarshalVT(row.Data); err != nil || event.Mark != nil {
		return e, false, err
	}
	e = training.Event{Type: event.Type, JSON: event.Json, Arrived: row.Time, Owner: string(row.Key), Seq: row.Seq,
		History: event.History, Live: event.Live || event.Ranked != nil, Judgment: routing.Judgment, Ranked: event.Ranked}
	if routing.Undecided {
		r.undecided[[2]string{e.Owner, strings.Clone(routing.Id)}] = e
	}
	return e, !routing.Undecided, nil
}
