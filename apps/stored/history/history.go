// Package history reads the stored events of an app from the shards, for training sets and backtests.
//
// Invariant: each event is read once, with its decision, even if a later record made that. A retracted one is not.
package history

import (
	"cmp"
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/granary-dev/granary/apps/analyze/training"
	"github.com/granary-dev/granary/apps/registry"
	"github.com/granary-dev/granary/apps/stored/entities"
	"github.com/granary-dev/granary/apps/stored/eventlog"
	"github.com/granary-dev/granary/apps/stored/locate"
	"github.com/granary-dev/granary/cluster/history/columns"
	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/grains/app/kinds/registrykind"
	"github.com/granary-dev/granary/grains/app/plan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Scanner reads the journals of all shards, as [scan.Cluster] does.
type Scanner interface {
	Pages(context.Context, scan.Request) iter.Seq2[*scan.Page, error]
}

// NewSerialReader returns a reader for background work, which reads one shard after another.
func NewSerialReader(a *registry.App, l *locate.Service) *Reader {
	return &Reader{App: a, Locate: l, Scanner: scan.Serial(l.Grains.Caller), Scanned: new(atomic.Uint64),
		background: true}
}

// Reader is the [training.Source] of an app. It is safe for concurrent use.
type Reader struct {
	App     *registry.App
	Locate  *locate.Service
	Scanner Scanner
	// At is as in [scan.Request], and Scanned counts the records that were read.
	At      int64
	Scanned *atomic.Uint64
	// Reserve is as in [training.Query].
	Reserve func(bytes int64) error
	// background is set if the reader may work for the pending version.
	background bool

	mu            sync.Mutex
	expiredBefore int64
	// order is nil until the first read.
	order atomic.Pointer[pb.HistoryOrder]

	retractions retractions
}

// Deleted returns the function for [training.Query.Deleted].
func (r *Reader) Deleted(ctx context.Context) (func(key string) int64, error) {
	var deletions entities.Deletions
	err := deletions.Update(ctx, r.Locate.Grains, r.App.Active.Spec.App)
	return func(key string) int64 { return deletions.Times[app.KeyHash(key)] }, err
}

// ExpiredBefore returns the function for [training.Query.ExpiredBefore]. The version need not have been applied.
func (r *Reader) ExpiredBefore(v *pb.Version) func(*pb.SeriesSpec) int64 {
	return func(series *pb.SeriesSpec) int64 {
		r.mu.Lock()
		defer r.mu.Unlock()
		return max(r.expiredBefore, registrykind.ExpiredWithOwners(r.App.State, v, series, r.Locate.Apps.Now().UnixMicro()))
	}
}

// Events yields the events of all types, in no particular order.
func (r *Reader) Events(ctx context.Context) iter.Seq2[training.Event, error] { return r.Read(ctx) }

// Read implements [training.Source].
func (r *Reader) Read(ctx context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	return part{r, nil}.Read(ctx, ranges...)
}

// Part returns the source of the events whose owners have some hashes. It needs a [scan.Cluster] as the scanner.
func (r *Reader) Part(hashes scan.Hashes) training.Source { return part{r, &hashes} }

type part struct {
	reader *Reader
	hashes *scan.Hashes
}

func (p part) Read(ctx context.Context, ranges ...training.Range) iter.Seq2[training.Event, error] {
	return func(yield func(training.Event, error) bool) {
		join, supplies := eventlog.Join{Reserve: p.reader.Reserve}, p.reader.supplies(ranges)
		if len(supplies) > 0 {
			join.NeedsSupplied = func(e *eventlog.Event) bool { return supplies.Needed(e.Type, e.Values) }
		}
		for e, err := range join.Events(ctx, p.pages(ctx, ranges)) {
			if err != nil {
				yield(training.Event{}, err)
				return
			}
			if e.BelongsTo(p.reader.App.State) && !yield(trainingEvent(e, supplies), nil) {
				return
			}
		}
	}
}

func trainingEvent(e *eventlog.Event, supplies plan.Supplies) training.Event {
	if e.Decision != nil {
		e.Decision.Contributions = nil // no reader needs them, and they would be sorted with their rows
	}
	return training.Event{Type: e.Type, JSON: e.Json, Arrived: e.Arrived, Owner: e.Owner, Seq: e.Seq, History: e.History,
		Live: e.Live || e.Ranked != nil, Judgment: e.Judgment, Ranked: e.Ranked, RowLabels: e.RowLabels,
		Backfilled: supplies.Backfilled(e.Supplied), GivenTime: e.Event.Time, Lost: plan.LostEntities(e.Event)}
}

// supplies returns the series whose supplied values some ranges need.
func (r *Reader) supplies(ranges []training.Range) plan.Supplies {
	versions := []*plan.Version{r.App.Active}
	if r.background {
		versions = append(versions, r.App.Pending)
	}
	if r.background && r.App.State.Backfill.GetRebuild() != nil { // a rebuild computes them again
		versions = versions[1:]
	}
	return plan.SuppliesOf(versions, r.App.State.Created, func(event string, column uint32) bool {
		return len(ranges) == 0 || slices.ContainsFunc(ranges, func(r training.Range) bool {
			return (r.Type == "" || r.Type == event) && (r.Needs == nil || slices.Contains(r.Needs.Values, column))
		})
	})
}

// columnsOf returns what any of some ranges needs.
func columnsOf(ranges []training.Range) *scanv1.Columns {
	all := &scanv1.Columns{DecisionFields: columns.AllDecisionFieldsBut("contributions")}
	if len(ranges) == 0 || slices.ContainsFunc(ranges, func(r training.Range) bool { return r.Needs == nil }) {
		all.WholeJson, all.AllValues = true, true
		return all
	}
	for _, r := range ranges {
		all.Paths = append(all.Paths, columns.Paths(r.Needs.Paths)...)
		all.WholeJson = all.WholeJson || r.Needs.WholeJSON
		all.Values = append(all.Values, r.Needs.Values...)
	}
	return all
}

// pages yields the records of some ranges, without the retracted ones.
func (p part) pages(ctx context.Context, ranges []training.Range) iter.Seq2[*scan.Page, error] {
	r := p.reader
	return func(yield func(*scan.Page, error) bool) {
		selected, err := r.selection(ctx, ranges)
		if err == nil {
			err = r.loadOrder(ctx)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		request := eventlog.ColumnRequest(r.App.Active.Spec.App, columnsOf(ranges))
		request.At, request.Hashes, request.AppEvents = r.At, p.hashes, selected
		byID := len(ranges) == 1 && ranges[0].IDs != nil
		if byID {
			request.Grouping = groupOtherIDs(ranges[0])
		}
		for page, err := range r.Scanner.Pages(ctx, request) {
			if err == nil {
				r.notePage(page)
				if byID {
					page.Rows = withIDs(page.Rows, ranges[0].IDs)
				}
				page.Rows, err = r.withoutRetracted(ctx, page.Rows, 0) // Outdated needs the index
			}
			if !yield(page, err) {
				return
			}
		}
	}
}

// selection drops the bounds of event time for a type whose records may have been stored under another time.
func (r *Reader) selection(ctx context.Context, ranges []training.Range) (selected []scan.AppEvents, _ error) {
	active := r.App.Active.Spec
	if len(ranges) == 0 {
		ranges = []training.Range{{}}
	}
	for _, wanted := range ranges {
		events := scan.AppEvents{App: active.App, Type: wanted.Type, Time: scan.Interval{From: wanted.ArrivedFrom}}
		if wanted.From != 0 || wanted.To != 0 {
			same, err := r.Locate.HasSameTime(ctx, r.App, cmp.Or(wanted.Spec, active), wanted.Type)
			if err != nil {
				return nil, err
			}
			if same {
				events.EventTime = scan.Interval{From: wanted.From, To: wanted.To}
			}
		}
		selected = append(selected, events)
		if supplies := r.supplies([]training.Range{wanted}); len(supplies) > 0 {
			events.Marks, events.Time.From = true, max(wanted.ArrivedFrom, supplies[0].Since-deliveryLag)
			selected = append(selected, events)
		}
	}
	return selected, nil
}

func (r *Reader) notePage(page *scan.Page) {
	r.Scanned.Add(uint64(len(page.Rows)))
	r.mu.Lock()
	defer r.mu.Unlock()
	if page.ExpiredBefore >= r.App.State.Created {
		r.expiredBefore = max(r.expiredBefore, page.ExpiredBefore)
	}
}
