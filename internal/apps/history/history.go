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

	"github.com/granary-dev/granary/internal/apps/entities"
	"github.com/granary-dev/granary/internal/apps/locate"
	"github.com/granary-dev/granary/internal/apps/registry"
	"github.com/granary-dev/granary/internal/apps/training"
	"github.com/granary-dev/granary/internal/kinds/app"
	"github.com/granary-dev/granary/internal/query/columns"
	"github.com/granary-dev/granary/internal/query/scan"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

// Request returns the scan of some types of records in the histories of an app's entities.
func Request(name string, types ...string) scan.Request {
	return scan.Request{Source: scan.Events, Name: app.EntityKind, Types: types, Keys: scan.Prefix(name + "/"),
		Details: true}
}

// Scanner reads the journals of all shards, as [scan.Cluster] does.
type Scanner interface {
	Pages(context.Context, scan.Request) iter.Seq2[*scan.Page, error]
}

// NewSerialReader returns a reader for background work, which reads one shard after another.
func NewSerialReader(a *registry.App, l *locate.Service) *Reader {
	return &Reader{App: a, Locate: l, Scanner: serialScanner{l.Grains}, Scanned: new(atomic.Uint64)}
}

// Reader is the [training.Source] of an app. It is safe for concurrent use.
type Reader struct {
	App     *registry.App
	Locate  *locate.Service
	Scanner Scanner
	// At is as in [scan.Request], and Scanned counts the records that were read.
	At      int64
	Scanned *atomic.Uint64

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
		return max(r.expiredBefore, app.ExpiredWithOwners(r.App.State, v, series, r.Locate.Apps.Now().UnixMicro()))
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
		err := p.reader.read(ctx, p.hashes, ranges, yield)
		if err != nil {
			yield(training.Event{}, err)
		}
	}
}

var (
	// payloadFields are those that a decoder uses of an Event, up to ranked, and of a Recheck, up to undecided.
	payloadFields = []int32{1, 2, 3, 4, 5, 6}
	// routingFields are those that it uses of their value: applied, judgment, id, undecided and row_labels.
	routingFields = []int32{1, 8, 9, 12, 21}
)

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

func (r *Reader) read(ctx context.Context, hashes *scan.Hashes, ranges []training.Range,
	yield func(training.Event, error) bool,
) error {
	selected, err := r.selection(ctx, ranges)
	if err == nil {
		err = r.loadOrder(ctx)
	}
	if err != nil {
		return err
	}
	request := Request(r.App.Active.Spec.App, app.EventType, app.RecheckType)
	request.At, request.Hashes, request.AppEvents = r.At, hashes, selected
	request.Project, request.Fields = true, payloadFields
	request.ValueFields, request.Columns = routingFields, columnsOf(ranges)
	d := decoder{created: r.App.State.Created, undecided: map[[2]string]training.Event{}}
	for page, err := range r.Scanner.Pages(ctx, request) {
		if err != nil {
			return err
		}
		r.notePage(page)
		rows, err := r.withoutRetracted(ctx, page.Rows, 0) // Outdated needs the index
		if err != nil {
			return err
		}
		for i := range rows {
			e, ok, err := d.decode(&rows[i])
			if err != nil || ok && !yield(e, nil) {
				return err
			}
		}
	}
	for _, e := range d.undecided {
		if !yield(e, nil) {
			break
		}
	}
	return nil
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

// decoder turns the records of one read into events. These share no memory with a page, because callers keep some.
type decoder struct {
	created int64
	// undecided has the events whose Recheck has not been read yet, by owner and generated id.
	undecided map[[2]string]training.Event
}

// decode returns the event that a record completes, if any. A mark is no event, nor is an event of a deleted app.
func (d *decoder) decode(row *scan.Row) (e training.Event, ok bool, err error) {
	var routing pb.Routing
	err = routing.UnmarshalVT(row.Value)
	if err != nil || row.Outcome != scan.Applied || routing.Applied != 0 && routing.Applied < d.created {
		return e, false, err
	}
	if decision := routing.Judgment.GetDecision(); decision != nil {
		decision.Contributions = nil // no reader needs them, and they would be sorted with their rows
	}
	if row.Type == app.RecheckType {
		var recheck pb.Recheck
		err = recheck.UnmarshalVTUnsafe(row.Data)
		if err != nil || !recheck.Undecided || routing.Undecided {
			return e, false, err
		}
		key := [2]string{string(row.Key), recheck.Id}
		e, ok = d.undecided[key]
		e.Judgment = routing.Judgment
		delete(d.undecided, key)
		return e, ok, nil
	}
	var event pb.Event
	err = event.UnmarshalVT(row.Data)
	if err != nil || event.Mark != nil {
		return e, false, err
	}
	e = training.Event{Type: event.Type, JSON: event.Json, Arrived: row.Time, Owner: string(row.Key), Seq: row.Seq,
		History: event.History, Live: event.Live || event.Ranked != nil, Judgment: routing.Judgment, Ranked: event.Ranked,
		RowLabels: routing.RowLabels}
	if routing.Undecided {
		d.undecided[[2]string{e.Owner, routing.Id}] = e
	}
	return e, !routing.Undecided, nil
}
