package backfill

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/granary-dev/granary/cluster/history/scan"
	"github.com/granary-dev/granary/cluster/routing/answer"
	"github.com/granary-dev/granary/grains/app"
	"github.com/granary-dev/granary/persistence"
	pb "github.com/granary-dev/granary/proto/granary/entity/v1"
	scanv1 "github.com/granary-dev/granary/proto/granary/scan/v1"
)

const (
	// allowedLateness is how far an event may precede the watermark and still get complete features.
	allowedLateness = 24 * time.Hour
	// watermarkEvents is how many of a part's last events determine its watermark.
	watermarkEvents = 200
	// minSkipped is the least number of events in a part that are worth incomplete reads of the past.
	minSkipped = 1000
	// maxProbeStep bounds the journal entries that a probe reads at once.
	maxProbeStep = 4096
)

// commitCutoffs journals which events the part skips, so that later workers skip the same ones.
func (w *worker) commitCutoffs(ctx context.Context) error {
	e := &pb.Advance{Ranges: w.state.Ranges}
	for _, d := range w.demands() {
		if d.all {
			continue
		}
		cutoff, err := w.chooseCutoff(ctx, d)
		if err != nil {
			return err
		}
		if cutoff != 0 {
			e.Cutoffs = append(e.Cutoffs, &pb.Cutoff{Event: d.event.Name, Time: cutoff})
		}
	}
	if len(e.Cutoffs) == 0 {
		return nil
	}
	return w.commit(ctx, e)
}

// chooseCutoff returns 0 if the part must read all events of a type.
func (w *worker) chooseCutoff(ctx context.Context, d demand) (int64, error) {
	sameTime, err := w.Locate.HasSameTime(ctx, w.app, w.app.Pending.Spec, d.storedType())
	if err != nil && answer.Of(err).Reason == answer.HistoryExpired {
		return 0, nil
	} else if !sameTime {
		return 0, err
	}
	p, err := w.newProbe(ctx, d.storedType())
	if err != nil {
		return 0, err
	}
	watermark, err := p.watermark(ctx)
	cutoff := watermark - allowedLateness.Microseconds() - d.window
	if err != nil || cutoff <= 0 {
		return 0, err
	}
	if worthwhile, err := p.hasManyBefore(ctx, cutoff); err != nil || !worthwhile {
		return 0, err
	}
	return cutoff, nil
}

// timeProbe samples the times of one type of event in a part's first shard. Any cutoff gives correct or flagged values,
// so an estimate suffices.
type timeProbe struct {
	worker *worker
	event  string
	// end is the last index of the journal.
	end uint64
}

func (w *worker) newProbe(ctx context.Context, event string) (*timeProbe, error) {
	p := &timeProbe{worker: w, event: event}
	page, err := p.page(ctx, p.cursor(math.MaxUint64, 0), 0) // the page reads nothing
	p.end = page.Next.GetEnd()
	return p, err
}

// watermark returns the event time that the stream has reached, or 0 if it has few events. The clock cannot tell,
// because an import may be years behind. The first decile ignores outliers, and follows an import beside live traffic.
func (p *timeProbe) watermark(ctx context.Context) (int64, error) {
	var last []int64
	for end, step := p.end, uint64(1); end > 0; step = min(2*step, maxProbeStep) {
		start := end - min(end, step)
		times, err := p.times(ctx, p.cursor(start, end), 0)
		if err != nil {
			return 0, err
		}
		last, end = append(times, last...), start
		if len(last) >= watermarkEvents {
			last = last[len(last)-watermarkEvents:]
			slices.Sort(last)
			return last[watermarkEvents/10], nil
		}
	}
	return 0, nil
}

// hasManyBefore reports whether at least minSkipped events precede an event time.
func (p *timeProbe) hasManyBefore(ctx context.Context, cutoff int64) (bool, error) {
	found := 0
	for start, step := uint64(0), uint64(1); start < p.end && found < minSkipped; step = min(2*step, maxProbeStep) {
		end := min(p.end, start+step)
		times, err := p.times(ctx, p.cursor(start, end), cutoff)
		if err != nil {
			return false, err
		}
		found, start = found+len(times), end
	}
	return found >= minSkipped, nil
}

func (p *timeProbe) cursor(after, end uint64) *scanv1.Cursor {
	c := p.worker.state.Ranges[0].Cursor
	return &scanv1.Cursor{FirstHash: c.FirstHash, LastHash: c.LastHash, Index: after, Data: persistence.AnyData, End: end}
}

// times returns the last minSkipped event times in a cursor's entries, in journal order. before may be 0 for no bound.
func (p *timeProbe) times(ctx context.Context, c *scanv1.Cursor, before int64) (times []int64, _ error) {
	for {
		page, err := p.page(ctx, c, before)
		if err != nil {
			return nil, err
		}
		for i := range page.Rows {
			times = append(times, page.Rows[i].EventTime/int64(time.Microsecond))
		}
		times, c = times[max(0, len(times)-minSkipped):], page.Next
		if page.Done {
			return times, nil
		}
	}
}

func (p *timeProbe) page(ctx context.Context, c *scanv1.Cursor, before int64) (*scan.Page, error) {
	name := p.worker.part.App
	wanted := scan.AppEvents{App: name, Type: p.event, EventTime: scan.Interval{To: before}}
	return scan.ReadPage(ctx, p.worker.Grains.Caller, scan.Request{Source: scan.Events, Name: app.EntityKind,
		Types: []string{app.EventType}, Keys: scan.Prefix(name + "/"), Project: true,
		AppEvents: []scan.AppEvents{wanted}}, c)
}
